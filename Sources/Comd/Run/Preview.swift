import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import Foundation
import ComdInference
import ComdRecipes
import ComdSettings
import ComdStore
import ComdTasks

extension Run {
  /// Asks the teacher about a few images of a task, and writes `preview.html`. The answers go into
  /// the run's ledger, so the run does not ask for them again.
  ///
  /// - Returns: the findings, also as text.
  package func preview() async throws -> (findings: some Encodable & Sendable, text: String) {
    guard settings.task?.maxTeacherRequests != 0 else {
      throw ComdError.invalidInput("a preview sends requests: pass --max-teacher-requests")
    }
    return try await Preview(self).run()
  }
}

/// The new requests that the teacher was sent, and their time. Answers from the ledger are not
/// counted. Neither is calibration, which happens only once and so would distort a forecast.
struct TeacherTiming: Sendable {
  var requests: Int
  var seconds: Double
}

extension TaskPreview {
  struct Timed<Value: Sendable>: Sendable {
    var value: Value
    var timing: TeacherTiming
  }

  /// Calls `body` with the teacher, which is loaded into this process unless it is an endpoint.
  func asking<Value: Sendable>(
    _ settings: RunSettings, _ reporter: Reporter,
    _ body: @escaping @Sendable (TaskModel) async throws -> Value
  ) async throws -> Timed<Value> {
    guard let task = settings.task else { preconditionFailure("a preview has a task") }
    let local = settings.models.teacher
    let client = try settings.endpoints[.teacher].map {
      try budget.client(of: $0) { reporter.warning($0) }
    }
    let backend = budget.backend(
      try client
        ?? LocalBackend(loading: local.path, local.precision, on: InferenceOptions().compute()),
      as: .teacher)
    let model = TaskModel(
      task.definition, task.definition.prompt(in: local.chatTemplate, local.precision),
      identity: teacher, on: backend, calibrates: task.calibrates, reporter)
    @Sendable func ask() async throws -> Timed<Value> {
      try await model.prepare()
      let missesBefore = await backend.misses
      let start = ContinuousClock.now
      let value = try await body(model)
      let requests = await backend.misses - missesBefore
      let seconds: Double = (ContinuousClock.now - start) / Duration.seconds(1)
      return Timed(value: value, timing: TeacherTiming(requests: requests, seconds: seconds))
    }
    // Without requests, the endpoint need not be up.
    guard let client, task.maxTeacherRequests != 0 else { return try await ask() }
    return try await backend.watching(client, reporter, ask)
  }
}

/// The teacher's answers about a few images, and a forecast.
private struct Preview: Sendable {
  /// What `--json` prints.
  struct Findings: Encodable {
    struct Answer: Encodable {
      var image: String
      /// Absent if the reply is invalid; `problem` then says why.
      var answer: String?
      var confidence: Double?
      var label: String?
      var problem: String?
      var promptTokens: Int?
    }
    var answers: [Answer]
    var teacherRequests: Int
    /// Absent if all answers were stored already.
    var teacherSeconds: Double?
    var teacherTokens: Int?
    var teacherCost: Double?
    var studentSeconds: Double?
  }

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
  /// An endpoint may report any usage. This limit keeps the sum of two counts within `Int`.
  private static let forecastTokensMax: Double = 1e18

  private let settings: RunSettings
  private let task: TaskSettings
  private let runFolder: String
  private let stored: TaskPreview
  private let reporter: Reporter

  init(_ run: Run) throws {
    settings = run.settings
    runFolder = run.folder
    reporter = run.reporter
    guard let task = settings.task else {
      throw ComdError.invalidInput("--preview needs a task: pass --prompt, or set `task:`")
    }
    guard !settings.isExternal(.teacher) || settings.endpoints[.teacher] != nil else {
      throw ComdError.invalidInput(
        "--preview cannot start an external engine; set the teacher's `endpoint`")
    }
    self.task = task
    stored = try TaskPreview(
      settings, runFolder: runFolder, resultsFrom: run.resultsFrom,
      log: reporter.serviceLog("preview"))
  }

