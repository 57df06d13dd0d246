import ComdBasics
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import Foundation

extension ImageSample {
  /// Calls `body` with the task's teacher. The timing excludes calibration, which happens only once
  /// and so would distort a forecast.
  func asking<Value: Sendable>(
    _ settings: RunSettings, _ reporter: Reporter,
    _ body: @escaping @Sendable (TaskModel) async throws -> Value
  ) async throws -> Timed<Value> {
    guard let task = settings.task else { preconditionFailure("only a task samples images") }
    let local = settings.models.teacher
    return try await budget.withTeacher(of: settings, reporter) { [teacher] backend in
      let model = TaskModel(
        task.definition, task.definition.prompt(in: local.chatTemplate, local.precision),
        identity: teacher, on: backend, calibrates: task.calibrates, reporter)
      try await model.prepare()
      return try await backend.timing { try await body(model) }
    }
  }
}

/// The teacher's answers about a few of a task's images.
struct ImageAnswers: Sendable {
  private typealias Findings = PreviewFindings

  /// A row of the table of answers.
  private struct AnswerCount {
    /// Nil unless the task has a schema.
    var field: String?
    var text: String
    var images: Int

    /// The rows of a field stay together, with the most frequent answer first.
    func precedes(_ other: AnswerCount) -> Bool {
      if field != other.field { return (field ?? "") < (other.field ?? "") }
      if images != other.images { return images > other.images }
      return text < other.text
    }
  }

  private static let imagesMax = 20

  private let settings: RunSettings
  private let task: TaskSettings
  private let sample: ImageSample
  private let reporter: Reporter

  init(_ sample: ImageSample, _ settings: RunSettings, _ reporter: Reporter) {
    guard let task = settings.task else { preconditionFailure("only a task samples images") }
    self.settings = settings
    self.task = task
    self.sample = sample
    self.reporter = reporter
  }

  func ask() async throws -> SampleAnswers {
    let asked = try await sample.asking(settings, reporter) { try await self.rows(from: $0) }
    var rows = asked.value
    var opinion: SecondOpinion?
    do {
      opinion = try compareWithClassNames(&rows)
    } catch  where !Task.isCancelled {
      reporter.warning("the zero-shot classifier gives no second opinion: \(error)")
    }
    let table = distribution(rows)
    return SampleAnswers(
      rows: rows, timing: asked.timing,
      tokens: try TokensPerRequest(in: sample.budget.ledger, sample: rows), secondOpinion: opinion,
      text: textTable(table.header, table.rows),
      remarks: remarks(on: rows) + (opinion?.sentences ?? []), heading: task.definition.prompt,
      html: html(rows))
  }

  /// Images that the run asks the teacher about anyway.
  private var shown: [TaskSplit.Item] {
    let validation = sample.split.validation
    let training = sample.split.training
    return Array((validation + training.filter { $0.label == nil }).prefix(Self.imagesMax))
  }

  private func rows(from model: TaskModel) async throws -> [Findings.Answer] {
    try await reporter.map(shown, "asking the teacher", unit: "images") { item in
      var row = Findings.Answer(image: item.name, label: item.label?.text)
      do {
        let (answer, reply) = try await model.answer(sample.image(item))
        row.promptTokens = reply.promptTokens
        row.answer = answer.text
        if answer.isCorrected { row.corrected = true }
        row.confidence = task.definition.zeroShotConfidence(of: answer)
        if answer.isTruncated { row.problem = "it reached --max-new-tokens" }
      } catch ComdError.unanswered(let reason) {
        row.problem = reason
      }
      return row
    }
  }

  private func compareWithClassNames(_ rows: inout [Findings.Answer]) throws -> SecondOpinion? {
    guard let heads = task.definition.heads,
      let classifier = try ZeroShotClassifier(settings, fetch: { try $0.download(reporter) })
    else { return nil }
    var compared: [Int: SecondOpinion.Answers] = [:]
    let progress = reporter.progress("getting a second opinion", unit: "images", total: shown.count)
    for (row, item) in shown.enumerated() {
      try Task.checkCancellation()
      progress.update(row)
      guard let teacher = rows[row].answer.flatMap(heads.classes) else { continue }
      let names = try classifier.classes(of: sample.image(item))
      compared[row] = SecondOpinion.Answers(teacher: teacher, names: names)
    }
    progress.finish(shown.count)
    let opinion = SecondOpinion(on: Array(compared.values), heads, subject: sample.teacher)
    for (row, answers) in compared {
      rows[row].classNames = opinion?.alternative(to: answers, heads)
    }
    return opinion
  }

  /// How often each answer was given; for a schema, each value of each field.
  private func distribution(_ answers: [Findings.Answer]) -> Table {
    // Classes without an answer are listed only if there are enough images for all to occur.
    let classes = task.definition.choices?.names ?? []
    let listed = classes.count <= Self.imagesMax ? classes : []
    var counts = Dictionary(uniqueKeysWithValues: listed.map { ($0, 0) })
    var fieldOfValue: [String: String] = [:]
    for answer in answers {
      guard let text = answer.answer else {
        counts["(invalid)", default: 0] += 1
        continue
      }
      let values = task.definition.fieldValues(of: text)
      for value in values { counts[value, default: 0] += 1 }
      for (field, value) in zip(task.definition.fieldNames, values) { fieldOfValue[value] = field }
    }
    let unsorted = counts.map { text, images in
      AnswerCount(field: fieldOfValue[text], text: text, images: images)
    }
    let rows = unsorted.sorted { $0.precedes($1) }
    return (["answer", "images"], rows.map { [shortened($0.text), "\($0.images)"] })
  }

  private func remarks(on rows: [Findings.Answer]) -> [String] {
    var lines: [String] = []
    let labeledCount = rows.count(where: { $0.label != nil })
    if labeledCount > 0 {
      let correctCount = rows.count(where: isCorrect)
      lines.append("The teacher gets \(correctCount) of \(labeledCount) labels right.")
    }
    let answered = rows.filter { $0.answer != nil }
    let correctedCount = answered.count(where: { $0.corrected == true })
    if let corrections = Corrections(count: correctedCount, of: answered.count) {
      lines.append(corrections.sentence + " To use its own answers, pass --no-calibration.")
    }
    return lines
  }

  private func isCorrect(_ row: Findings.Answer) -> Bool {
    guard let answer = row.answer, let label = row.label else { return false }
    return task.definition.agree(answer, label)
  }

  private func html(_ rows: [Findings.Answer]) -> String {
    let cards = zip(shown, rows).map { item, row in
      imageCard(
        try? thumbnail(sample.image(item).read(), name: item.name, mapping: task.pixelMapping),
        name: item.name,
        [
          (row.corrected == true ? "teacher, corrected" : "teacher", row.answer),
          ("confidence", row.confidence.map(percent)),
          ("zero-shot classifier", row.classNames), ("label", row.label),
          ("problem", row.problem),
        ])
    }
    return """
      \(htmlTable("The teacher's answers", distribution(rows)))
      <h2>\(cards.count) random images</h2>
      <section class="cards">\(cards.joined(separator: "\n"))</section>
      """
  }
}
