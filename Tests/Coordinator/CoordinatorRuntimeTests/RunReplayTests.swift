import ChatTemplates
import CoordinatorCore
import Distillation
import Domain
import Foundation
import BlobStore
import Logging
import RecipeFiles
import WireFormat
import Store
import Testing
import Transport

@testable import CoordinatorRuntime
@testable import Journal

/// One of a run's successive coordinators. It is fed the messages that a socket would deliver, and
/// is then stopped or killed.
private struct Life {
  let store: RunStore
  let loop: ClusterLoop
  let server: MessageServer
  let folder: String

  /// - Parameter recorded: settings to record in the journal instead of the actual ones.
  init(
    _ folder: String, jobs: Int = 40, bytesMax: Int64? = 1 << 30, recorded: RunSettings? = nil
  ) async throws {
    self.folder = folder
    store = try RunStore(folder: folder)
    server = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .curve(try CurveKeyPair.generate(), AllowList()))
    let settings = try Self.settings(kernelSet: try store.kernelSet())
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    loop = ClusterLoop(
      machine: RunMachine(
        settings: settings, restored: try store.restore(), address: { Digest(of: $0) }, at: .zero),
      store: store, control: server,
      requests: AsyncStream.makeStream(of: Request.self).continuation,
      recorder: try EventRecorder(
        store: store, settings: recorded ?? settings, revoked: [],
        bytesMax: bytesMax), log: log)
    let pool = (1...jobs).map { number in
      Instruction(
        id: InstructionID(Int64(number)), images: [], text: "why \(number)?",
        type: .conversation, lineage: .imported(record: "r", turn: number))
    }
    let isNew = try store.phase() == .preparing
    try await loop.handle(
      .prepared(
        RunInput(
          recipe: CompetitiveRecipe(), teacher: Digest(hashing: "teacher".utf8),
          student: Digest(hashing: "student".utf8),
          hasPretraining: false, evaluationSets: []), pool: isNew ? pool : []))
  }

  static func settings(kernelSet: String?, credit: Int = 16) throws -> RunSettings {
    let role = RoleSampling(temperature: 0, maxTokens: 4)
    let arguments = TrainingArguments(learningRate: 1, trained: .all, seed: 0)
    var settings = RunSettings(
      run: "lives", method: Method(iterations: 1), prompts: try PromptSet(),
      roles: Roles { _ in RoleSettings(.plain, sampling: role) }, pretrain: arguments,
      finetune: arguments, kernelSet: kernelSet)
    settings.limits.heldJobsMax = credit
    // These workers send no heartbeats, so they must never time out, however slowly the test runs.
    settings.timing.suspectAfter = .seconds(3600)
    settings.timing.goneAfter = .seconds(3600)
    settings.timing.leaseDuration = .seconds(3600)
    return settings
  }

  func say(_ message: WorkerMessage, by worker: WorkerID) async throws {
    try await loop.handle(.received(message, from: worker))
  }

  func join(_ worker: WorkerID) async throws {
    try await say(
      .hello(
        WorkerHello(
          protocolVersion: protocolVersion, worker: worker, threads: 1, memoryBytes: 1,
          kernelSet: "k", peerEndpoint: "tcp://127.0.0.1:1",
          peerPublicKey: String(repeating: "k", count: 40), models: [])), by: worker)
  }

  func beat(_ worker: WorkerID, _ sequence: UInt64, credit: Int = 4) async throws {
    let holding = try held(by: worker)
    try await say(
      .heartbeat(
        Heartbeat(
          sequence: sequence, holding: holding, credit: credit,
          busyMilliseconds: Int64(sequence) * 3, training: nil, trainingStatus: nil)), by: worker)
  }

  private func held(by worker: WorkerID) throws -> [JobID] {
    try store.restore().jobs.filter { $0.state == .leased(to: worker) }.map(\.job.id)
  }

  /// Reports all of a worker's leased jobs; every fifth one fails.
  func report(_ worker: WorkerID) async throws {
    let mine = try store.restore().jobs.filter { $0.state == .leased(to: worker) }
    let reports = mine.map { restored in
      let number = restored.job.id.number
      return JobReport(
        job: restored.job.id, attempt: restored.givenTo.count, address: restored.job.address,
        outcome: number % 5 == 0 && restored.givenTo.count == 1
          ? .failure(.outOfMemory("no room"))
          : .success(
            GenerationResult(
              text: "because of \(number)", tokens: [Int32(number), 7], stop: .stopToken,
              promptTokens: 3)))
    }
    try await say(.reports(reports), by: worker)
    // Resend, as the worker's spool would: duplicates are compared with the stored results.
    try await say(.reports(Array(reports.prefix(2))), by: worker)
  }

  /// Runs a scenario in which workers join, complete jobs, fail and disconnect.
  func live(incarnation: UInt64) async throws {
    let (one, two) = (
      WorkerID(name: "w1", incarnation: incarnation),
      WorkerID(name: "w2", incarnation: incarnation + 1)
    )
    try await join(one)
    try await join(two)
    try await beat(one, 1)
    try await beat(two, 1)
    try await report(one)
    try await loop.tick()
    try await beat(one, 2)
    try await loop.handle(.command(.pause))
    try await loop.handle(.disconnected(two))
    try await Task.sleep(for: .milliseconds(1100))
    try await loop.tick()
    try await loop.handle(.command(.resume))
    try await report(one)
    try await beat(one, 3)
  }

  /// Simulates a kill: nothing more is written, but data already handed to the OS survives.
  func kill() async throws {
    await server.close()
    store.close()
  }

  func end() async throws {
    await loop.finishRecording()
    try await kill()
  }
}

