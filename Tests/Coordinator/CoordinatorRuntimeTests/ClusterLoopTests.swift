import ComdBlobStore
import ComdCoordinatorCore
import ComdMessages
import ComdStore
import ComdWire
import Foundation
import Logging
import Testing

@testable import ComdCoordinatorRuntime

/// A coordinator's loop with a real store and real sockets. The test passes it each batch of
/// messages, in place of the socket loop.
private struct Control {
  let folder = NSTemporaryDirectory() + "cluster-loop-\(UUID().uuidString)"
  let store: RunStore
  let server: MessageServer
  let loop: ClusterLoop
  private let keys: CurveKeyPair
  private let allowed = AllowList()

  init() throws {
    store = try RunStore(folder: folder, format: .withoutRecipe)
    keys = try CurveKeyPair.generate()
    server = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .curve(keys, allowed))
    loop = ClusterLoop(
      machine: RunMachine(
        settings: MachineSettings(run: "loop"), restored: RestoredRun(),
        address: { Digest(of: $0) }, at: .zero),
      store: store, control: server,
      silenceAtWork: .seconds(600),
      log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
  }

  /// Prepares a run with one job to lease.
  func prepare() async throws {
    let request = GenerationRequest(
      model: Digest(hashing: "teacher".utf8), prompt: Prompt([.text("why?")]),
      sampling: Sampling(temperature: 0, maxTokens: 4, seed: 0))
    let label = JobArray("questions", role: .teacher)[0]
    try await loop.enter(RunPhase("asking"), keepsJobs: true)
    _ = try await loop.submit([LabeledRequest(label, request)], outlook: JobOutlook())
  }

  /// Authorizes a worker with this name and connects it.
  func connect(_ name: String) async throws -> MessageClient {
    let own = try CurveKeyPair.generate()
    allowed.allow(publicKey: own.publicKey, name: name)
    let client = try MessageClient(
      endpoint: server.endpoint, security: .curve(own, serverKey: keys.publicKey))
    while let event = await client.events.next() {
      if case .connected = event { break }
    }
    return client
  }

  /// Sends a message and passes it to the loop.
  /// - Returns: the connection on which it arrived.
  @discardableResult
  func say(_ message: WorkerMessage, by client: MessageClient) async throws -> ConnectionID {
    try await say([Frame(encode(message))], by: client)
  }

  @discardableResult
  func say(_ frames: [Frame], by client: MessageClient) async throws -> ConnectionID {
    try client.send(frames)
    let event = try #require(await server.events.next())
    try await loop.receive([event])
    guard case .message(let incoming) = event else { throw CocoaError(.coderInvalidValue) }
    return incoming.connection
  }

  /// Connects a worker and completes its handshake.
  func join(_ worker: WorkerID) async throws -> (client: MessageClient, on: ConnectionID) {
    let client = try await connect(worker.name)
    let connection = try await say(try hello(worker), by: client)
    guard case .welcome = try await heard(by: client) else { throw CocoaError(.coderInvalidValue) }
    return (client, connection)
  }

  func close(_ clients: MessageClient...) async {
    for client in clients { await client.close() }
    await server.close()
    store.close()
    try? FileManager.default.removeItem(atPath: folder)
  }
}

private func heard(by client: MessageClient) async throws -> CoordinatorMessage? {
  while let event = await client.events.next() {
    if case .message(let frames) = event { return try decodeCoordinatorMessage(frames[0].bytes) }
  }
  return nil
}

private func hello(_ worker: WorkerID) throws -> WorkerMessage {
  let key = try CurveKeyPair.generate().publicKey
  return .hello(
    WorkerHello(
      protocolVersion: protocolVersion, worker: worker, threads: 1, memoryBytes: 1,
      kernelSet: "k", peerEndpoint: "tcp://127.0.0.1:1", peerPublicKey: key, models: []))
}

private let heartbeat = WorkerMessage.heartbeat(
  Heartbeat(
    sequence: 1, holding: [], credit: 4, busyMilliseconds: 0, training: nil, trainingStatus: nil))

@Suite("The coordinator's loop", .timeLimit(.minutes(20)))
struct ClusterLoopTests {
  private let worker = WorkerID(name: "w1", incarnation: 5)
  /// Only the test sends this, so it arrives after everything that the loop sent earlier.
  private let marker = CoordinatorMessage.cancel([JobID(99)])

  @Test("persists a job's lease before sending the job")
  func commitsThenSends() async throws {
    let control = try Control()
    try await control.prepare()
    let (client, _) = try await control.join(worker)
    try await control.say(heartbeat, by: client)
    guard case .assign(let assignments) = try await heard(by: client) else {
      Issue.record("no job")
      return
    }
    let stored = try control.store.restore().jobs
    #expect(assignments.map(\.job) == stored.map(\.job.id))
    #expect(stored.map(\.state) == [.leased(to: worker)])
    await control.close(client)
  }

  @Test("learns once that a worker is disconnected, also if a failed send comes before the close")
  func undeliverable() async throws {
    let control = try Control()
    var connections = WorkerConnections(control.server, log: Logger(label: "test"))
    let client = try await control.connect(worker.name)
    try client.send([Frame(encode(try hello(worker)))])
    let incoming = try #require(await control.server.events.next())
    _ = connections.receive(incoming)
    guard case .message(let message) = incoming,
      case .disconnected(worker) = connections.receive(.undeliverable(message.connection, [])),
      connections.receive(.closed(message.connection)) == nil
    else {
      Issue.record("not reported exactly once")
      return
    }
    await control.close(client)
  }

