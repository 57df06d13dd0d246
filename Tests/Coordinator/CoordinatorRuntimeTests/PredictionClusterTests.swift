import ComdChatTemplates
import ClusterFixtures
import ComdDomain
import Logging
import ComdPromptEncoding
import ComdSettings
import TestSupport
import Testing
import ComdTransport
import ComdWireFormat

@testable import ComdCoordinatorRuntime

@Suite("Predictions on a cluster", .timeLimit(.minutes(5)))
struct PredictionClusterTests {
  /// Submits requests with these prompts, then connects two scripted workers.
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
    let cluster = try PredictionCluster(
      modelFiles: CheckedModel(student.path, student.chatTemplate).paths, at: settings.coordinator,
      keysFolder: ring.folder, folder: tiny.folder + "/predict",
      log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    let answers = prompts.map { prompt in
      let request = GenerationRequest(
        model: cluster.model, prompt: Prompt([.text(prompt)]),
        sampling: Sampling(temperature: 0, maxTokens: 1, seed: 0))
      return Task { try await cluster.answer(request, images: []).outcome }
    }
    let running = Task { try await cluster.run() }
    let workers = try ["w1", "w2"].map { name in
      let access = try AccessFile(reading: ring.accessPath(worker: name))
      return Task { try await work(as: name, access, at: cluster.endpoints.control, outcome) }
    }
    var ends: [Result<JobOutcome, any Error>] = []
    for answer in answers { ends.append(await answer.result) }
    running.cancel()
    _ = await running.result
    var jobs: Set<JobID> = []
    for worker in workers {
      worker.cancel()
      jobs.formUnion(try await worker.value)
    }
    return (ends, jobs)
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
