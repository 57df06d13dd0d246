import ComdClients
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
package import ComdTaskRules
package import Foundation

// What a task's run leaves for its user, besides the weights and the report.

extension TaskResults {
  /// The files that the student's folder gets, by name: its task and its model card. They hold
  /// nothing that differs between two runs with the same inputs, such as speeds or paths.
  func studentFiles(_ verdict: Verdict) throws -> [String: [UInt8]] {
    var card = TaskCard(
      definition, precision: task.studentPrecision,
      teacherCalibration: answers.teacherPrior.prior != nil,
      validation: definition.confidenceRecord(evaluated, students: comparedStudents))
    card.features = student.features
    card.appearance = plan.appearance
    card.teacherResolution = settings.endpoints[.teacher]?.imageSide ?? task.options.limitedSide
    card.pixelMapping = task.options.pixelMapping
    card.teacher = try store.ledger.pinnedTeacher().map {
      TeacherIdentity(name: settings.publicTeacherName, digest: $0)
    }
    return [
      TaskCard.fileName: [UInt8](try RunReport.encoder().encode(card)),
      ModelCard.fileName: Array(modelCard(verdict).utf8),
    ]
  }

  private func modelCard(_ verdict: Verdict) -> String {
    func row(_ title: String, _ share: Verdict.Proportion?) -> String? {
      guard let share else { return nil }
      let percents = [share.value, share.interval.lowerBound, share.interval.upperBound]
        .map { String(format: "%.1f", 100 * $0) }
      return "| \(title) | \(percents[0]) % | \(percents[1]) to \(percents[2]) | \(share.total) |"
    }
    let measure = settings.hasHumanTeacher ? "Accuracy" : "Agreement with the teacher"
    var rows = [
      row(measure, verdict.agreement.student),
      row("The same, before fine-tuning", verdict.agreement.untrained),
      row("The same, of the majority answer", verdict.agreement.majority),
    ]
    if let accuracy = verdict.accuracy {
      rows += [row("Accuracy", accuracy.student), row("The teacher's accuracy", accuracy.teacher)]
    }
    let measurements = """
      Measured on validation images, in \(task.studentPrecision.rawValue).

      | | | 95 % interval | Images |
      |---|---:|---:|---:|
      \(rows.compactMap(\.self).joined(separator: "\n"))
      \(verdict.modelCardTags)
      """
    let answers =
      definition.choices.map { "One of:\n\n" + Markdown.block($0.names.joined(separator: "\n")) }
      ?? definition.schema.map { "A JSON document of this schema:\n\n" + Markdown.block($0) }
      ?? "Free text."
    return """
      \(ModelCard.header("A student for one task", pipelineTag: student.pipelineTag))

      \(student.origin) on \(verdict.trainingImages) images, with \
      \(Markdown.code(settings.publicTeacherName)) as the teacher. The licenses of both models \
      and of the images apply. It is meant only for this prompt, and for images like those.

      \(Markdown.block(definition.prompt))

      \(answers)

      ## Evaluation

      \(verdict.modelCardLine)

      \(verdict.hasValidationSet ? measurements : VerdictWording.noValidationSet + "\n")
      \(ModelCard.usageHeading)

          comd predict THIS_FOLDER photos --out answers.jsonl
          comd serve THIS_FOLDER
      \(student.usage)\
      \(task.options.pixelMapping.modelCardSection)
      """
  }