  @Test("sends no messages if their transaction fails to commit")
  func nothingUncommitted() async throws {
    let control = try Control()
    try await control.prepare()
    let (client, connection) = try await control.join(worker)
    control.store.close()
    await #expect(throws: StoreError.self) { try await control.say(heartbeat, by: client) }
    try control.server.send([Frame(encode(marker))], to: connection)
    #expect(try await heard(by: client) == marker)
    await control.close(client)
  }

  @Test("rejects a peer that claims another worker's name")
  func anotherName() async throws {
    let control = try Control()
    try await control.prepare()
    let liar = try await control.connect("w2")
    let connection = try await control.say(try hello(worker), by: liar)
    try control.server.send([Frame(encode(marker))], to: connection)
    #expect(try await heard(by: liar) == marker)
    #expect(await control.loop.status().workers.isEmpty)
    // Later messages do not make it that worker either.
    try await control.say(heartbeat, by: liar)
    #expect(try await heard(by: liar) == .helloWanted)
    await control.close(liar)
  }

  @Test("refuses a second process with the same access file, until the first is gone")
  func sameName() async throws {
    let control = try Control()
    try await control.prepare()
    let (first, _) = try await control.join(worker)
    let second = try await control.connect(worker.name)
    let other = try hello(WorkerID(name: worker.name, incarnation: 6))
    try await control.say(other, by: second)
    #expect(try await heard(by: second) == .refused(.nameInUse(at: "127.0.0.1")))
    await first.close()
    try await control.loop.receive([try #require(await control.server.events.next())])
    try await control.say(other, by: second)
    guard case .welcome = try await heard(by: second) else {
      Issue.record("not let in")
      return
    }
    await control.close(second)
  }

  @Test("counts and reports invalid messages, and still handles the sender's valid ones")
  func invalidMessage() async throws {
    let control = try Control()
    try await control.prepare()
    let (client, _) = try await control.join(worker)
    try await control.say([Frame([7, 7, 7])], by: client)
    try await control.say([Frame(encode(heartbeat)), Frame([1])], by: client)
    try await control.say(try hello(WorkerID(name: "w2", incarnation: 1)), by: client)
    let forged = JobReport(
      job: JobID(40), attempt: 1, address: Digest(hashing: [1]),
      outcome: .failure(.outOfMemory("no")))
    for _ in 0..<30 { try await control.say(.reports([forged]), by: client) }
    let status = await control.loop.status()
    #expect(status.workers.map(\.dropped) == [33])
    // Invalid messages flood neither the log nor the recent events: 10, 16 and 32 are reported.
    let told = status.recent.filter { $0.what.hasPrefix("dropped an invalid message from") }
    #expect((2...12).contains(told.count))
    #expect(told.last?.what.contains("job 40, which does not exist (32 so far)") == true)
    try await control.say(heartbeat, by: client)
    while let message = try await heard(by: client) {
      if case .assign(let assignments) = message {
        #expect(assignments.map(\.job) == [JobID(1)])
        break
      }
    }
    await control.close(client)
  }

  @Test("requests a hello on an unknown connection, and then recognizes it")
  func unknownConnection() async throws {
    let control = try Control()
    try await control.prepare()
    let client = try await control.connect("w1")
    try await control.say(heartbeat, by: client)
    #expect(try await heard(by: client) == .helloWanted)
    #expect(await control.loop.status().workers.isEmpty)
    try await control.say(try hello(worker), by: client)
    #expect(await control.loop.status().workers.map(\.name) == ["w1"])
    await control.close(client)
  }

  @Test("accepts a student only after its upload is complete")
  func uploadedStudent() async throws {
    let control = try Control()
    let training = TrainingID.pretraining
    let plan = TrainingPlan(
      training: training, model: Digest(hashing: "student".utf8), dataset: Digest(hashing: [4]),
      arguments: TrainingArguments(learningRate: 1, trained: .all, seed: 0), stepsTotal: 1,
      checkpoint: nil)
    try await control.loop.enter(RunPhase("training"), keepsJobs: true)
    try await control.loop.handle(.trainingRequested(plan))
    let (client, _) = try await control.join(worker)
    func isReady(at step: Int) async throws {
      let progress = TrainingProgress(
        rollbackGeneration: 0, elements: 100, step: step, isWhole: true, kept: ChunkSet(none: 8),
        summed: nil)
      try await control.say(.trainingStatus(training, .following(progress)), by: client)
    }
    try await isReady(at: 0)
    while let message = try await heard(by: client) {
      guard case .openStep(let plan) = message else { continue }
      let sums = plan.shards.indices.map { ShardSum(shard: $0, sumOfSquares: 2, check: 1) }
      let vote = StepVote(
        training: training, attempt: plan.attempt, step: plan.step, loss: 1, tokens: 7, sums: sums,
        computing: .seconds(1))
      try await control.say(.vote(vote), by: client)
      break
    }
    try await isReady(at: 1)
    while let message = try await heard(by: client), message != .export(training, steps: 1) {}

    let manifest = try ModelManifest(files: [
      .init(path: "weights", size: 1, sha256: Digest(hashing: [1]))
    ])
    let student = TrainingExport(
      training: training, model: manifest.digest, weights: Digest(hashing: [2]))
    try await control.say(.exported(student), by: client)
    #expect(await control.loop.status().workers.map(\.dropped) == [1])
    #expect(try control.store.trainings().map(\.export) == [nil])
    for bytes in [[1], manifest.canonicalBytes] {
      let writer = try control.store.uploads.receive(
        Digest(hashing: bytes), size: Int64(bytes.count), of: worker.name, within: 1 << 20)
      try writer.append(bytes)
      try writer.finish()
    }
    try await control.say(.exported(student), by: client)
    #expect(try control.store.trainings().map(\.export) == [student])
    #expect(try control.store.blobs.read(manifest.digest) == manifest.canonicalBytes)
    await control.close(client)
  }
}
