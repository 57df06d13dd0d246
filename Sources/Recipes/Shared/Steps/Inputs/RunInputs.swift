import ComdBackends
import ComdBlobStore
import ComdChat
import ComdClients
import ComdCoordinatorCore
package import ComdCoordinatorRuntime
import ComdData
package import ComdMessages
package import ComdOpenEndedRules
import ComdPlatform
package import ComdSettings
package import ComdSharedRules
package import ComdStore
import Foundation
package import Logging

/// What every recipe is given: the settings, the models and the benchmarks. A recipe reads its own
/// training data, and then calls `begin`.
package final class RunInputs: Sendable {
  /// An evaluation set with known answers.
  package struct Benchmark: Sendable {
    package var questions: EvaluationQuestions
    var expected: ComdData.EvaluationSet
  }

  package let preparation: Preparation
  package let models: OpenedModels
  /// The sets of `evaluate:`, followed by the multiple-choice ones again, scored by likelihood.
  package let benchmarks: [Benchmark]
  package let requests: RequestBuilder
  package let fetchEncoder: DistillationProgram.FetchEncoder
  /// Nil if no endpoint has to be checked.
  private let endpoints: ModelServices?
  private let isBegun = Mutex(false)

  package var settings: RunSettings { preparation.settings }
  package var store: RunStore { preparation.store }
  package var log: Logger { preparation.log }
  /// The validation set comes after the benchmarks among the run's evaluation sets.
  package var validationIndex: Int { benchmarks.count }
  /// The requests that the teacher gets for the benchmarks.
  package var benchmarkRequests: Int { benchmarks.reduce(0) { $0 + $1.questions.items.count } }
  /// Whether this process has called `begin`.
  var hasBegun: Bool { isBegun.withLock { $0 } }

  /// Opens the models, reads the benchmarks, and hashes the files that workers will fetch.
  init(
    _ preparation: Preparation, endpoints: ModelServices? = nil,
    fetchEncoder: @escaping DistillationProgram.FetchEncoder = { $0.folder ?? $0.model }
  ) throws {
    let settings = preparation.settings
    if try !preparation.store.hasFixedInputs() { preparation.fileDigests.forgetChangedFiles() }
    let models = try preparation.openModels()
    let sets = try zip(settings.evaluate, settings.evaluationTitles).map { evaluation, title in
      try preparation.readEvaluationSet(evaluation, titled: title, for: models.prompted)
    }
    try preparation.checkVision(models.prompted, asked: [], sets)
    let generated = sets.map { Benchmark(questions: $0.asked, expected: $0.scored) }
    let byLikelihood = sets.compactMap { set in
      set.likelihood.map { Benchmark(questions: $0, expected: set.scored) }
    }
    self.preparation = preparation
    self.models = models
    self.endpoints = endpoints
    self.fetchEncoder = fetchEncoder
    benchmarks = generated + byLikelihood
    requests = RequestBuilder(
      models: .init(teacher: models.teacher, judge: models.judge, augmentor: models.augmentor),
      roles: settings.roles, prompts: preparation.prompts, seeds: Seeds(run: settings.method.seed))
  }

  /// Makes the last checks before the teacher is paid. Only the first call does anything.
  ///
  /// - Parameter image: one of the run's images, which each endpoint is shown. Nil skips that.
  package func begin(_ run: RunContext, showing image: Digest?) async throws {
    if hasBegun { return }
    try preparation.fileDigests.save()
    try await selfTest(run)
    if let image { try await endpoints?.check(showing: image) }
    if let student = models.openedStudent, settings.engine?.train == nil {
      let trained = settings.models.student.chatTemplate
      let template = student.ownTemplate.afterFineTuning(
        in: trained, system: preparation.prompts.system(in: trained))
      try store.setFact(Fact.chatTemplate, template)
    }
    isBegun.withLock { $0 = true }
    // The report of a large run takes seconds, by which a resumed one should not be delayed.
    let hasReport = FileManager.default.fileExists(atPath: preparation.folder.report)
    if try !hasReport || !store.hasStarted() { try writeReport() }
  }

  /// Has a worker check that the PyTorch engine can train the student on its device.
  ///
  /// The run stays in its first phase, so all settings may still change if the test fails.
  private func selfTest(_ run: RunContext) async throws {
    guard settings.device.usesTorch, settings.classifier == nil, try !store.hasStarted() else {
      return
    }
    // With another seed in each run, `--results-from` brings no report about another machine.
    let seed = try await run.once("self-test seed") { UInt64.random(in: 0 ... .max) }
    let request = GenerationRequest(
      model: models.student, prompt: Prompt([.text("self-test")]),
      sampling: Sampling(temperature: 0, maxTokens: 1, seed: seed),
      precision: settings.models.student.precision, form: .selfTest)
    try await run.enter(.preparing, keepsJobs: false)
    try await run.ask(Requests(.selfTest, count: 1) { _ in request }, as: Stage("Self-test"))
    guard let report = try store.results(of: .selfTest)[0]?.text else { return }
    let lines = report.prefix(4_000).split(separator: "\n").prefix(20)
    log.notice("the student has passed the self-test of the PyTorch engine:")
    for line in lines { log.notice("  \(line)") }
  }

  /// Checks the files of a resumed run, once in each process.
  ///
  /// - Parameter readAgain: hashes the training images, because the list of their digests was lost.
  package func checkResumedFiles(readAgain: () throws -> Void) throws {
    if hasBegun { return }
    if preparation.fileDigests.isWhole { try preparation.checkImages() } else { try readAgain() }
  }
}

/// The digests of a run's models, and those of them that this process has opened.
package struct OpenedModels: Sendable {
  package var teacher: Digest
  /// The student before any training. For a classifier, it only identifies the settings.
  package var student: Digest
  /// Nil if the teacher has that role.
  var judge: Digest?
  var augmentor: Digest?
  package var prompted: PromptedModels
  /// Nil for a classifier, and if only external engines and trainers load the student.
  var openedStudent: CheckedModel?
}

extension Preparation {
  fileprivate func openModels() throws -> OpenedModels {
    var prompted: PromptedModels = []
    var openedStudent: CheckedModel?
    var digests: [ModelRole: Digest] = [:]
    for role in ModelRole.allCases {
      if let endpoint = settings.endpoints[role] {
        digests[role] = endpoint.digest
      } else if role == .student, let classifier = settings.classifier {
        // There is no model yet; the encoders are pinned when they are first used.
        digests[role] = Digest(hashing: classifier.description.utf8)
      } else if let named = settings.model(of: role) {
        let (checked, digest) = try model(named, role)
        if let checked { prompted.append((checked, named.chatTemplate)) }
        if role == .student { openedStudent = checked }
        digests[role] = digest
      }
    }
    guard let teacher = digests[.teacher], let student = digests[.student] else {
      preconditionFailure("every run has a teacher and a student")
    }
    log.info("teacher \(teacher), student \(student)")
    return OpenedModels(
      teacher: teacher, student: student, judge: digests[.judge], augmentor: digests[.augmentor],
      prompted: prompted, openedStudent: openedStudent)
  }
}