  /// Writes both models' answers as a table with a column `label`, which `--labels` reads. That
  /// has this run's human labels for the images of its folder, so that the next run keeps them.
  /// If calibration has corrected some of the teacher's answers, a column `note` marks them.
  ///
  /// An existing file is kept: the user may have filled it in.
  func writeReviewTable(to path: String) throws {
    if FileManager.default.fileExists(atPath: path) { return }
    let corrected = try answers.correctedImages()
    func line(
      _ name: String, _ image: Digest, _ split: String, teacher: String? = nil,
      student: String? = nil, label: TaskSplit.Label? = nil
    ) -> String {
      let human = label.flatMap { $0.isHuman && !name.hasPrefix("/") ? $0.text : nil }
      var cells = [csvCell(name, isPath: true), csvCell(split), csvCell(teacher ?? "")]
      if !corrected.isEmpty { cells.append(corrected.contains(image) ? "corrected" : "") }
      cells.append(csvCell(student ?? ""))
      cells.append(human.map { csvCell($0, isExact: true) } ?? "")
      return cells.joined(separator: ",") + "\n"
    }
    var lines = ["image,split,teacher,\(corrected.isEmpty ? "" : "note,")student,label\n"]
    lines += evaluated.map { row in
      line(
        row.image.name, row.image.digest, "validation", teacher: row.teacher,
        student: row.student?.text, label: row.image.label)
    }
    lines += try answers.teacherExamples().map {
      line($0.image.name, $0.image.digest, "training", teacher: $0.answer)
    }
    lines += plan.split.training.compactMap { image in
      image.label.map { line(image.name, image.digest, "training", label: $0) }
    }
    let table = Data(lines.joined().utf8)
    try (byteOrderMark(forCSV: table) + table).write(to: URL(filePath: path), options: .atomic)
  }
}

/// The bytes that go before the text of a CSV file.
///
/// Excel takes a file for UTF-8 only if it has a byte order mark. ASCII needs none, and gets none
/// because many other programs take the mark for a part of the first column's name.
package func byteOrderMark(forCSV text: Data) -> Data {
  text.allSatisfy { $0 < 0x80 } ? Data() : Data([0xef, 0xbb, 0xbf])
}

/// A cell of a CSV file, changed so that no spreadsheet runs it as a formula.
///
/// - Parameter isExact: only its start may change, because it is read again.
package func csvCell(_ text: String, isPath: Bool = false, isExact: Bool = false) -> String {
  var text = text
  // Where the separator is a semicolon, quotes do not keep a cell together.
  if !isExact, text.utf8.contains(where: ";\t\r\n".utf8.contains) {
    text.replace(/([;\t\r\n]"*)([=+@-])/.matchingSemantics(.unicodeScalar)) { $0.1 + " " + $0.2 }
  }
  if text.utf8.first.map("=+-@\t\r".utf8.contains) == true, !isNumberOrSigns(text) {
    text = (isPath ? "./" : " ") + text
  }
  return "\"" + text.replacing("\"", with: "\"\"") + "\""
}

/// Whether a text such as `-1`, `+0.5`, `--` or `+/-` has nothing that a spreadsheet could run.
private func isNumberOrSigns(_ text: String) -> Bool {
  text.wholeMatch(of: /[+-][0-9]*[.,]?[0-9]+([eE][+-]?[0-9]+)?%?|[+\/-]+/) != nil
}

extension Verdict {
  private static let modelCardLineStart = "Verdict: **"

  package var modelCardLine: String {
    let sentences = wording.summary.map { " " + Markdown.text($0) }
    return Self.modelCardLineStart + "\(outcome.rawValue)**." + sentences.joined()
  }

  /// A table with a blank line before it; empty without tags.
  fileprivate var modelCardTags: String {
    guard let tags = measurements.tags else { return "" }
    func cell(_ share: Proportion) -> String {
      if share.total == 0 { return "–" }
      return String(format: "%.1f %%", 100 * share.value) + " (\(share.count) of \(share.total))"
    }
    let rows = tags.map { tag in
      "| \(Markdown.text(tag.name)) | \(cell(tag.precision)) | \(cell(tag.recall)) |\n"
    }
    return "\n| Tag | Precision | Recall |\n|---|---:|---:|\n" + rows.joined()
  }

  /// Puts this verdict into a student's existing model card, and keeps what the user has added.
  package func updateModelCard(at path: String) throws {
    let type = try? FileManager.default.attributesOfItem(atPath: path)[.type] as? FileAttributeType
    guard type == .typeRegular, let text = try? String(contentsOfFile: path, encoding: .utf8)
    else { return }
    var lines = text.components(separatedBy: "\n")
    guard let place = lines.lastIndex(where: { $0.hasPrefix(Self.modelCardLineStart) }),
      lines[place] != modelCardLine
    else { return }
    lines[place] = modelCardLine
    try Data(lines.joined(separator: "\n").utf8).write(to: URL(filePath: path), options: .atomic)
  }
}
