import CoordinatorCore
import CoordinatorRuntime
import Distillation
import Domain
import Foundation
import Inference
import RecipeFiles
import Settings
import Store
import Tasks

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

extension TaskPreview {
  /// Calls `body` with the teacher, which is loaded into this process unless it is an endpoint.
  ///
  /// - Returns: also the requests of `body` that were not in the ledger, and the time for them.
  ///   Calibration happens only once, so it says nothing about the time of an answer.
  func asking<Value: Sendable>(
    _ settings: ClusterSettings, _ reporter: Reporter,
    _ body: @escaping @Sendable (TaskModel) async throws -> Value
  ) async throws -> (value: Value, requests: Int, seconds: Double) {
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
    @Sendable func ask() async throws -> (value: Value, requests: Int, seconds: Double) {
      try await model.prepare()
      let (before, start) = (await backend.misses, ContinuousClock.now)
      let value = try await body(model)
      return (value, await backend.misses - before, (.now - start) / .seconds(1))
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

  private static let images = 20

  private let settings: ClusterSettings
  private let task: TaskSettings
  private let runFolder: String
  private let stored: TaskPreview
  private let reporter: Reporter

  init(_ run: Run) throws {
    (settings, runFolder, reporter) = (run.settings, run.folder, run.reporter)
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
    let (answers, requests, seconds) = try await stored.asking(settings, reporter, ask)
    let findings = try forecast(answers, requests: requests, seconds: seconds)
    let path = runFolder + "/preview.html"
    try write(Data(page(findings).utf8), toFile: path)
    reporter.info(
      "preview: \(path). To start the run, rerun the command without --preview; it reuses these "
        + "answers")
    let table = distribution(answers)
    return (
      findings,
      textTable(table.header, table.rows) + "\n\n" + sentences(findings).joined(separator: "\n")
    )
  }

  /// Images that the run asks the teacher about anyway.
  private var shown: [TaskSplit.Item] {
    let (validation, training) = (stored.split.validation, stored.split.training)
    return Array((validation + training.filter { $0.label == nil }).prefix(Self.images))
  }

  private func ask(_ model: TaskModel) async throws -> [Findings.Answer] {
    try await reporter.map(shown, "answering", unit: "images") { item in
      var row = Findings.Answer(image: item.name, label: item.label?.text)
      do {
        let (answer, reply) = try await model.answer(stored.image(item))
        row.promptTokens = reply.promptTokens
        (row.answer, row.confidence) = (answer.text, task.definition.zeroShotConfidence(of: answer))
        if answer.isTruncated { row.problem = "it reached --max-new-tokens" }
      } catch ComdError.unanswered(let reason) {
        row.problem = reason
      }
      return row
    }
  }

  /// - Parameter requests: those that the teacher has been sent now, in this time.
  private func forecast(_ answers: [Findings.Answer], requests: Int, seconds: Double) throws
    -> Findings
  {
    let split = stored.split
    var findings = Findings(answers: answers, teacherRequests: split.requests)
    findings.studentSeconds = try? studentSeconds(settings, split)
    guard requests > 0 else { return findings }
    findings.teacherSeconds = seconds * Double(split.requests) / Double(requests)
    guard let total = try stored.budget.ledger.totals()[.teacher], total.usage.promptTokens > 0
    else { return findings }
    // Calibration images are small, so their prompts would make the mean too low.
    let (prompts, count) = (answers.compactMap(\.promptTokens), Double(max(1, total.answers)))
    let means = [
      max(
        Double(total.usage.promptTokens) / count,
        Double(prompts.reduce(0, +)) / Double(max(1, prompts.count))),
      Double(total.usage.replyTokens) / count,
    ]
    let tokens = means.map { Int(min(1e18, $0 * Double(split.requests))) }
    findings.teacherTokens = tokens[0] + tokens[1]
    findings.teacherCost = settings.endpoints[.teacher]?.price?
      .cost(promptTokens: tokens[0], replyTokens: tokens[1])
    return findings
  }

  /// How often each answer was given; for a schema, each value of each field.
  private func distribution(_ answers: [Findings.Answer]) -> Table {
    // Of many classes, most cannot occur among so few images.
    let classes = task.definition.choices?.names ?? []
    let listed = classes.count <= Self.images ? classes : []
    var counts = Dictionary(uniqueKeysWithValues: listed.map { ($0, 0) })
    for answer in answers {
      for value in answer.answer.map(task.definition.fieldValues) ?? ["(invalid)"] {
        counts[value, default: 0] += 1
      }
    }
    let field = { (value: String) in
      self.task.definition.schema == nil ? "" : value.prefix { $0 != ":" }
    }
    let rows = counts.sorted {
      (field($0.key), $1.value, $0.key) < (field($1.key), $0.value, $1.key)
    }
    return (["answer", "images"], rows.map { [shortened($0.key), "\($0.value)"] })
  }

  private func sentences(_ findings: Findings) -> [String] {
    var teacher = "The run sends the teacher \(findings.teacherRequests) requests"
    if let seconds = findings.teacherSeconds { teacher += ", which take about \(clock(seconds))" }
    if let tokens = findings.teacherTokens { teacher += " and \(grouped(tokens)) tokens" }
    if let cost = findings.teacherCost {
      teacher += String(format: ", and cost about %.2f", cost)
      if let budget = settings.budget, cost > budget { teacher += ", which is over the budget" }
    } else if findings.teacherTokens != nil {
      teacher += " (--teacher-price gives their cost)"
    }
    let labeled = findings.answers.compactMap { row in
      row.label.map { label in row.answer.map { task.definition.agree($0, label) } == true }
    }
    return [
      labeled.isEmpty
        ? nil
        : "The teacher gets \(labeled.count(where: \.self)) of \(labeled.count) labels right.",
      teacher + ".",
      findings.studentSeconds.map {
        "Training the student takes roughly \(clock($0)) on this machine."
      },
      settings.classifier?.isAutomatic == true
        ? "It can take twice as long if several encoders are about equally accurate. The first run "
          + "on a machine also downloads up to 2 GB of vision encoders." : nil,
    ].compactMap(\.self)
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