/// A second coordinator resumes the run, and the whole run is replayed.
private func replayAfterSecondLife(_ folder: String) async throws -> ReplayedRun {
  let second = try await Life(folder)
  try await second.live(incarnation: 2)
  try await second.end()
  let replayed = try RunReplay(runFolder: folder, recipes: recipeTypes).run()
  #expect(replayed.difference == nil)
  #expect(replayed.comparisons > 0)
  return replayed
}

@Suite("A replay of a run", .timeLimit(.minutes(5)))
struct RunReplayTests {
  private let folder = NSTemporaryDirectory() + "run-replay-\(UUID().uuidString)"

  private func removing(_ body: () async throws -> Void) async throws {
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try await body()
  }

  @Test("matches the run across kills, restarts, job failures and lost workers")
  func truth() async throws {
    try await removing {
      for (number, incarnation) in ([10, 20, 30] as [UInt64]).enumerated() {
        let life = try await Life(folder)
        try await life.live(incarnation: incarnation)
        // One shuts down cleanly, the others are killed.
        if number == 1 { try await life.end() } else { try await life.kill() }
      }
      let life = try await Life(folder)
      try await life.live(incarnation: 40)
      try await life.loop.storeFingerprint()
      let status = await life.loop.status()
      let explained = await life.loop.explain(.worker("w1"))
      // While its coordinator is still running.
      var happened: [String] = []
      let replay = try RunReplay(runFolder: folder, recipes: recipeTypes)
      let replayed = try replay.run(onHappening: { happened.append($0.what) })
      #expect(replayed.difference == nil)
      #expect(replayed.comparisons >= 4)
      #expect(happened.count { $0 == "a coordinator started" } == 4)
      #expect(happened.contains { $0.contains("w1#a joined") })
      #expect(happened.contains { $0.contains("failed on w1") })
      #expect(happened.contains { $0.contains("w2#15 has lost its connection") })
      let told = try #require(replayed.status)
      #expect(told.phase == status.phase)
      #expect(told.jobs.done == status.jobs.done && told.jobs.done > 0)
      #expect(told.jobs.leased == status.jobs.leased && told.jobs.leased > 0)
      #expect(told.workers.map(\.name) == status.workers.map(\.name))
      #expect(told.workers.map(\.accepted) == status.workers.map(\.accepted))
      #expect(told.waitingFor == status.waitingFor)
      #expect([replayed.explain("worker w1")] == explained)
      try await life.end()
      #expect(try RunReplay(runFolder: folder, recipes: recipeTypes).run().difference == nil)
    }
  }

  @Test("up to a given time shows the state at that time")
  func window() async throws {
    try await removing {
      let life = try await Life(folder)
      let worker = WorkerID(name: "w1", incarnation: 1)
      try await life.join(worker)
      try await life.beat(worker, 1)
      try await life.report(worker)
      try await life.loop.handle(.command(.pause))
      try await Task.sleep(for: .milliseconds(200))
      let then = Date()
      try await Task.sleep(for: .milliseconds(200))
      try await life.loop.handle(.command(.resume))
      try await life.end()
      let replay = try RunReplay(runFolder: folder, recipes: recipeTypes)
      let early = try replay.run(until: then)
      #expect(early.status?.paused == true)
      #expect(early.explain("job 1") == "job 1: it has ended; the store has its result")
      #expect(early.explain("jobs1") == early.explain("worker jobs1"))
      #expect(early.explain("phase").contains("the run is paused"))
      #expect(try replay.run().status?.paused == false)
      #expect(try replay.run(until: replay.begins.addingTimeInterval(-1)).status == nil)
    }
  }

