import BlobStore
import CoordinatorRuntime
import Datasets
import Domain
import Foundation
import Logging
import Settings
import Store
import Tasks

/// Reads the labels of a task, and finds the image that each one is for.
struct TaskLabels {
  private let task: TaskSettings
  private let settings: ClusterSettings
  private let images: ImageFolder
  private let lookup: LabeledImageLookup

  init(
    _ task: TaskSettings, _ settings: ClusterSettings, images names: [FileName],
    in images: ImageFolder
  ) {
    (self.task, self.settings, self.images) = (task, settings, images)
    lookup = LabeledImageLookup(images, names: task.labels.isEmpty ? [] : names.map(\.text))
  }

  /// The labels by the name of their image. A later file overrides an earlier one, but the
  /// teacher's answer never overrides a human's.
  ///
  /// - Throws: `DataProblem` for an unreadable file; `PreparationError` if too many labels, or all,
  ///   are invalid, or if one could belong to several images.
  func read(reportingIn folder: RunFolder, _ log: Logger) throws -> [String: TaskSplit.Label] {
    var labels: [String: TaskSplit.Label] = [:]
    var (skipped, total) = (SkippedRecords(phase: "labels"), 0)
    for path in task.labels {
      let all = readLabels(path, encoding: settings.reading.encoding) {
        task.definition.canonical($0) != nil
      }
      if all.isEmpty { log.warning("\(path) has no labels: is the column `label` filled in?") }
      let records = all.filter { (try? $0.get())?.source != .student }
      if records.count < all.count {
        log.warning(
          """
          \(path): \(all.count - records.count) answers are the student's own, and are ignored; to \
          correct one, give its line a member or column `label`
          """)
      }
      let predicted = records.count { (try? $0.get())?.source == .teacher }
      if predicted > 0 {
        log.notice(
          """
          \(path): \(predicted) answers are a model's. The student is trained on them, but they \
          count neither as human labels nor as answers of this run's teacher
          """)
      }
      total += records.count
      var (own, stale) = ([String: TaskSplit.Label](), [String]())
      var ambiguous: [(record: LabelRecord, names: [String])] = []
      let origin = predictedFolder(of: path)
      for result in records {
        switch result {
        case .failure(let problem) where problem.isRecordProblem: skipped.add(problem)
        case .failure(let problem): throw problem
        case .success(let record):
          do throws(DataProblem.Kind) {
            let names = try lookup.names(of: record, in: path, predictedIn: origin)
            guard names.count == 1, let name = names.first else {
              ambiguous.append((record, names))
              continue
            }
            let label = try label(of: record)
            // An answer belongs to the content of an image.
            if let digest = record.digest, let file = try? images.file(name),
              (try? Digest(ofFile: file))?.hex.hasPrefix(digest) == false
            {
              stale.append(name)
              continue
            }
            if label.isHuman, let other = own[name], other.isHuman, other != label {
              throw .unexpected("label for \(name)", "\(other.text), as further up")
            }
            if label.isHuman || own[name] == nil { own[name] = label }
          } catch {
            skipped.add(DataProblem(file: path, line: record.line, error))
          }
        }
      }
      if let first = ambiguous.first {
        let files = first.names.prefix(2).map { (try? images.file($0)) ?? $0 }
        throw PreparationError.model(
          path: path,
          what: "\(ambiguous.count) labels could each belong to several images. For example, "
            + "\(first.record.image) could be \(files.joined(separator: " or ")). Name the images "
            + "by their absolute paths, with their extensions")
      }
      if let name = stale.first {
        log.warning(
          "\(path): \(stale.count) answers are ignored: their images have changed, such as \(name)"
        )
      }
      labels.merge(own) { $0.isHuman && !$1.isHuman ? $0 : $1 }
    }
    try skipped.finish(of: total, atMost: settings.reading.badRecords, in: folder, log)
    if labels.isEmpty, let first = skipped.records.first {
      throw PreparationError.model(path: "task.labels", what: "no label is valid; \(first)")
    }
    return labels
  }

  private func label(of record: LabelRecord) throws(DataProblem.Kind) -> TaskSplit.Label {
    guard let text = task.definition.canonical(record.label) else {
      let allowed = task.definition.choices.map {
        "one of " + $0.names.prefix(20).joined(separator: ", ")
      }
      throw .unexpected(
        "label \(String(record.label.prefix(60)).debugDescription)",
        allowed ?? "a complete document of the schema")
    }
    return TaskSplit.Label(text: text, isHuman: record.source == .human)
  }
}

/// The key under which `comd predict` records its folder of images, in `FILE.settings`.
package let predictedFolderKey = "the folder of images"

/// Nil unless the labels are a file of predictions.
private func predictedFolder(of labels: String) -> String? {
  let file = labels + ".settings"
  guard let size = fileSize(file), size <= 16 << 20,
    let text = FileManager.default.contents(atPath: file)
  else { return nil }
  return (try? JSONDecoder().decode([String: String].self, from: text))?[predictedFolderKey]
}

/// The folder of a file of labels, or the folder of class folders itself.
func labelFolder(_ path: String) -> String {
  var isFolder: ObjCBool = false
  _ = FileManager.default.fileExists(atPath: path, isDirectory: &isFolder)
  return isFolder.boolValue ? path : (path as NSString).deletingLastPathComponent
}
