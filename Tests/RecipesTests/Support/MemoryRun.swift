import ClusterFixtures
import Comd
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdTaskRules
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdSharedSteps
@testable import ComdStore

/// A run of the real `DistillationProgram` on a `MemoryCluster`, in a temporary folder.
///
///     let run = try MemoryRun(TinyInputs(instructions: 4))
///     let outcome = try await run.finish()
final class MemoryRun {
  /// A run that needs more starts than this is taken to repeat a write without end.
  private static let startsMax = 400

  /// Its files exist as long as it does.
  let inputs: TinyInputs
  var settings: RunSettings
  var workers: Workers
  /// Takes the place of the recipe that the settings choose.
  var recipe: (any Recipe)?
  /// If this is set, the recipe labels this folder.
  var labeling: (folder: ScriptedFolder, agreement: Double)?
  /// The folder of `--results-from`.
  var earlier: String?
  let said = SaidLines()
  private(set) var starts = 0
  private let history = History()
  private let temporary: TemporaryFolder

  var folder: String { temporary.path("run") }
  var events: History.Events { history.events }

  init(_ inputs: TinyInputs, _ workers: Workers = Workers()) throws {
    self.inputs = inputs
    self.workers = workers
    settings = inputs.settings
    temporary = try TemporaryFolder()
  }

  /// Starts the run, again and again if it is killed, until it has finished.
  ///
  /// - Parameters:
  ///   - writes: each start is killed after this many writes to the store.
  ///   - prepare: called before each start but the first.
  @discardableResult
  func finish(killedAfter writes: Int = .max, prepare: (RunStore) throws -> Void = { _ in })
    async throws -> Outcome
  {
    while try await !start(killedAfter: writes) {
      try #require(starts < Self.startsMax, "a write is repeated after \(events.phases.suffix(1))")
      try prepare(store())
    }
    var outcome = try Outcome(of: store(), said: said.lines)
    outcome.labels = labeling?.folder.output
    return outcome
  }

  /// Kills the run after each write, until the store meets a condition.
  func advance(until isReached: (RunStore) throws -> Bool) async throws {
    repeat {
      let hasFinished = try await start(killedAfter: 1)
      try #require(!hasFinished && starts < Self.startsMax, "the condition was never met")
    } while try !isReached(store())
  }

  func store() throws -> RunStore { try RunStore(reading: folder) }

  /// The jobs of a role that workers have computed.
  func computed(by role: ModelRole) -> [Job] {
    events.computed.map(\.job).filter { $0.role == role }
  }

  func jobs(of array: JobArray) -> [Job] { events.jobs.filter { $0.label.array == array } }

  /// The number of jobs of a role, including those whose results were in the ledger.
  func count(of role: ModelRole) -> Int { events.jobs.count { $0.role == role } }

  private struct Killed: Error {}

  /// Does what one coordinator process does.
  ///
  /// - Returns: false if it was killed.
  private func start(killedAfter limit: Int) async throws -> Bool {
    starts += 1
    let opened = try OpenedRun(folder: folder, format: .run)
    let store = opened.store
    defer { store.close() }
    // The process is killed here, but not the machine.
    try store.write { try $0.execute("PRAGMA synchronous = OFF") }
    let writes = Mutex(0)
    store.observeWrites {
      let count = writes.withLock { count in
        count += 1
        return count
      }
      if count >= limit { throw Killed() }
    }
    do {
      try await execute(opened)
    } catch {
      if writes.withLock({ $0 < limit }) { throw error }
      #expect(writes.withLock { $0 } == limit, "a killed run has written to its store")
      return false
    }
    #expect(writes.withLock { $0 } < limit, "a killed run has gone on")
    return true
  }

  /// Runs the program from the top after each exclusion, as `ClusterLoop.run` does.
  private func execute(_ opened: OpenedRun) async throws {
    let store = opened.store
    let log = Logger(label: "test") { [said] _ in said.handler }
    var recipe = recipe ?? settings.recipe
    if let labeling { recipe = labeling.folder.recipe(settings, agreement: labeling.agreement) }
    let preparation = try Preparation(settings, recipe: recipe, in: opened, log: log)
    if let earlier, try !store.hasStarted() {
      try preparation.importResults(from: earlier, loggingTo: log)
    }
    let program = try DistillationProgram(preparation)
    while true {
      let tainting = try store.taintingWorkers()
      guard tainting.isEmpty else { throw RunFailure.tainted(by: tainting) }
      let context = RunContext(store: store, cluster: try MemoryCluster(store, workers, history))
      do {
        return try await program.run(in: context, endpoints: nil)
      } catch is MemoryCluster.Replaced {
        continue
      }
    }
  }
}

/// Everything that a finished run has decided, without times and costs.
struct Outcome: Equatable {
  /// The description of its `Completion`.
  var completion: String?
  var students: [IterationStudent]
  /// The next three are by iteration, from 1.
  var tuningPools: [[Instruction]]
  var assessments: [[InstructionID: Assessment]]
  var iterations: [RunReport.Iteration]
  var trainingImages: [TrainingImage]
  var scores: [EvaluationScore]
  var judgeTrial: RunReport.JudgeTrial?
  var firstInstructions: RunReport.FirstInstructions?
  var verdict: Verdict?
  var instructionVerdict: InstructionVerdict?
  var savedIteration: Int?
  /// Nil unless the run has labeled a folder.
  var labels: ScriptedFolder.Output?

  fileprivate init(of store: RunStore, said: [String]) throws {
    let file = RunFolder(path: store.folder).report
    let report = try #require(RunReport.decoder().decode(RunReport.self, fromFile: file))
    #expect(report.finished == true && report.jobs?.lost == 0)
    completion = said.last { $0.hasPrefix(Self.lead) }.map { String($0.trimmingPrefix(Self.lead)) }
    students = try store.students()
    iterations = report.iterations
    tuningPools = try iterations.map { try store.instructions(iteration: $0.index) }
    assessments = try iterations.map { try store.assessments(iteration: $0.index) }
    trainingImages = try store.trainingImages()
    scores = try store.evaluations()
    judgeTrial = report.judgeTrial
    firstInstructions = report.firstInstructions
    verdict = report.verdict
    // This command names the run's folder.
    verdict?.classifier?.rerun = ""
    instructionVerdict = report.instructionVerdict
    savedIteration = report.student?.iteration
  }

  private static let lead = "training has ended: "

  var cachePool: [Instruction] { tuningPools.flatMap(\.self) }

  func ends(with expected: Completion) -> Bool { completion == expected.description }

  /// The names of the properties that differ, which is easier to read than both outcomes.
  func differences(from other: Outcome) -> [String] {
    if self == other { return [] }
    let properties = zip(Mirror(reflecting: self).children, Mirror(reflecting: other).children)
    var names = properties.filter { $0.label != "assessments" && "\($0.value)" != "\($1.value)" }
      .compactMap(\.0.label)
    if assessments != other.assessments { names.append("assessments") }
    return names.isEmpty ? ["something"] : names
  }
}