  @Test(
    "continues where events and their changes were lost with the process",
    arguments: [true, false])
  func uncommitted(reporting: Bool) async throws {
    try await removing {
      let first = try await Life(folder)
      let worker = WorkerID(name: "w1", incarnation: 1)
      try await first.join(worker)
      if reporting { try await first.beat(worker, 1) }
      let lost = try first.store.restore().jobs.filter { $0.state == .leased(to: worker) }
      #expect(lost.isEmpty != reporting)
      let reports = lost.map { restored in
        JobReport(
          job: restored.job.id, attempt: 1, address: restored.job.address,
          outcome: .success(
            GenerationResult(text: "lost", tokens: [1], stop: .stopToken, promptTokens: 1)))
      }
      // The disk fails.
      first.store.close()
      let heartbeat = WorkerMessage.heartbeat(
        Heartbeat(
          sequence: 1, holding: [], credit: 4, busyMilliseconds: 0, training: nil,
          trainingStatus: nil))
      await #expect(throws: StoreError.self) {
        try await first.say(reporting ? .reports(reports) : heartbeat, by: worker)
      }
      await first.server.close()
      _ = try await replayAfterSecondLife(folder)
    }
  }

  @Test("reports where it diverges from the run")
  func difference() async throws {
    try await removing {
      let other = try Life.settings(kernelSet: nil, credit: 2)
      let life = try await Life(folder, recorded: other)
      try await life.live(incarnation: 1)
      try await life.end()
      let difference = try #require(
        try RunReplay(runFolder: folder, recipes: recipeTypes).run().difference)
      #expect(difference.hasPrefix("the replay diverges from the run at "))
      #expect(difference.contains(" in the run, "))
    }
  }

  @Test("reports a truncated journal if only the store shows the run as finished")
  func truncated() async throws {
    try await removing {
      let life = try await Life(folder)
      try life.store.commit([.phase(.finished)])
      try await life.end()
      #expect(
        try RunReplay(runFolder: folder, recipes: recipeTypes).run().difference?.hasSuffix(
          "are missing") == true)
    }
  }

  @Test("gets no instructions if one is missing from the store")
  func gap() async throws {
    try await removing {
      let life = try await Life(folder)
      var late = try life.store.restore().instructions[0]
      late.id = InstructionID(42)
      try life.store.commit([.instructionsAdded([late], iteration: 1)])
      try await life.end()
      let view = try RunStore(reading: folder)
      #expect(try view.instructions(first: 40)?.count == 40)
      #expect(try view.instructions(first: 41) == nil)
    }
  }

  @Test("is refused if the run started without a journal, even if one is enabled later")
  func begunWithout() async throws {
    try await removing {
      try await Life(folder, bytesMax: nil).end()
      let second = try await Life(folder)
      #expect(await second.loop.status().journalEnd == "coordinator.journal was none")
      try await second.end()
      #expect(throws: JournalError.self) { try RunReplay(runFolder: folder, recipes: recipeTypes) }
    }
  }

  @Test("ends where the recording ended, and the run continues")
  func limit() async throws {
    try await removing {
      let first = try await Life(folder)
      let limit = try 2 * first.store.journalBytes() + 400
      try await first.end()
      let life = try await Life(folder, bytesMax: Int64(limit))
      try await life.live(incarnation: 1)
      let status = await life.loop.status()
      #expect(status.journalEnd?.contains("coordinator.journal") == true)
      #expect(status.recent.contains { $0.what.hasPrefix("the journal ends here") })
      #expect(status.jobs.done > 0)
      #expect(try (limit - 400...limit).contains(life.store.journalBytes()))
      try await life.end()
      // Raising the limit does not restore the missing events.
      try await Life(folder).end()
      let replayed = try RunReplay(runFolder: folder, recipes: recipeTypes).run()
      #expect(replayed.difference?.contains("of the run: it has reached its limit") == true)
    }
  }
}
