import ChatServer
import ChatTemplates
import BlobStore
import CoordinatorCore
import CoordinatorRuntime
import Distillation
import Domain
import Endpoints
import Executors
import Foundation
import Kernels
import Locks
import RecipeFiles
import Settings
import Tasks

/// `comd run --preview`: the teacher's answers about a few images, and a forecast.
final class Preview: Sendable {
  /// What `--json` prints.
  private struct Findings: Encodable {
    struct Answer: Encodable {
      var image: String
      /// Absent if the reply is invalid; `problem` then says why.
      var answer: String?
      var confidence: Double?
      var label: String?
      var problem: String?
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
  /// The requests that the teacher has answered now.
  private let requests = Mutex(0)

  init(_ settings: ClusterSettings, runFolder: String, resultsFrom: String?) throws {
    guard let task = settings.task else { preconditionFailure("a preview needs a task") }
    guard !settings.isExternal(.teacher) || settings.endpoints[.teacher] != nil else {
      throw CommandError.usage(
        "--preview cannot start an external engine; set the teacher's `endpoint`")
    }
    (self.settings, self.task, self.runFolder) = (settings, task, runFolder)
    stored = try TaskPreview(
      settings, runFolder: runFolder, resultsFrom: resultsFrom, log: makeLogger("preview"))
  }

  func run(json: Bool) async throws {
    defer { stored.close() }
    let teacher = settings.models.teacher
    let prompt = task.definition.prompt(in: teacher.chatTemplate, teacher.precision)
    let endpoint = try settings.endpoints[.teacher].map {
      try TaskEndpoint($0, retriesMax: stored.retriesMax)
    }
    let (generate, serve): (TaskModel.Generate, @Sendable () async throws -> Void)
    if let endpoint {
      (generate, serve) = (endpoint.generate(prompt, waits: true), { try await endpoint.watch() })
    } else {
      let compute = try Compute(threads: availableProcessors())
      let engine = try ChatEngine.load(teacher.path, prompt.template, prompt.precision, on: compute)
      (generate, serve) = (engine.generate(prompt), { await engine.run() })
    }
    let model = TaskModel(task.definition, calibrates: task.calibrates) { [self] image in
      let request = prompt.request(about: Digest(hashing: try image.bytes()), to: .unnamedModel)
      if let result = try stored.result(of: request) { return result }
      let result = try await generate(image)
      requests.withLock { $0 += 1 }
      try stored.keep(result, for: request)
      return result
    }
    let start = ContinuousClock.now
    let answers = try await race(
      { try await self.ask(model) },
      {
        try await serve()
        throw CancellationError()
      })
    if let endpoint { try stored.count(endpoint.usage, answers: requests.withLock { $0 }) }
    let findings = forecast(answers, seconds: (.now - start) / .seconds(1), usage: endpoint?.usage)
    let path = runFolder + "/preview.html"
    try write(Data(page(findings).utf8), toFile: path)
    if json {
      try printJSON(findings)
    } else {
      let table = distribution(answers)
      printFact(
        textTable(table.header, table.rows) + "\n\n" + sentences(findings).joined(separator: "\n"))
    }
    log(
      "preview: \(path). To start the run, rerun the command without --preview; it reuses these "
        + "answers"
    )
  }

  /// Images that the run asks the teacher about anyway.
  private var shown: [TaskSplit.Item] {
    let (validation, training) = (stored.split.validation, stored.split.training)
    return Array((validation + training.filter { $0.label == nil }).prefix(Self.images))
  }

  private func ask(_ model: TaskModel) async throws -> [Findings.Answer] {
    _ = try await model.prior()
    let progress = Progress("answering", unit: "images", total: shown.count)
    var answers = shown.map { Findings.Answer(image: $0.name, label: $0.label?.text) }
    try await withThrowingTaskGroup(of: (Int, Result<TaskAnswer, Unanswered>).self) { group in
      for (index, item) in shown.enumerated() {
        let image = InputImage(
          name: item.name, content: .bytes(try stored.content(of: item.digest)))
        group.addTask {
          do {
            return (index, .success(try await model.answer(image).answer))
          } catch let problem as Unanswered {
            return (index, .failure(problem))
          }
        }
      }
      var done = 0
      for try await (index, result) in group {
        switch result {
        case .success(let answer):
          answers[index].answer = answer.text
          answers[index].confidence = task.definition.zeroShotConfidence(of: answer)
          if answer.isTruncated { answers[index].problem = "it reached --max-new-tokens" }
        case .failure(let problem): answers[index].problem = "\(problem)"
        }
        done += 1
        progress.update(done)
      }
    }
    progress.finish(answers.count)
    return answers
  }

  private func forecast(_ answers: [Findings.Answer], seconds: Double, usage: TokenUsage?)
    -> Findings
  {
    let (split, made) = (stored.split, requests.withLock { $0 })
    var findings = Findings(answers: answers, teacherRequests: split.requests)
    findings.studentSeconds = try? studentSeconds(settings, split)
    guard made > 0 else { return findings }
    let scale = Double(split.requests) / Double(made)
    findings.teacherSeconds = seconds * scale
    guard let usage, usage.promptTokens > 0 else { return findings }
    findings.teacherTokens = Int(Double(usage.promptTokens + usage.replyTokens) * scale)
    findings.teacherCost = settings.endpoints[.teacher]?.price.map {
      scale * $0.cost(promptTokens: usage.promptTokens, replyTokens: usage.replyTokens)
    }
    return findings
  }

  /// How often each answer was given; for a schema, each value of each field.
  private func distribution(_ answers: [Findings.Answer]) -> Table {
    var counts = Dictionary(
      uniqueKeysWithValues: (task.definition.choices?.names ?? []).map { ($0, 0) })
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
    ].compactMap(\.self)
  }

  private func page(_ findings: Findings) -> String {
    let cards = zip(shown, findings.answers).map { item, row in
      imageCard(
        try? thumbnail(stored.content(of: item.digest), name: item.name), name: item.name,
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
