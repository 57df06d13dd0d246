import ComdCoordinatorRuntime
import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdEvaluation
import Foundation
import ComdSettings
public import ComdStore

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
  func writeReport() throws -> RunReport {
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
    report.configSha256 = try store.fact(Fact.config)
    report.pretraining?.pairs = try store.pretrainingSamples()
    try addTrainingData(to: &report)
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
    try preparation.recipe.complete(&report, self)
    try RunReport.encoder().write(report, toFile: folder.report)
    return report
  }

  private func addTrainingData(to report: inout RunReport) throws {
    var trainedOn = 0
    for (place, iteration) in report.iterations.enumerated() {
      trainedOn += iteration.fineTuning?.instructions ?? 0
      if settings.trainingScope == .all {
        report.iterations[place].fineTuning?.instructions = trainedOn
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
