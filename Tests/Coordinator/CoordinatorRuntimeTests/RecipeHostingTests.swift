import ComdBlobStore
import ComdCoordinatorCore
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdWire
import Logging
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime

private let array = JobArray("questions", role: .teacher)
private let work = RunPhase("work")

private func question(_ index: Int) -> GenerationRequest {
  GenerationRequest(
    model: digest(1), prompt: Prompt([.text("q\(index)")]),
    sampling: Sampling(temperature: 0, maxTokens: 1, seed: 0))
}

@Suite("Prefetched requests")
struct PrefetchTests {
  private func requests(_ indices: Range<Int>) -> [LabeledRequest] {
    indices.map { LabeledRequest(array[$0], question($0)) }
  }

  @Test("are handed out once, in order, and only while the run has nothing else for their model")
  func idle() async throws {
    let host = try Host()
    func taken(_ count: Int, by model: Digest = digest(1)) async -> [Int] {
      await host.loop.takePrefetches(count, for: model).map(\.label.index)
    }
    try await host.loop.enter(work, keepsJobs: true)
    await host.loop.prefetch(requests(0..<4))
    #expect(await taken(2) == [0, 1])
    #expect(await taken(9, by: digest(2)) == [])
    await host.loop.prefetch(requests(0..<5))

    try await host.loop.perform(.pause)
    #expect(await taken(9) == [])
    try await host.loop.perform(.resume)
    _ = try await host.loop.submit(requests(3..<4), outlook: JobOutlook())
    #expect(await taken(9) == [])
    // That job ends with its phase.
    try await host.loop.enter(RunPhase("more"), keepsJobs: true)
    #expect(await taken(9) == [2, 4])
    await host.close()
  }
}

/// A real loop and store, with three scripted workers in this process. Every result is confirmed.
private final class Host: Sendable {
  let store: RunStore
  let loop: ClusterLoop
  private let folder: TemporaryFolder
  private let server: MessageServer
  private let mail = Mutex<[WorkerID: [CoordinatorMessage]]>([:])

  /// - Parameters:
  ///   - stored: what an earlier process has committed.
  ///   - limited: the settings of a run with a request limit.
  init(stored: [Change] = [], limited: RunSettings? = nil) throws {
    folder = try TemporaryFolder()
    let store = try RunStore(folder: folder.path, format: .withoutRecipe)
    try store.commit(stored)
    self.store = store
    server = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .curve(CurveKeyPair.generate(), AllowList()))
    let restore = { @Sendable () throws -> RunMachine in
      var settings = MachineSettings(run: "host")
      settings.verification = Verification(share: 1, seed: 1)
      return try RunMachine(
        settings: settings, restored: store.restore(),
        revoked: RevokedWorkers(store: store).names(),
        address: { Digest(of: $0) }, at: .zero)
    }
    loop = ClusterLoop(
      machine: try restore(), store: store, control: server,
      jobLimit: try limited.flatMap { try JobLimit($0.services, store: store) },
      log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }, restore: restore)
  }

  /// Runs a recipe to its end. Alice is offered each job first.
  func run(
    _ recipe: @escaping @Sendable (RunContext) async throws -> Void,
    outcome: @escaping @Sendable (WorkerID) -> JobOutcome
  ) async throws {
    let working = Task { try await work(outcome) }
    let result = await Task { try await loop.run(recipe) }.result
    working.cancel()
    try await working.value
    await close()
    try result.get()
  }

  func waitUntil(_ isReached: (StatusReport) throws -> Bool) async throws {
    while try !isReached(await loop.status()) {
      try Task.checkCancellation()
      await Task.yield()
    }
  }

  func close() async { await server.close() }

  private func work(_ outcome: (WorkerID) -> JobOutcome) async throws {
    let workers = [alice, bob, carol]
    for worker in workers {
      await loop.connect(worker) { [unowned self] message in
        mail.withLock { $0[worker, default: []].append(message) }
      }
    }
    try? await waitUntil { $0.jobs.waiting > 0 }
    var sequence: UInt64 = 0
    while !Task.isCancelled {
      for worker in workers {
        sequence += 1
        let heartbeat = Heartbeat(
          sequence: sequence, holding: [], credit: 1, busyMilliseconds: 0, training: nil,
          trainingStatus: nil)
        try await loop.handle(.received(.heartbeat(heartbeat), from: worker))
        for message in mail.withLock({ $0.removeValue(forKey: worker) }) ?? [] {
          guard let reply = try reply(to: message, as: worker, outcome(worker)) else { continue }
          try await loop.handle(.received(reply, from: worker))
        }
      }
    }
  }

  private func reply(to message: CoordinatorMessage, as worker: WorkerID, _ outcome: JobOutcome)
    throws -> WorkerMessage?
  {
    if case .assign(let assignments) = message {
      return .reports(assignments.map { JobReport($0, outcome) })
    }
    guard message == .helloWanted else { return nil }
    return .hello(
      WorkerHello(
        protocolVersion: protocolVersion, worker: worker, threads: 1, memoryBytes: 1,
        kernelSet: "k", peerEndpoint: "tcp://\(worker.name):1",
        peerPublicKey: try CurveKeyPair.generate().publicKey, models: []))
  }
}

@Suite("The coordinator's loop, as a recipe's cluster,", .timeLimit(.minutes(20)))
struct RecipeHostingTests {
  private struct Broken: Error {}

