import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSchemas
import Foundation
import ComdRecipes
import ComdSettings
import ComdStore
import ComdTasks

extension Run {
  /// Asks the teacher about a few images, and writes `preview.html`. The answers go into
  /// the run's ledger, so the run does not ask for them again.
  ///
  /// - Returns: the findings, also as text.
  package func preview() async throws -> (findings: any Encodable & Sendable, text: String) {
    guard humanTeacher == nil else {
      throw ComdError.invalidInput("--preview shows a model's answers: omit it for --teacher human")
    }
    guard settings.task?.maxTeacherRequests != 0 else {
      throw ComdError.invalidInput("a preview sends requests: pass --max-teacher-requests")
    }
    guard !settings.isExternal(.teacher) || settings.endpoints[.teacher] != nil else {
      throw ComdError.invalidInput(
        "--preview cannot start an external engine; set the teacher's `endpoint`")
    }
    guard let task = settings.task else { return try await previewInstructions() }
    return try await Preview(self, task).run()
  }
}

extension TaskPreview {
  /// Calls `body` with the task's teacher. The timing excludes calibration, which happens only once
  /// and so would distort a forecast.
  func asking<Value: Sendable>(
    _ settings: RunSettings, _ reporter: Reporter,
    _ body: @escaping @Sendable (TaskModel) async throws -> Value
  ) async throws -> Timed<Value> {
    guard let task = settings.task else { preconditionFailure("a preview has a task") }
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

/// The teacher's answers about a few images, and a forecast.
private struct Preview: Sendable {
  typealias Findings = PreviewFindings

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
  private let runFolder: String
  private let stored: TaskPreview
  private let reporter: Reporter

  init(_ run: Run, _ task: TaskSettings) throws {
    settings = run.settings
    runFolder = run.folder
    reporter = run.reporter
    self.task = task
    stored = try TaskPreview(
      settings, recipe: run.recipe, runFolder: runFolder, resultsFrom: run.resultsFrom,
      log: reporter.serviceLog("preview"))
  }

  func run() async throws -> (Findings, String) {
    defer { stored.close() }
    let answers = try await stored.asking(settings, reporter, ask)
    var findings = try forecast(answers.value, timing: answers.timing)
    do {
      try compareWithClassNames(&findings)
    } catch  where !Task.isCancelled {
      reporter.warning("the zero-shot classifier gives no second opinion: \(error)")
    }
    let path = runFolder + "/preview.html"
    try write(Data(page(findings).utf8), toFile: path)
    reporter.info(
      "preview: \(path). To start the run, rerun the command without --preview; it reuses these "
        + "answers")
    let table = distribution(findings.answers)
    let summary = sentences(findings).joined(separator: "\n")
    return (findings, textTable(table.header, table.rows) + "\n\n" + summary)
  }

  /// Images that the run asks the teacher about anyway.
  private var shown: [TaskSplit.Item] {
    let validation = stored.split.validation
    let training = stored.split.training
    return Array((validation + training.filter { $0.label == nil }).prefix(Self.imagesMax))
  }

  private func ask(_ model: TaskModel) async throws -> [Findings.Answer] {
    try await reporter.map(shown, "asking the teacher", unit: "images") { item in
      var row = Findings.Answer(image: item.name, label: item.label?.text)
      do {
        let (answer, reply) = try await model.answer(stored.image(item))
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

  private func compareWithClassNames(_ findings: inout Findings) throws {
    guard let heads = task.definition.heads,
      let classifier = try ZeroShotClassifier(settings, fetch: { try $0.download(reporter) })
    else { return }
    var compared: [Int: SecondOpinion.Answers] = [:]
    let progress = reporter.progress("getting a second opinion", unit: "images", total: shown.count)
    for (row, item) in shown.enumerated() {
      try Task.checkCancellation()
      progress.update(row)
      guard let teacher = findings.answers[row].answer.flatMap(heads.classes) else { continue }
      let names = try classifier.classes(of: stored.image(item))
      compared[row] = SecondOpinion.Answers(teacher: teacher, names: names)
    }
    progress.finish(shown.count)
    let opinion = SecondOpinion(on: Array(compared.values), heads, subject: stored.teacher)
    findings.secondOpinion = opinion
    for (row, answers) in compared {
      findings.answers[row].classNames = opinion?.alternative(to: answers, heads)
    }
  }

  /// Extrapolates from the preview's requests to those of the whole run.
  private func forecast(_ answers: [Findings.Answer], timing: TeacherTiming) throws -> Findings {
    let split = stored.split
    let requests = stored.parameters.hasFixedSize ? split.requests : split.images
    var findings = Findings(answers: answers, teacherRequests: requests)
    findings.studentSeconds = try? TaskForecast(settings, split, stored.parameters).studentSeconds()
    try findings.extrapolate(timing, stored.budget.ledger, settings)
    return findings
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

  private func sentences(_ findings: Findings) -> [String] {
    var lines: [String] = []
    let labeledCount = findings.answers.count(where: { $0.label != nil })
    if labeledCount > 0 {
      let correctCount = findings.answers.count(where: isCorrect)
      lines.append("The teacher gets \(correctCount) of \(labeledCount) labels right.")
    }
    let answered = findings.answers.filter { $0.answer != nil }
    let correctedCount = answered.count(where: { $0.corrected == true })
    if let corrections = Corrections(count: correctedCount, of: answered.count) {
      lines.append(corrections.sentence + " To use its own answers, pass --no-calibration.")
    }
    return lines + (findings.secondOpinion?.sentences ?? [])
      + findings.sentences(settings, hasFixedSize: stored.parameters.hasFixedSize)
  }

  private func isCorrect(_ row: Findings.Answer) -> Bool {
    guard let answer = row.answer, let label = row.label else { return false }
    return task.definition.agree(answer, label)
  }

  private func page(_ findings: Findings) -> String {
    let cards = zip(shown, findings.answers).map { item, row in
      imageCard(
        try? thumbnail(stored.image(item).read(), name: item.name, mapping: task.pixelMapping),
        name: item.name,
        [
          (row.corrected == true ? "teacher, corrected" : "teacher", row.answer),
          ("confidence", row.confidence.map(percent)),
          ("zero-shot classifier", row.classNames), ("label", row.label),
          ("problem", row.problem),
        ])
    }
    return htmlPage(
      title: "\(settings.run): preview",
      """
      <h1>\(escaped(task.definition.prompt))</h1>
      <p class="summary">\(escaped(sentences(findings).joined(separator: " ")))</p>
      \(htmlTable("The teacher's answers", distribution(findings.answers)))
      <h2>\(cards.count) random images</h2>
      <section class="cards">\(cards.joined(separator: "\n"))</section>
      """)
  }
}
