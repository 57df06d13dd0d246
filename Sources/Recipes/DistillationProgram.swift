import ComdBlobStore
import ComdCoordinatorCore
package import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdLocks
package import ComdSettings
import ComdStore
package import Logging

/// What the coordinator of a run executes: it reads the inputs, runs the recipe, and saves the
/// report and the students.
package final class DistillationProgram: RunProgram {
  /// Downloads a classifier's encoder, if necessary, and returns its folder.
  package typealias FetchEncoder = @Sendable (ClassifierSettings.Encoder) throws -> String

  private let preparation: Preparation
  private let fetchEncoder: FetchEncoder
  /// Nil until they have been read. They are kept when the recipe runs again after a retraction.
  private let inputs = Mutex<RunInputs?>(nil)
  private let wasFinished: Bool

  private var store: RunStore { preparation.store }
  private var log: Logger { preparation.log }

  /// Pins the run's inputs, and imports the results of an earlier run.
  ///
  /// - Parameters:
  ///   - configText: the text of `cluster.yaml`, whose digest is in the report.
  ///   - earlier: the folder of another run, whose results are reused for identical requests.
  /// - Throws: `PreparationError.otherInputs` if the run was started with other inputs.
  package convenience init(
    _ settings: RunSettings, in run: OpenedRun, configText: String = "",
    resultsFrom earlier: String? = nil, log: Logger,
    fetchEncoder: @escaping FetchEncoder = { $0.folder ?? $0.model }
  ) throws {
    let preparation = try Preparation(settings, recipe: settings.recipe, in: run, log: log)
    try run.store.setFact(Fact.config, Digest(hashing: configText.utf8).hex)
    if let earlier { try preparation.inherit(from: earlier, loggingTo: log) }
    try self.init(preparation, fetchEncoder: fetchEncoder)
  }

  init(_ preparation: Preparation, fetchEncoder: @escaping FetchEncoder = { $0.folder ?? $0.model })
    throws
  {
    self.preparation = preparation
    self.fetchEncoder = fetchEncoder
    wasFinished = try preparation.store.phase() == .finished
  }

  package func run(in context: RunContext, endpoints: ModelServices?) async throws {
    let inputs = try await readInputs(endpoints: endpoints)
    let completion: Completion
    do {
      completion = try await preparation.recipe.run(context, inputs)
    } catch let failure as RunFailure {
      try explain(failure, inputs)
    }
    try await context.enter(.finished)
    log.log(level: completion.isEarly ? .notice : .info, "training has ended: \(completion)")
    logChangedFiles(at: .warning)
    let report = try inputs.writeReport()
    let files = try preparation.recipe.finish(report, inputs, isRerun: wasFinished)
    try StudentFolders(inputs, keepsEdits: wasFinished).save(adding: files)
  }

  package func writeReport() throws {
    guard let inputs = inputs.withLock({ $0 }), inputs.hasBegun else { return }
    try inputs.writeReport()
  }

  private func readInputs(endpoints: ModelServices?) async throws -> RunInputs {
    if let known = inputs.withLock({ $0 }) { return known }
    // If the teacher is not asked anything, its endpoint need not be up.
    let asksTeacher = !wasFinished && preparation.settings.teacherRequestLimit != 0
    let endpoints = asksTeacher ? endpoints : nil
    try await endpoints?.check(preparation.settings, log)
    let read = try RunInputs(preparation, endpoints: endpoints, fetchEncoder: fetchEncoder)
    inputs.withLock { $0 = read }
    return read
  }

  /// A failure identifies models and images only by their digests, so this adds their names.
  private func explain(_ failure: RunFailure, _ inputs: RunInputs) throws -> Never {
    try inputs.writeReport()
    let settings = preparation.settings
    log.error(
      """
      the models of this run: \
      teacher \(settings.name(of: .teacher)) \(inputs.models.teacher), \
      student \(settings.name(of: .student)) \(inputs.models.student)
      """)
    logChangedFiles(at: .error)
    throw Aborted(description: preparation.fileDigests.withNames("\(failure)"))
  }

  /// Logs the files that changed during the run. Workers without a copy could not fetch them, so
  /// the jobs that needed them failed.
  private func logChangedFiles(at level: Logger.Level) {
    let changed = preparation.fileDigests.changedFiles()
    if changed.isEmpty { return }
    let names = changed.prefix(10).joined(separator: ", ")
    log.log(level: level, "these files have changed since the run started: \(names)")
  }
}
