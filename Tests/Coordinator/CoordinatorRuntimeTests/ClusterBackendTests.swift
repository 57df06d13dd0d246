import ClusterFixtures
import ComdBackends
import ComdChat
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdStore
import ComdWire
import Logging
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime

@Suite("Predictions on a cluster", .timeLimit(.minutes(20)))
struct ClusterBackendTests {
  /// Submits requests with these prompts to a coordinator with two scripted workers.
  ///
  /// - Returns: how each request ended, and the jobs that the workers were given.
  private func predict(_ prompts: [String], outcome: @escaping @Sendable (Assignment) -> JobOutcome)
    async throws -> (ends: [Result<JobOutcome, any Error>], jobs: Set<JobID>)
  {
    let tiny = try TinyCluster(instructions: 4)
    defer { tiny.remove() }
    let settings = try RunSettings.load(file: tiny.config)
    let ring = try KeyRing.make(
      folder: tiny.folder + "/keys", workers: ["w1", "w2"], control: "tcp://127.0.0.1:1",
      bulk: "tcp://127.0.0.1:1")
    let student = settings.models.student
    let accesses = try ["w1", "w2"].map { try AccessFile(reading: ring.accessPath(worker: $0)) }
    let workers = Mutex<[Task<Set<JobID>, any Error>]>([])
    let ends = Mutex<[Result<JobOutcome, any Error>]>([])
    let folder = tiny.folder + "/predict"
    // If the coordinator fails, the requests have its error.
    try? await CoordinatorService.predict(
      withModel: CheckedModel(student.path, student.chatTemplate).paths, at: settings.coordinator,
      keysFolder: ring.folder, folder: folder,
      log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    ) { control, _ in
      let started = accesses.map { access in
        Task { try await work(as: access.worker, access, at: control, outcome) }
      }
      workers.withLock { $0 = started }
    } body: { backend, model in
      let answers = prompts.map { prompt in
        let request = GenerationRequest(
          model: model, prompt: Prompt([.text(prompt)]),
          sampling: Sampling(temperature: 0, maxTokens: 1, seed: 0))
        return Task { try await backend.answer(request, images: []).outcome }
      }
      for answer in answers {
        let end = await answer.result
        ends.withLock { $0.append(end) }
      }
    }
    #expect(
      try RunStore(reading: folder, format: .withoutRecipe).restore().jobsCreated == 0,
      "no job is stored")
    #expect(ends.withLock { $0.count } == prompts.count)
    var jobs: Set<JobID> = []
    for worker in workers.withLock({ $0 }) {
      worker.cancel()
      jobs.formUnion(try await worker.value)
    }
    return (ends.withLock { $0 }, jobs)
  }

  @Test("give every request its own outcome, and equal requests one job")
  func shared() async throws {
    let (ends, jobs) = try await predict(["a", "b", "a"]) {
      .success(testResult("\($0.request.generation?.prompt.parts ?? [])"))
    }
    let expected = ["a", "b", "a"].map {
      JobOutcome.success(testResult("\([PromptPart.text($0)])"))
    }
    #expect(try ends.map { try $0.get() } == expected)
    #expect(jobs.count == 2)
  }

  @Test("pass the error that ends the cluster to every waiting request")
  func failure() async throws {
    let (ends, _) = try await predict(["a", "b", "a"]) {
      .failure(.modelUnusable($0.request.model, "it is broken"))
    }
    for end in ends {
      let error = #expect(throws: (any Error).self) { try end.get() }
      #expect(error.map { "\($0)" }?.contains("it is broken") == true)
    }
  }
}

/// A worker that reports `outcome` for each job, until it is cancelled.
private func work(
  as name: String, _ access: AccessFile, at endpoint: String,
  _ outcome: (Assignment) -> JobOutcome
) async throws -> Set<JobID> {
  let client = try MessageClient(
    endpoint: endpoint, security: .curve(access.keys, serverKey: access.coordinatorPublicKey))
  func say(_ message: WorkerMessage) throws {
    do {
      try client.send([Frame(encode(message))])
    } catch TransportError.notConnected {
      // The cluster has stopped, because the other worker has finished all jobs.
    }
  }
  let hello = WorkerHello(
    protocolVersion: protocolVersion, worker: WorkerID(name: name, incarnation: 1), threads: 1,
    memoryBytes: 1, kernelSet: "k", peerEndpoint: "tcp://127.0.0.1:1",
    peerPublicKey: try CurveKeyPair.generate().publicKey, models: [])
  let heartbeat = Heartbeat(
    sequence: 1, holding: [], credit: 1, busyMilliseconds: 0, training: nil, trainingStatus: nil)
  var jobs: Set<JobID> = []
  while let event = await client.events.next() {
    if case .connected = event {
      try say(.hello(hello))
      try say(.heartbeat(heartbeat))
    } else if case .message(let frames) = event,
      case .assign(let assignments) = try decodeCoordinatorMessage(frames[0].bytes)
    {
      jobs.formUnion(assignments.map(\.job))
      try? say(.reports(assignments.map { JobReport($0, outcome($0)) }))
    }
  }
  await client.close()
  return jobs
}
