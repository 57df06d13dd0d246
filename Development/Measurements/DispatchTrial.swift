import ChatTemplates
import CoordinatorRuntime
import CoordinatorCore
import Distillation
import Domain
import Executors
import Foundation
import BlobStore
public import Logging
import Store
import Transport

/// Measures how fast jobs without computation are created, assigned, reported and made durable.
/// Sockets, state machine and store are real; any process with an access file can be a worker.
public struct DispatchTrial: Sendable {
  private let jobs: Int
  private let workers: [String]
  private let folder: String
  private let journalBytesMax: Int64?
  private let statusesPerSecond: Int
  private let log: Logger

  /// - Parameters:
  ///   - workers: their names; timing begins when all have joined.
  ///   - folder: a new folder for the keys and, in `run`, the store.
  ///   - journalBytesMax: the journal's size limit; nil records nothing.
  ///   - statusesPerSecond: how often the status is polled meanwhile, as by the dashboard.
  public init(
    jobs: Int, workers: [String], folder: String, journalBytesMax: Int64? = 4 << 30,
    statusesPerSecond: Int = 0, log: Logger
  ) {
    self.statusesPerSecond = statusesPerSecond
    self.jobs = jobs
    self.workers = workers
    self.folder = folder
    self.journalBytesMax = journalBytesMax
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
    let (requests, inbox) = AsyncStream<Request>.makeStream()
    let loop = try ClusterLoop.trial(store, control, requests: inbox, journalBytesMax, log)
    do {
      try onListening(workers.map { ring.accessPath(worker: $0) })
      let taken = try await running({ try await time(loop, requests) }) {
        try await race({ try await loop.serve(control) }, { try await askForStatus(loop) })
      }
      await control.close()
      await loop.finishRecording()
      return taken
    } catch {
      await control.close()
      throw error
    }
  }

  private func time(_ loop: ClusterLoop, _ requests: AsyncStream<Request>) async throws -> Duration
  {
    while await loop.status().workers.count < workers.count {
      try await Task.sleep(for: .milliseconds(10))
    }
    let start = ContinuousClock.now
    try await loop.handle(.prepared(trialInput, pool: pool))
    // After the last answer, the state machine first requests the fine-tuning dataset.
    for await case .buildDataset in requests { return .now - start }
    throw CancellationError()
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

let trialInput = RunInput(
  recipe: CompetitiveRecipe(), teacher: Digest(hashing: "teacher".utf8),
  student: Digest(hashing: "student".utf8),
  hasPretraining: false, evaluationSets: [])

extension ClusterLoop {
  /// The loop for a run whose jobs need no computation.
  static func trial(
    _ store: RunStore, _ control: MessageServer, requests: AsyncStream<Request>.Continuation,
    _ journalBytesMax: Int64?, _ log: Logger
  ) throws -> ClusterLoop {
    let role = RoleSampling(temperature: 0, maxTokens: 1)
    let arguments = TrainingArguments(learningRate: 0, trained: .projector, seed: 1)
    let settings = RunSettings(
      run: "trial", prompts: try PromptSet(replacing: [:]),
      roles: Roles { _ in RoleSettings(.plain, sampling: role) },
      pretrain: arguments, finetune: arguments)
    return try ClusterLoop(
      machine: RunMachine(
        settings: settings, restored: store.restore(), address: { Digest(of: $0) }, at: .zero),
      store: store, control: control, requests: requests,
      recorder: EventRecorder(
        store: store, settings: settings, revoked: [], bytesMax: journalBytesMax), log: log)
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
