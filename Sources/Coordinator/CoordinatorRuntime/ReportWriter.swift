import Datasets
import Distillation
import Domain
import Evaluation
import Foundation
import Settings
public import Store

/// The version shown by `comd --version` and recorded in reports and manifests.
public let comdVersion = "2.0.0"

/// The content of `manifest.json`: a run's provenance.
package struct RunManifest: Codable, Sendable {
  package var run: String
  package var version: String
  /// `ClusterSettings.redacted`, because a run's folder may be shared.
  package var settings: String?
  /// Digests of the models' folders.
  package var teacher: String
  package var student: String
  /// The first worker's kernel set; nil until a worker has joined.
  package var kernelSet: String?
}

/// Writes `report.json` and `manifest.json` into a run's folder, replacing each atomically.
struct ReportWriter {
  let folder: RunFolder
  let settings: ClusterSettings
  let io: any RecipeIO
  let input: RunInput
  let store: RunStore

  /// Writes the report from the store's current state; during a run, it is partial.
  @discardableResult
  func write() throws -> RunReport {
    let kernelSet = try store.kernelSet()
    let manifest = RunManifest(
      run: settings.run, version: comdVersion, settings: settings.redacted,
      teacher: input.teacher.hex, student: input.student.hex, kernelSet: kernelSet)
    try RunReport.encoder().write(manifest, toFile: folder.manifest)
    var report = try store.report(
      run: settings.run, sets: input.evaluationSets.map(\.name),
      student: store.savedStudent(validation: input.validation).map { (folder.student, $0) })
    (report.version, report.kernelSet) = (comdVersion, kernelSet)
    report.configSha256 = try store.fact(Fact.config)
    report.firstInstructions = try store.value(Fact.firstInstructions)
    report.pretraining?.pairs = try store.pretrainingSamples()
    report.firstEvaluations = try withReferenceScores(report.firstEvaluations, iteration: 0)
    let judge = try judgeOutcome()
    report.judgeTrial = judge.map { .init(scores: $0.used.rawValue, summary: $0.description) }
    var trainedOn = 0
    report.iterations = try report.iterations.map { counted in
      var iteration = counted
      iteration.evaluations = try withReferenceScores(counted.evaluations, iteration: counted.index)
      trainedOn += counted.fineTuning?.instructions ?? 0
      if settings.trainOn == .all { iteration.fineTuning?.instructions = trainedOn }
      iteration.fineTuning?.answersTruncated =
        try store.fact(Fact.answersTruncated(iteration: counted.index)).flatMap { Int($0) }
      // Without a judge there is nothing to check.
      if judge?.used ?? settings.scores == .agreement { return iteration }
      let check = try KnownAnswers(store: store).check(
        iteration: counted.index, assessed: counted.assessment?.judged ?? 0)
      iteration.assessment?.judgeTried = check?.pairs
      iteration.assessment?.judgeRight = check?.pairs == 0 ? nil : check?.agreement
      return iteration
    }
    report.skipped = try (SkippedRecords.all(in: folder) + quarantined()).map { all in
      var first = all
      first.records = Array(all.records.prefix(20))
      return first
    }
    report.tokens = try Budget(settings, store: store).servers()?.map { counted in
      var named = counted
      named.model = ModelRole(rawValue: counted.role).map(settings.name(of:))
      return named
    }.sorted { $0.role < $1.role }
    try io.complete(&report, of: input, from: store)
    try RunReport.encoder().write(report, toFile: folder.report)
    return report
  }

  /// Adds a score against the instruction file's references for each of `evaluations` that is on
  /// the validation set, which itself measures agreement with the teacher. This needs no request.
  ///
  /// A short reference is graded as correct or incorrect, a long one by its ROUGE-L with the
  /// answer. Questions without a reference do not count.
  private func withReferenceScores(
    _ evaluations: [RunReport.Evaluation]?, iteration: Int
  ) throws -> [RunReport.Evaluation]? {
    guard var all = evaluations, let set = input.validation else { return evaluations }
    let questions = input.evaluationSets[set].items
    guard questions.contains(where: { $0.reference != nil }) else { return all }
    let expected = questions.map { question in
      question.reference.map { expectedAnswer($0, to: question.text) ?? .like($0) }
    }
    for agreement in all where agreement.set == RunReport.validationSet {
      guard let subject = EvaluationSubject(rawValue: agreement.subject) else { continue }
      let answers = try store.results(of: subject, set: set, iteration: iteration).mapValues(\.text)
      let credits = expected.enumerated().compactMap { item, expected in
        expected.map {
          if case .credit(let credit) = grade(answers[item] ?? "", for: $0) { credit } else { 0.0 }
        }
      }
      var score = agreement
      (score.set, score.items) = ("validation-references", credits.count)
      score.accuracy = credits.reduce(0, +) / Double(max(1, credits.count))
      all.append(score)
    }
    return all
  }

  /// Nil if the judge was not tested, or is still being tested.
  private func judgeOutcome() throws -> JudgeTrial.Outcome? {
    if try store.phase() == .checkingJudge { return nil }
    var trial = JudgeTrial(settings.scores)
    for (job, result) in try store.judgeTrial() {
      trial.receive(result?.text, scores: result?.scores, to: job)
    }
    return trial.outcome
  }

  /// The quarantined jobs, by phase.
  private func quarantined() throws -> [SkippedRecords] {
    var phases: [SkippedRecords] = []
    for event in try store.events() where event.kind == SkippedRecords.event {
      let place = phases.firstIndex { $0.phase == event.subject } ?? phases.count
      if place == phases.count { phases.append(SkippedRecords(phase: event.subject)) }
      phases[place].add(file: event.subject, topic: "given up by the workers", reason: event.words)
    }
    return phases
  }
}

extension RunStore {
  /// The student that a run saves: the best iteration's, or else the last.
  ///
  /// - Parameter validation: the evaluation set that selects the best iteration.
  func savedStudent(validation: Int?) throws -> TrainingExport? {
    let scores = try evaluations().filter { $0.iteration > 0 }
    let best = validation.flatMap { scores.bestIteration(on: $0) } ?? .max
    return try trainings().compactMap(\.export).last { $0.training.iteration <= best }
  }

  /// The number of samples that the student was pretrained on.
  public func pretrainingSamples() throws -> Int { try fact(Fact.pairs).flatMap { Int($0) } ?? 0 }
}
