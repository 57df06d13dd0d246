import CoordinatorCore
import Distillation
import Domain
import Executors
import Foundation
import Hashing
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
  ///   - statusesPerSecond: how often the status is asked for meanwhile, as by the run's page.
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
    defer { try? store.close() }
    let keys = try keyRing(control: "tcp://127.0.0.1:0")
    let control = try MessageServer(
      endpoint: "tcp://127.0.0.1:*",
      security: .curve(keys.keys, AllowList(keys.allowList(without: []))))
    let ring = try keyRing(control: control.endpoint)
    let (requests, inbox) = AsyncStream<Request>.makeStream()
    let settings = try trialSettings("dispatch")
    let loop = ClusterLoop(
      machine: RunMachine(
        settings: settings, restored: RestoredRun(), address: { Digest(of: $0) }, at: .zero),
      store: store, control: control, requests: inbox,
      recorder: try EventRecorder(
        store: store, settings: settings, revoked: [],
        bytesMax: journalBytesMax), log: log)
    do {
      try onListening(workers.map { ring.accessPath(worker: $0) })
      let taken = try await time(control, loop, requests)
      await control.close()
      await loop.finishRecording()
      return taken
    } catch {
      await control.close()
      throw error
    }
  }

  private func time(
    _ control: MessageServer, _ loop: ClusterLoop, _ requests: AsyncStream<Request>
  ) async throws -> Duration {
    let begun = Signal()
    return try await withThrowingTaskGroup(of: Duration?.self) { group in
      group.addTask {
        var isWaiting = true
        while true {
          let events = await control.events.nextBatch(max: 256)
          if events.isEmpty { return nil }
          try await loop.receive(events)
          if isWaiting, await loop.status().workers.count == workers.count {
            isWaiting = false
            begun.raise()
          }
        }
      }
      group.addTask {
        while true {
          try await Task.sleep(for: Timing().tickEvery)
          try await loop.tick()
        }
      }
      if statusesPerSecond > 0 {
        group.addTask {
          while true {
            try await Task.sleep(for: .seconds(1) / statusesPerSecond)
            _ = try JSONEncoder().encode(AdminReply.status(await loop.status()))
          }
        }
      }
      group.addTask {
        await begun.wait()
        let start = ContinuousClock.now
        try await loop.handle(.prepared(input, pool: pool))
        // After the last answer, the state machine's first request is the data set for the tuning.
        for await request in requests {
          if case .buildDataset = request { return ContinuousClock.now - start }
        }
        throw CancellationError()
      }
      defer { group.cancelAll() }
      while let end = try await group.next() {
        if let end { return end }
      }
      throw CancellationError()
    }
  }

  private func keyRing(control: String) throws -> KeyRing {
    try KeyRing.make(folder: folder + "/keys", workers: workers, control: control, bulk: control)
  }

  private var input: RunInput {
    RunInput(
      teacher: Digest(hashing: "teacher".utf8), student: Digest(hashing: "student".utf8),
      hasCaptions: false, evaluationSets: [])
  }

  /// Two instructions for each picture, so that jobs have a preferred worker.
  private var pool: [Instruction] {
    (0..<jobs).map { number in
      Instruction(
        id: InstructionID(Int64(number + 1)),
        images: [Digest(hashing: "picture \(number / 2)".utf8)],
        text: "Question \(number)?", task: .conversation,
        lineage: .imported(record: "\(number)", turn: 0))
    }
  }
}

/// Settings for a benchmark run without computation.
func trialSettings(_ run: String) throws -> RunSettings {
  let role = RoleSampling(temperature: 0, maxTokens: 1)
  let recipe = TrainingRecipe(learningRate: 0, trained: .projector, seed: 1)
  return RunSettings(
    run: run, prompts: try PromptSet(replacing: [:]), teacherTemplate: .plain,
    studentTemplate: .plain, teacher: role, student: role, judge: role, augmentor: role,
    pretrain: recipe, tune: recipe)
}
