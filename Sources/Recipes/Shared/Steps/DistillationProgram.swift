import ComdBlobStore
package import ComdCoordinatorCore
package import ComdCoordinatorRuntime
import ComdMessages
import ComdPlatform
package import ComdSettings
import ComdSharedRules
import ComdStore
import Foundation
package import Logging

/// What the coordinator of a run executes: it reads the inputs, runs the recipe, and saves the
/// report and the students.
package final class DistillationProgram: RunProgram {
  /// Downloads a classifier's encoder, if necessary, and returns its folder.
  package typealias FetchEncoder = @Sendable (ClassifierSettings.Encoder) throws -> String

  /// The fact with the last iteration of a run that a limit has ended.
  private static let lastIteration = "last iteration within the limit"

  private let preparation: Preparation
  private let fetchEncoder: FetchEncoder
  /// Nil until they have been read. They are kept if this process runs the recipe again.
  private let inputs = Mutex<RunInputs?>(nil)
  private let wasFinished: Bool

  private var store: RunStore { preparation.store }
  private var log: Logger { preparation.log }

  package var isIncremental: Bool { preparation.recipe.isIncremental }

  /// Pins the run's inputs, and imports the results of an earlier run.
  ///
  /// - Parameters:
  ///   - configText: the text of `cluster.yaml`, whose digest is in the report.
  ///   - earlier: the folder of another run, whose results are reused for identical requests.
  /// - Throws: `PreparationError.otherInputs` if the run was started with other inputs.
  package convenience init(
    _ settings: RunSettings, recipe: any Recipe, in run: OpenedRun,
    configText: String = "", resultsFrom earlier: String? = nil, log: Logger,
    fetchEncoder: @escaping FetchEncoder = { $0.folder ?? $0.model }
  ) throws {
    let earlierLimits = try? SpendingLimits(of: run.store)
    let preparation = try Preparation(settings, recipe: recipe, in: run, log: log)
    try run.store.setFact(Fact.config, Digest(hashing: configText.utf8).hex)
    if let earlier { try preparation.importResults(from: earlier, loggingTo: log) }
    try self.init(preparation, fetchEncoder: fetchEncoder)
    if let earlierLimits { try logChange(from: earlierLimits) }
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
    if try keepsEarlierReport() {
      log.notice("an earlier version of comd has finished this run, so its verdict stays as it is")
      try await context.enter(.finished)
      return try StudentFolders(inputs, keepsEdits: true).save(adding: [:])
    }
    let completion: Completion
    do {
      completion = try await runRecipe(context, inputs)
    } catch let failure as RunFailure {
      try explain(failure, inputs)
    }
    try await context.enter(.finished)
    log.log(level: completion.isEarly ? .notice : .info, "training has ended: \(completion)")
    logChangedFiles(at: .warning)
    try logReachedLimit()
    let report = try inputs.writeReport()
    let files = try preparation.recipe.finish(report, inputs, isRerun: wasFinished)
    try StudentFolders(inputs, keepsEdits: wasFinished).save(adding: files)
  }

  package func writeReport() throws {
    guard let inputs = inputs.withLock({ $0 }), inputs.hasBegun else { return }
    try inputs.writeReport()
  }

  /// The present recipe's verdict would lack what the earlier one has not measured.
  private func keepsEarlierReport() throws -> Bool {
    struct Outcome: Decodable { var finished: Bool }
    let outcome = JSONDecoder().decode(Outcome.self, fromFile: preparation.folder.report)
    return try store.hasOutlivedRecipe() && outcome?.finished == true
  }

  /// Runs the recipe until it ends, or needs a request that a limit does not allow. The run then
  /// finishes with the students that it has.
  ///
  /// - Throws: `Budget.End.limit` if it has none. With a higher limit, it can resume.
  private func runRecipe(_ context: RunContext, _ inputs: RunInputs) async throws -> Completion {
    if try store.hasOutlivedRecipe() { return .allIterations }
    // The recipe has not finished its last phase, which it would enter again.
    if let iteration: Int = try store.value(Self.lastIteration) {
      return .exhausted(afterIteration: iteration)
    }
    do {
      return try await preparation.recipe.run(context, inputs)
    } catch Budget.End.limit(let limit) {
      let last = try store.lastIteration(within: limit)
      let iteration = try await context.once(Self.lastIteration) { last }
      return .exhausted(afterIteration: iteration)
    }
  }

  private func readInputs(endpoints: ModelServices?) async throws -> RunInputs {
    if let known = inputs.withLock({ $0 }) { return known }
    // If the teacher is not asked anything, its endpoint need not be up.
    let asksTeacher = !wasFinished && preparation.settings.method.maxTeacherRequests != 0
    let endpoints = asksTeacher ? endpoints : nil
    try await endpoints?.check(preparation.settings.services, log)
    if !wasFinished,
      try TrainedImages.isMissing(ofModelAt: preparation.settings.models.student.path)
    {
      log.warning(
        """
        the list of the student's earlier training images is not on this machine, so the run may \
        validate on them. If that can happen, pass the student within its run's folder
        """)
    }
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

  /// Says what a new limit means for a run that has made its plan. An incremental recipe needs
  /// no such remark, because it follows the new limit wherever it is.
  private func logChange(from earlier: SpendingLimits) throws {
    let settings = preparation.settings
    guard try store.hasFixedInputs(), !isIncremental else { return }
    let hasNewLimit = settings.method.maxTeacherRequests != earlier.maxRequests
    if wasFinished, hasNewLimit || settings.budget != earlier.budget {
      log.warning("this run has finished, so the new limit does not change it. \(nextRunAdvice)")
    } else if hasNewLimit {
      log.notice(
        """
        the request limit has changed, but the run keeps its plan: a higher limit leaves more \
        requests for retries, and at a lower one the run finishes with the answers that it has, if \
        they are enough to train on
        """)
    }
  }

  private func logReachedLimit() throws {
    if wasFinished || isIncremental { return }
    guard let limit = try store.fact(Fact.reachedLimit) else { return }
    log.warning(
      "the run has reached \(limit), and finishes with the answers that it has. \(nextRunAdvice)")
  }

  private var nextRunAdvice: String {
    """
    To train a student on more answers, rerun the command with a higher limit, another --dir and \
    `--results-from \(shellWord(store.folder))`, which reuses these answers
    """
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

extension RunStore {
  /// Notes that a limit has ended the training, and returns the iteration of the last student.
  ///
  /// - Throws: `Budget.End.limit` if there is none.
  package func lastIteration(within limit: ReachedLimit) throws -> Int {
    guard let trained = try students().last, trained.iteration > 0 else {
      throw Budget.End.limit(limit)
    }
    try setFact(Fact.reachedLimit, limit.name)
    return trained.iteration
  }
}
