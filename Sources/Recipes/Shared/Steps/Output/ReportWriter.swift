import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
public import ComdStore
import Foundation

/// The content of `manifest.json`: a run's provenance.
package struct RunManifest: Codable, Sendable {
  package var run: String
  package var version: String
  /// `RunSettings.redacted`, because a run's folder may be shared.
  package var settings: String?
  /// Digests of the models' folders.
  package var teacher: String
  package var student: String
  /// The first worker's kernel set; nil until a worker has joined.
  package var kernelSet: String?
}

extension RunInputs {
  /// Writes `report.json` and `manifest.json` from the store's current state, and replaces each
  /// atomically. During a run, the report is partial.
  @discardableResult
  package func writeReport() throws -> RunReport {
    let folder = preparation.folder
    let kernelSet = try store.kernelSet()
    let manifest = RunManifest(
      run: settings.run, version: comdVersion, settings: settings.redacted,
      teacher: models.teacher.hex, student: models.student.hex, kernelSet: kernelSet)
    try RunReport.encoder().write(manifest, toFile: folder.manifest)

    var report = try store.report(
      run: settings.run, sets: benchmarks.map(\.questions.name) + [RunReport.validationSet],
      student: store.savedStudent(validation: validationIndex).map { (folder.student, $0) })
    report.version = comdVersion
    report.kernelSet = kernelSet
    if settings.device.usesTorch {
      report.torch = RunReport.Torch(device: settings.device.description)
    }
    report.configSha256 = try store.fact(Fact.config)
    report.pretraining?.pairs = try store.pretrainingSamples()
    try addTrainingData(to: &report)
    try addEffectiveSizes(to: &report)
    report.skipped = try (SkippedRecords.all(in: folder) + quarantined()).map { all in
      var first = all
      first.records = Array(all.records.prefix(20))
      return first
    }
    report.tokens = try Budget(settings.services, store: store).servers()?.map { counted in
      var named = counted
      named.model = ModelRole(rawValue: counted.role).map(settings.name(of:))
      return named
    }.sorted { $0.role < $1.role }
    try preparation.recipe.complete(&report, self)
    try RunReport.encoder().write(report, toFile: folder.report)
    return report
  }

  /// Lets the intervals of the evaluations allow for related questions. The report has no credit
  /// for each question, so it assumes the worst: that those of a group are all right or all wrong.
  private func addEffectiveSizes(to report: inout RunReport) throws {
    var groupsBySet = [RunReport.validationSet: try store.validationGroups()]
    for benchmark in benchmarks {
      let originals = benchmark.expected.items.filter { $0.rotationOf == nil }
      groupsBySet[benchmark.questions.name] = groups(ofImages: originals.map(\.images))
    }
    let sizes = groupsBySet.mapValues { groups in
      effectiveSize(of: groups.map { Estimate.Observation(0, group: $0) })
    }
    func withSize(_ evaluation: RunReport.Evaluation) -> RunReport.Evaluation {
      guard let size = sizes[evaluation.set], size > 0, size < Double(evaluation.items ?? 0) else {
        return evaluation
      }
      var sized = evaluation
      sized.effectiveItems = size
      return sized
    }
    report.firstEvaluations = report.firstEvaluations?.map(withSize)
    for (place, iteration) in report.iterations.enumerated() {
      report.iterations[place].evaluations = iteration.evaluations?.map(withSize)
    }
  }

  private func addTrainingData(to report: inout RunReport) throws {
    var trainedOn = 0
    for (place, iteration) in report.iterations.enumerated() {
      trainedOn += iteration.fineTuning?.instructions ?? 0
      if settings.method.trainsOnAllInstructions {
        report.iterations[place].fineTuning?.instructions = trainedOn
      }
      let answered = try store.fact(Fact.answered(iteration: iteration.index))
      // A run's folder is untrusted.
      if let count = answered.flatMap({ Int($0) }), count >= 0, count <= trainedOn {
        report.iterations[place].fineTuning?.instructions = count
      }
      let truncated = try store.fact(Fact.answersTruncated(iteration: iteration.index))
      if let count = truncated.flatMap({ Int($0) }), count > 0 {
        report.iterations[place].fineTuning?.answersTruncated = count
      }
    }
  }

  /// The quarantined jobs, by phase.
  private func quarantined() throws -> [SkippedRecords] {
    var phases: [SkippedRecords] = []
    for event in try store.events(ofKind: HistoryEvent.quarantine) {
      let place = phases.firstIndex { $0.phase == event.subject } ?? phases.count
      if place == phases.count { phases.append(SkippedRecords(phase: event.subject)) }
      phases[place].add(file: event.subject, topic: "given up by the workers", reason: event.words)
    }
    return phases
  }
}

extension RunStore {
  /// The number of samples that the student was pretrained on.
  public func pretrainingSamples() throws -> Int { try fact(Fact.pairs).flatMap { Int($0) } ?? 0 }
}
