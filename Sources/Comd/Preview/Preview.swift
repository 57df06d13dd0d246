import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEnded
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import ComdWorkerRuntime
import Foundation

/// The teacher's answers to the sample of a dry run, and how they are shown.
struct SampleAnswers: Sendable {
  var rows: [PreviewFindings.Answer]
  var timing: TeacherTiming
  /// What the run's ledger has counted of the teacher; nil if it reports no tokens.
  var tokens: TokensPerRequest?
  /// The length of the first conversation that the teacher has written.
  var conversationTokens: Int?
  var secondOpinion: SecondOpinion?
  /// The answers for the terminal, and remarks about them.
  var text: String
  var remarks: [String] = []
  /// The heading of `preview.html`, and the HTML below its summary.
  var heading: String
  var html: String
}

extension Run {
  /// Checks the run's inputs, and estimates its requests, cost, memory and time.
  ///
  /// - Parameter asksTeacher: whether the teacher also answers a few of the run's requests, which
  ///   `preview.html` then shows. The answers go into the run's ledger, so the run does not ask for
  ///   them again.
  /// - Returns: the findings, even if the inputs have problems: see `requireNoProblem`.
  package func preview(asksTeacher: Bool = true) async throws -> PreviewFindings {
    let dryRun = try DryRun(
      settings, recipe: recipe, runFolder: folder, resultsFrom: resultsFrom,
      log: reporter.serviceLog("preview"))
    defer { dryRun.close() }
    let outcome = try await showingSteps(of: dryRun) { try dryRun.read() }
    var findings = PreviewFindings(outcome)
    guard let plan = outcome.plan else { return findings }
    // A classifier takes little memory, and the estimate is that of the native engine.
    if settings.classifier == nil, !settings.device.usesTorch {
      let rows = outcome.report.sampleTokens?.most ?? 0
      findings.memoryBytes = try? WorkerMemory(
        settings, rows: rows, workers: PreviewFindings.workerCounts)
    }

    var answers: SampleAnswers?
    if asksTeacher, let obstacle = obstacleToAsking {
      reporter.warning("the preview shows no answers, because \(obstacle)")
    } else if asksTeacher {
      answers = try await ask(about: dryRun.sample(of: plan))
    }
    findings.estimate(plan, settings, from: answers, cores: availableProcessors())
    if let answers { try writePage(answers, summary: findings.summary) }
    return findings
  }

  private var obstacleToAsking: String? {
    if humanTeacher != nil { return "the teacher is a person" }
    if settings.method.maxTeacherRequests == 0 { return "the request limit is 0" }
    guard settings.engine?.serve != nil, settings.endpoints[.teacher] == nil else { return nil }
    return "it cannot start an external engine; set the teacher's `endpoint`"
  }

  private func ask(about sample: any PreviewSample) async throws -> SampleAnswers? {
    switch sample {
    case let images as ImageSample: try await ImageAnswers(images, settings, reporter).ask()
    case let instructions as InstructionSample: try await answers(to: instructions)
    default: nil
    }
  }

  private func writePage(_ answers: SampleAnswers, summary: [String]) throws {
    let page = htmlPage(
      title: "\(settings.run): preview",
      """
      <h1>\(escaped(answers.heading))</h1>
      <p class="summary">\(escaped(summary.joined(separator: " ")))</p>
      \(answers.html)
      """)
    let path = folder + "/preview.html"
    try write(Data(page.utf8), toFile: path)
    reporter.info("preview: \(path). To start the run, rerun the command without --preview")
  }

  /// Reading a large dataset takes minutes.
  private func showingSteps<Value: Sendable>(of dryRun: DryRun, _ body: () throws -> Value)
    async throws -> Value
  {
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask {
        while !Task.isCancelled {
          if let step = dryRun.step { reporter.show(step) }
          try await Task.sleep(for: .milliseconds(200))
        }
      }
      defer { group.cancelAll() }
      return try body()
    }
  }
}

extension DryRun.Outcome {
  /// - Throws: the problem of the inputs, or a list if they have several.
  func requireNoProblem() throws {
    guard let first = problems.first else { return }
    if problems.count == 1 { throw first }
    throw ComdError.failed(
      "a run cannot start with these inputs:\n" + report.problems.joined(separator: "\n"))
  }
}
