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
  /// The names of the folder's images: by their real path, and by their file name alone.
  private let byPath: [String: String]
  private let byFileName: [String: [String]]

  init(
    _ task: TaskSettings, _ settings: ClusterSettings, images names: [FileName],
    in images: ImageFolder
  ) {
    (self.task, self.settings, self.images) = (task, settings, images)
    let names = task.labels.isEmpty ? [] : names.map(\.text)
    let root = realPath(images.path)
    byPath = Dictionary(names.map { (root + "/" + $0, $0) }) { first, _ in first }
    byFileName = Dictionary(grouping: names, by: lastPart)
  }

  /// The labels by the name of their image. A later file overrides an earlier one, but the
  /// teacher's answer never overrides a human's.
  ///
  /// - Throws: `DataProblem` for an unreadable file; `PreparationError` if too many labels, or all,
  ///   are invalid.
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
          correct one, add a member `label` to its line
          """)
      }
      total += records.count
      var (own, stale) = ([String: TaskSplit.Label](), [String]())
      let origin = predictedFolder(of: path)
      for result in records {
        switch result {
        case .failure(let problem) where problem.isRecordProblem: skipped.add(problem)
        case .failure(let problem): throw problem
        case .success(let record):
          do throws(DataProblem.Kind) {
            let (name, label) = try (
              name(of: record.image, in: path, from: origin), label(of: record)
            )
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

  /// A prediction is about the image in `origin`, even if another image has the same name.
  private func name(of written: String, in labels: String, from origin: String?)
    throws(DataProblem.Kind) -> String
  {
    guard let file = origin.map({ $0 + "/" + written }),
      FileManager.default.fileExists(atPath: file)
    else { return try name(of: written, in: labels) }
    if let found = try? name(of: written, in: labels), let copy = try? images.file(found),
      FileManager.default.contentsEqual(atPath: realPath(copy), andPath: realPath(file))
    {
      return found
    }
    return try name(of: file, in: labels)
  }

  /// Label Studio names an image by its place on the server or in a bucket. It puts eight hex
  /// digits before the name of an upload, and replaces its spaces.
  private func nameInLabelStudio(_ written: String) -> String? {
    guard written.hasPrefix("/data/") || written.contains("://") else { return nil }
    var path = (written.removingPercentEncoding ?? written).replacing("?d=", with: "")
    if path.contains("/upload/") { path.replace(/\/[0-9a-f]{8}-([^\/]+)$/) { "/" + $0.1 } }
    let file = lastPart(of: path)
    let names = byFileName[file] ?? byFileName[file.replacing("_", with: " ")] ?? []
    let found = names.count == 1 ? names : names.filter { path.hasSuffix("/" + $0) }
    return found.max { $0.count < $1.count }
  }

  /// A path may start at the folder of images or at that of the labels. A file name alone is enough
  /// if only one image has it.
  private func name(of written: String, in labels: String) throws(DataProblem.Kind) -> String {
    let file: String
    do {
      file = try images.file(String(written.trimmingPrefix("./")))
    } catch {
      if let beside = try? images.file(labelFolder(labels) + "/" + written) {
        file = beside
      } else if let names = byFileName[written], names.count == 1 {
        return names[0]
      } else if let name = nameInLabelStudio(written) {
        return name
      } else {
        throw error
      }
    }
    let inside = file.hasPrefix(images.path + "/") ? file.dropFirst(images.path.count) : nil
    return byPath[inside.map { realPath(images.path) + $0 } ?? realPath(file)] ?? file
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

private func realPath(_ path: String) -> String {
  URL(filePath: path).resolvingSymlinksInPath().path
}
