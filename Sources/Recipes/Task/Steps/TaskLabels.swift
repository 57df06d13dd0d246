import ComdBlobStore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import Logging

/// Reads the labels of a task, and finds the image that each one is for.
struct TaskLabels {
  private let task: TaskSettings
  private let settings: RunSettings
  private let images: ImageFolder
  private let lookup: LabeledImageLookup

  init(
    _ task: TaskSettings, _ settings: RunSettings, images names: [FileName],
    in images: ImageFolder
  ) {
    self.task = task
    self.settings = settings
    self.images = images
    lookup = LabeledImageLookup(images, names: task.labels.isEmpty ? [] : names.map(\.text))
  }

  /// The labels by the name of their image. A later file overrides an earlier one, but the
  /// teacher's answer never overrides a human's.
  ///
  /// - Throws: `DataProblem` for an unreadable file; `PreparationError` if too many labels, or all,
  ///   are invalid, or if one could belong to several images.
  func read(reportingIn folder: RunFolder, _ log: Logger) throws -> [String: TaskSplit.Label] {
    var labels: [String: TaskSplit.Label] = [:]
    var skipped = SkippedRecords(phase: "labels")
    var total = 0
    for path in task.labels {
      let records = usableRecords(in: path, log)
      total += records.count
      let file = try match(records, of: path, skipped: &skipped)
      try requireUnambiguous(file, at: path)
      if let name = file.stale.first {
        let count = file.stale.count
        log.warning(
          "\(path): \(count) answers are ignored: their images have changed, such as \(name)")
      }
      labels.merge(file.labels) { earlier, later in
        earlier.isHuman && !later.isHuman ? earlier : later
      }
    }
    try skipped.finish(of: total, atMost: settings.reading.badRecords, in: folder, log)
    if labels.isEmpty, let first = skipped.records.first {
      throw PreparationError.model(path: "task.labels", what: "no label is valid; \(first)")
    }
    return labels
  }

  /// The records of a file, without the student's own answers.
  private func usableRecords(in path: String, _ log: Logger) -> [Result<LabelRecord, DataProblem>] {
    let all = decodedRecords(in: path, log)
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
    return records
  }

  /// The records of a file, in its own encoding.
  ///
  /// Excel saves a CSV file in the code page of the system. If the labels are classes, that is the
  /// encoding in which the most records have a known class and image. Free text gives no such
  /// evidence, so its encoding is never guessed.
  private func decodedRecords(in path: String, _ log: Logger) -> [Result<LabelRecord, DataProblem>]
  {
    func isLabel(_ text: String) -> Bool { task.definition.canonicalLabel(text) != nil }
    func isUndecodable(_ result: Result<LabelRecord, DataProblem>) -> Bool {
      guard case .failure(let problem) = result, case .notText = problem.kind else { return false }
      return true
    }
    func usable(_ results: [Result<LabelRecord, DataProblem>]) -> Int {
      let origin = predictedFolder(of: path)
      return results.compactMap { try? $0.get() }.count { record in
        isLabel(record.label)
          && (try? lookup.names(of: record, in: path, predictedIn: origin)) != nil
      }
    }

    let configured = settings.reading.encoding
    let records = readLabels(path, encoding: configured, isLabel: isLabel)
    guard configured == .utf8, task.definition.heads != nil, records.contains(where: isUndecodable)
    else { return records }
    var best = (encoding: configured, records: records, usable: usable(records))
    for encoding in [TextEncoding.windows1252, .shiftJIS, .gb18030, .eucKR, .big5] {
      let decoded = readLabels(path, encoding: encoding, isLabel: isLabel)
      let count = usable(decoded)
      if count > best.usable { best = (encoding, decoded, count) }
    }
    if best.encoding != configured {
      log.notice("\(path) is not UTF-8, and is read as \(best.encoding.rawValue)")
    }
    return best.records
  }

  /// The records of one file, matched with the images.
  private struct MatchedFile {
    /// The labels by the name of their image.
    var labels: [String: TaskSplit.Label] = [:]
    /// The images that have changed since they were answered.
    var stale: [String] = []
    /// The records that could each belong to several images.
    var ambiguous: [(record: LabelRecord, names: [String])] = []
  }

  /// Finds the image of each record, and adds the invalid records to `skipped`.
  ///
  /// - Throws: `DataProblem` if the file as a whole cannot be read.
  private func match(
    _ records: [Result<LabelRecord, DataProblem>], of path: String, skipped: inout SkippedRecords
  ) throws -> MatchedFile {
    var file = MatchedFile()
    let origin = predictedFolder(of: path)
    for result in records {
      switch result {
      case .failure(let problem) where problem.isRecordProblem: skipped.add(problem)
      case .failure(let problem): throw problem
      case .success(let record):
        do throws(DataProblem.Kind) {
          let names = try lookup.names(of: record, in: path, predictedIn: origin)
          try add(record, about: names, to: &file)
        } catch {
          skipped.add(DataProblem(file: path, line: record.line, error))
        }
      }
    }
    return file
  }

  /// - Parameter names: the images that the record could belong to.
  /// - Throws: if the label is invalid, or contradicts a human label further up in the file.
  private func add(_ record: LabelRecord, about names: [String], to file: inout MatchedFile)
    throws(DataProblem.Kind)
  {
    guard names.count == 1, let name = names.first else {
      file.ambiguous.append((record, names))
      return
    }
    let label = try label(of: record)
    if hasChanged(name, since: record) {
      file.stale.append(name)
      return
    }
    let earlier = file.labels[name]
    if label.isHuman, let earlier, earlier.isHuman, earlier != label {
      throw .unexpected("label for \(name)", "\(earlier.text), as further up")
    }
    if label.isHuman || earlier == nil { file.labels[name] = label }
  }

  /// Whether an image is known to have another content than the one that a record answers.
  private func hasChanged(_ name: String, since record: LabelRecord) -> Bool {
    guard let recorded = record.digest, let file = try? images.file(name),
      let present = try? Digest(ofFile: file)
    else { return false }
    return !present.hex.hasPrefix(recorded)
  }

  private func requireUnambiguous(_ file: MatchedFile, at path: String) throws {
    guard let first = file.ambiguous.first else { return }
    let examples = first.names.prefix(2).map { (try? images.file($0)) ?? $0 }
    throw PreparationError.model(
      path: path,
      what: "\(file.ambiguous.count) labels could each belong to several images. For example, "
        + "\(first.record.image) could be \(examples.joined(separator: " or ")). Name the images "
        + "by their absolute paths, with their extensions")
  }

  private func label(of record: LabelRecord) throws(DataProblem.Kind) -> TaskSplit.Label {
    guard let text = task.definition.canonicalLabel(record.label) else {
      func listed(_ names: [String]) -> String { names.prefix(20).joined(separator: ", ") }
      let choices = task.definition.choices.map { "one of " + listed($0.names) }
      let tags = task.definition.allowedTags.map {
        "as many of these tags as the schema allows: " + listed($0)
      }
      throw .unexpected(
        "label \(String(record.label.prefix(60)).debugDescription)",
        choices ?? tags ?? "a complete document of the schema")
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