  private static let plan = TrainingPlan(
    training: .pretraining, model: digest(1), dataset: digest(2),
    arguments: TrainingArguments(learningRate: 1, trained: .all, seed: 0), stepsTotal: 1,
    checkpoint: nil)

  /// Alice's wrong answer to the first question, which nobody has checked.
  private var wrongAnswer: [Change] {
    let job = Job(
      id: JobID(1), label: array[0], address: Digest(of: question(0)),
      request: .generation(question(0)))
    let report = JobReport(
      job: job.id, attempt: 1, address: job.address, outcome: .success(testResult("wrong")))
    return [
      .jobsCreated([job]), .leased(job.id, attempt: 1, to: alice), .accepted(report, from: alice),
    ]
  }

  @Test("gives a local teacher no more jobs than the limit, also over several starts")
  func limit() async throws {
    let config = """
      models: { teacher: { path: t }, student: { path: s } }
      data: { images: i }
      task: { prompt: which }
      method: { max_teacher_requests: 40 }
      """
    let host = try Host(stored: wrongAnswer, limited: RunSettings.parse(config, file: "/a.yaml"))
    try await host.run { run in
      try await run.enter(work)
      let limit = try await run.ask(Requests(array, count: 50, request: question), maxMissing: 10)
      #expect(limit == .requests(sent: 40, limit: 40))
    } outcome: { _ in
      .success(testResult("right"))
    }
    #expect(try host.store.results(of: array).count == 40)
  }

  private static func wrongFromAlice(_ worker: WorkerID) -> JobOutcome {
    .success(testResult(worker == alice ? "wrong" : "right"))
  }

  @Test(
    "replaces a faulty worker's result that nothing has read, whichever error the recipe throws",
    arguments: [false, true])
  func unreadResult(hidesError: Bool) async throws {
    let host = try Host(stored: [.phase(work, firstJob: JobID(1))] + wrongAnswer)
    try await host.run(
      { run in
        do {
          try await run.phase(work) {
            try await run.ask(Requests(array, count: 2, request: question))
          }
        } catch  where hidesError {
          throw Broken()
        }
      }, outcome: Self.wrongFromAlice)
    #expect(try host.store.results(of: array).mapValues(\.text) == [0: "right", 1: "right"])
    #expect(try Array(host.store.faultyWorkers().keys) == ["alice"])
  }

  @Test("stops if the recipe may have read a faulty worker's result", arguments: [false, true])
  func readResult(isStreamed: Bool) async throws {
    let host = try Host(stored: [.phase(work, firstJob: JobID(1))] + wrongAnswer)
    await #expect(throws: RunFailure.tainted(by: ["alice"])) {
      try await host.run(
        { run in
          try await run.enter(work)
          if isStreamed {
            let stream = run.stream(Requests(array, count: 2, request: question))
            while try await stream.next() != nil {}
          } else {
            try await run.ask(Requests(array, count: 1, request: question))
            try await run.ask(Requests(array, count: 2, request: question))
          }
        }, outcome: Self.wrongFromAlice)
    }
    #expect(try host.store.results(of: array).mapValues(\.text) == [1: "right"])
  }

  @Test("does not start the recipe of a tainted run")
  func tainted() async throws {
    let host = try Host(
      stored: wrongAnswer + [.resultsUsed(throughJob: JobID(1)), .distrusted(worker: "alice")])
    await #expect(throws: RunFailure.tainted(by: ["alice"])) {
      try await host.loop.run { _ in throw Broken() }
    }
    await host.close()
  }

  @Test("continues without a worker that has only contradicted the others")
  func contradiction() async throws {
    let host = try Host()
    try await host.run(
      { run in
        try await run.enter(work)
        let stream = run.stream(Requests(array, count: 3, request: question))
        while let reply = try await stream.next() { #expect(reply.result?.text == "right") }
      }, outcome: Self.wrongFromAlice)
    #expect(try Array(host.store.faultyWorkers().keys) == ["alice"])
  }

  @Test("passes on the recipe's own error")
  func ownError() async throws {
    let host = try Host()
    await #expect(throws: Broken.self) { try await host.loop.run { _ in throw Broken() } }
    await host.close()
  }

  @Test("throws the state machine's failure into the waiting recipe")
  func failure() async throws {
    let failure = await #expect(throws: RunFailure.self) {
      try await Host().run { run in
        try await run.phase(work) {
          try await run.ask(Requests(array, count: 9, request: question))
        }
      } outcome: { _ in
        .failure(.modelUnusable(digest(1), "it is broken"))
      }
    }
    #expect(failure?.description.contains("it is broken") == true)
  }

  @Test("ends a waiting recipe when it is cancelled, and keeps its work", arguments: [false, true])
  func cancellation(isTraining: Bool) async throws {
    let host = try Host()
    let running = Task {
      try await host.loop.run { run in
        try await run.phase(work) {
          if isTraining { _ = try await run.train(.pretraining) { Self.plan } }
          try await run.ask(Requests(array, count: 1, request: question))
        }
      }
    }
    try await host.waitUntil { try $0.jobs.waiting > 0 || !host.store.trainings().isEmpty }
    running.cancel()
    await #expect(throws: CancellationError.self) { try await running.value }
    let stored = try host.store.restore()
    #expect(stored.phase == work && (isTraining ? stored.trainings.count : stored.jobs.count) == 1)
    #expect(try host.store.value(work.name) as Bool? == nil)
    await host.close()
  }
}