  func run() async throws -> (Findings, String) {
    defer { stored.close() }
    let answers = try await stored.asking(settings, reporter, ask)
    let findings = try forecast(answers.value, timing: answers.timing)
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
    try await reporter.map(shown, "answering", unit: "images") { item in
      var row = Findings.Answer(image: item.name, label: item.label?.text)
      do {
        let (answer, reply) = try await model.answer(stored.image(item))
        row.promptTokens = reply.promptTokens
        row.answer = answer.text
        row.confidence = task.definition.zeroShotConfidence(of: answer)
        if answer.isTruncated { row.problem = "it reached --max-new-tokens" }
      } catch ComdError.unanswered(let reason) {
        row.problem = reason
      }
      return row
    }
  }

  /// Extrapolates from the preview's requests to those of the whole run.
  private func forecast(_ answers: [Findings.Answer], timing: TeacherTiming) throws -> Findings {
    let split = stored.split
    var findings = Findings(answers: answers, teacherRequests: split.requests)
    findings.studentSeconds = try? studentSeconds(settings, split)
    guard timing.requests > 0 else { return findings }
    findings.teacherSeconds = timing.seconds * Double(split.requests) / Double(timing.requests)
    guard let total = try stored.budget.ledger.totals()[.teacher], total.usage.promptTokens > 0
    else { return findings }

    let ledgerAnswers = Double(max(1, total.answers))
    let ledgerPromptMean = Double(total.usage.promptTokens) / ledgerAnswers
    let ledgerReplyMean = Double(total.usage.replyTokens) / ledgerAnswers
    let promptLengths = answers.compactMap(\.promptTokens)
    let previewPromptMean = Double(promptLengths.reduce(0, +)) / Double(max(1, promptLengths.count))
    // The ledger includes the small calibration images, which can make its mean too low.
    let promptTokens = tokensOfRun(perRequest: max(ledgerPromptMean, previewPromptMean))
    let replyTokens = tokensOfRun(perRequest: ledgerReplyMean)
    findings.teacherTokens = promptTokens + replyTokens
    findings.teacherCost = settings.endpoints[.teacher]?.price?
      .cost(promptTokens: promptTokens, replyTokens: replyTokens)
    return findings
  }

  private func tokensOfRun(perRequest meanTokens: Double) -> Int {
    Int(min(Self.forecastTokensMax, meanTokens * Double(stored.split.requests)))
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
    lines.append(requestsSentence(findings))
    if let seconds = findings.studentSeconds {
      lines.append("Training the student takes roughly \(clock(seconds)) on this machine.")
    }
    if settings.classifier?.isAutomatic == true {
      lines.append(
        "It can take twice as long if several encoders are about equally accurate. The first run "
          + "on a machine also downloads up to 2 GB of vision encoders.")
    }
    return lines
  }

  private func isCorrect(_ row: Findings.Answer) -> Bool {
    guard let answer = row.answer, let label = row.label else { return false }
    return task.definition.agree(answer, label)
  }

  private func requestsSentence(_ findings: Findings) -> String {
    var sentence = "The run sends the teacher \(findings.teacherRequests) requests"
    if let seconds = findings.teacherSeconds { sentence += ", which take about \(clock(seconds))" }
    if let tokens = findings.teacherTokens { sentence += " and \(grouped(tokens)) tokens" }
    if let cost = findings.teacherCost {
      sentence += String(format: ", and cost about %.2f", cost)
      if let budget = settings.budget, cost > budget { sentence += ", which is over the budget" }
    } else if findings.teacherTokens != nil {
      sentence += " (--teacher-price gives their cost)"
    }
    return sentence + "."
  }

  private func page(_ findings: Findings) -> String {
    let cards = zip(shown, findings.answers).map { item, row in
      imageCard(
        try? thumbnail(stored.image(item).read(), name: item.name, mapping: task.pixelMapping),
        name: item.name,
        [
          ("teacher", row.answer), ("confidence", row.confidence.map(percent)),
          ("label", row.label),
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
