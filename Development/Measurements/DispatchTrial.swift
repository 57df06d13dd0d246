import ComdBlobStore
import ComdChat
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdWire
import Foundation
public import Logging

/// Measures how fast jobs without computation are created, assigned, reported and made durable.
/// Sockets, state machine and store are real; any process with an access file can be a worker.
public struct DispatchTrial: Sendable {
  private let jobs: Int
  private let workers: [String]
  private let folder: String
  private let statusesPerSecond: Int
  private let log: Logger

  /// - Parameters:
  ///   - workers: their names; timing begins when all have joined.
  ///   - folder: a new folder for the keys and, in `run`, the store.
  ///   - statusesPerSecond: how often the status is polled meanwhile, as by the dashboard.
  public init(
    jobs: Int, workers: [String], folder: String,
    statusesPerSecond: Int = 0, log: Logger
  ) {
    self.statusesPerSecond = statusesPerSecond
    self.jobs = jobs
    self.workers = workers
    self.folder = folder
    self.log = log
  }

  /// - Parameter onListening: called when workers may connect, with their access files.
  /// - Returns: the time from the creation of the first job to the commit of the last result.
  public func run(
    onListening: @Sendable (_ accessFiles: [String]) throws -> Void
  ) async throws -> Duration {
    let store = try RunStore(folder: folder + "/run")
    defer { store.close() }
    let keys = try keyRing(control: "tcp://127.0.0.1:0")
    let control = try MessageServer(
      endpoint: "tcp://127.0.0.1:*",
      security: .curve(keys.keys, AllowList(keys.allowList(without: []))))
    let ring = try keyRing(control: control.endpoint)
    let loop = try ClusterLoop.trial(store, control, log)
    do {
      try onListening(workers.map { ring.accessPath(worker: $0) })
      let taken = try await running({ try await time(loop) }) {
        try await race({ try await loop.serve(control) }, { try await askForStatus(loop) })
      }
      await control.close()
      return taken
    } catch {
      await control.close()
      throw error
    }
  }

  private func time(_ loop: ClusterLoop) async throws -> Duration {
    while await loop.status().workers.count < workers.count {
      try await Task.sleep(for: .milliseconds(10))
    }
    let start = ContinuousClock.now
    try await loop.run { run in
      let pool = pool
      try run.store.fixInputs([.instructions(pool, iteration: 1)])
      try await answer(pool, in: run)
    }
    return .now - start
  }

  private func askForStatus(_ loop: ClusterLoop) async throws {
    while true {
      try await Task.sleep(for: .seconds(1) / max(1, statusesPerSecond))
      if statusesPerSecond > 0 { _ = try JSONEncoder().encode(await loop.status()) }
    }
  }

  private func keyRing(control: String) throws -> KeyRing {
    try KeyRing.make(folder: folder + "/keys", workers: workers, control: control, bulk: control)
  }

  /// Two instructions for each image, so that jobs have a preferred worker.
  private var pool: [Instruction] {
    (0..<jobs).map { number in
      Instruction(
        id: InstructionID(Int64(number + 1)),
        images: [Digest(hashing: "picture \(number / 2)".utf8)],
        text: "Question \(number)?", type: .conversation,
        lineage: .imported(record: "\(number)", turn: 0))
    }
  }
}

/// The requests of a run whose jobs need no computation.
func trialRequests() throws -> RequestBuilder {
  let sampling = RoleSampling(temperature: 0, maxTokens: 1)
  return RequestBuilder(
    models: .init(teacher: Digest(hashing: "teacher".utf8)),
    roles: Roles { _ in RoleSettings(.plain, sampling: sampling) },
    prompts: try PromptSet(replacing: [:]), seeds: Seeds(run: 1))
}

/// The recipe of the trials: the teacher answers a pool, as in the first iteration of a run.
func answer(_ pool: [Instruction], in run: RunContext) async throws {
  let request = try trialRequests().teacherAnswer
  try await run.phase(.answering(1)) {
    try await run.ask(Requests(.teacherAnswers, for: pool, index: \.id.jobIndex, request: request))
  }
}

extension ClusterLoop {
  static func trial(_ store: RunStore, _ control: MessageServer, _ log: Logger) throws
    -> ClusterLoop
  {
    // The trials' workers send no heartbeats, so a slow start must not count as their silence.
    var settings = MachineSettings(run: "trial")
    settings.timing.suspectAfter = .seconds(600)
    settings.timing.goneAfter = .seconds(600)
    let machine = RunMachine(
      settings: settings, restored: try store.restore(),
      address: { Digest(of: $0) }, at: .zero)
    return ClusterLoop(machine: machine, store: store, control: control, log: log)
  }

  /// Feeds the loop messages and ticks until canceled.
  nonisolated func serve(_ control: MessageServer) async throws {
    try await running {
      while case let events = await control.events.nextBatch(max: 256), !events.isEmpty {
        try await self.receive(events)
      }
    } until: {
      while (try? await Task.sleep(for: Timing().tickEvery)) != nil { try await self.tick() }
    }
  }
}
