import ComdKernels
import ComdMessages
import ComdWire
import Foundation
import RandomMessages
import TestSupport

/// A worker with a valid key that violates the protocol. `scripts/hostile.py` runs it against a
/// small run, whose student must not change.
///
/// It sends every message type to the coordinator and to the peers that the coordinator lists, with
/// boundary and out-of-range numbers, and with replies that contradict the real training run. It
/// takes no jobs: well-formed but wrong results are a separate problem.
@main
enum HostilePeer {
  static func main() async throws {
    guard CommandLine.arguments.count == 3, let seconds = Int(CommandLine.arguments[2]) else {
      print("usage: hostile-peer ACCESS SECONDS")
      exit(2)
    }
    let peer = try Peer(AccessFile(reading: CommandLine.arguments[1]))
    try await peer.attack(for: .seconds(seconds))
    exit(0)
  }
}

/// The delay between two messages to a port: a thousand messages per second in total.
private let pause = Duration.milliseconds(4)

private actor Peer {
  private let access: AccessFile
  private let control: MessageClient
  private let bulk: MessageClient
  private let mesh: Mesh
  private let meshKeys: CurveKeyPair
  private let hello: WorkerHello
  private var messages = RandomMessages(seed: 1)
  private var sent: [String: Int] = [:]
  /// The training plan that the coordinator has sent.
  private var plan: TrainingPlan?
  private var step: StepPlan?
  private var members: [StepMember] = []
  private var blobs: [Digest] = []
  private var sources: [BlobSource] = []

  init(_ access: AccessFile) throws {
    self.access = access
    let security = ClientSecurity.curve(access.keys, serverKey: access.coordinatorPublicKey)
    control = try MessageClient(endpoint: access.control, security: security)
    bulk = try MessageClient(endpoint: access.bulk, security: security, limits: .bulk)
    meshKeys = try CurveKeyPair.generate()
    mesh = try Mesh(endpoint: "tcp://127.0.0.1:*", security: .sealed(meshKeys, AllowList()))
    mesh.start { _ in }
    hello = WorkerHello(
      protocolVersion: protocolVersion,
      worker: WorkerID(name: access.worker, incarnation: .random(in: 1...UInt64.max)), threads: 1,
      memoryBytes: 1 << 30, kernelSet: try Compute().kernelSet, peerEndpoint: mesh.endpoint,
      peerPublicKey: meshKeys.publicKey, models: [])
  }

  func attack(for time: Duration) async throws {
    let end = ContinuousClock.now + time
    let readers = [
      Task { await readControl() }, Task { await readBulk() }, Task { await sendToMembers(end) },
      Task { await sendToSources(end) },
    ]
    var turn = 0
    while ContinuousClock.now < end {
      turn += 1
      send(controlMessage(), to: control, "control")
      send(bulkRequest(), to: bulk, "bulk")
      // The script ends this process when the run is over, and reads the last line.
      if turn % 100 == 0 {
        let counts = sent.sorted { $0.key < $1.key }.map { "\($0.key) \($0.value)" }
        try FileHandle.standardOutput.write(
          contentsOf: Data((counts.joined(separator: ", ") + "\n").utf8))
      }
      try await Task.sleep(for: pause)
    }
    for reader in readers { reader.cancel() }
  }

  // MARK: - The coordinator

  private func readControl() async {
    while let event = await control.events.next() {
      switch event {
      case .connected: send([Frame(encode(.hello(hello)))], to: control, "control")
      case .message(let frames):
        guard let bytes = frames.first?.bytes, let message = try? decodeCoordinatorMessage(bytes)
        else { continue }
        switch message {
        case .helloWanted: send([Frame(encode(.hello(hello)))], to: control, "control")
        case .prepareTraining(let plan):
          self.plan = plan
          blobs = [plan.model, plan.dataset]
        case .openStep(let step):
          self.step = step
          members = step.members
        case .testLinks(_, let peers): members = peers
        default: break
        }
      default: break
      }
    }
  }

  private func readBulk() async {
    while let event = await bulk.events.next() {
      guard case .message(let frames) = event, let head = frames.first else { continue }
      let payload = frames.dropFirst().first?.bytes ?? []
      switch try? decodeBulkReply(head.bytes, payloadBytes: payload.count) {
      case .found(_, _, _, let found) where !found.isEmpty: sources = found
      case .chunk:
        // A model's manifest: workers serve its large files to their peers.
        let lines = String(decoding: payload, as: UTF8.self).split(separator: "\n")
        if lines.first == "comd-manifest-1" {
          blobs += lines.compactMap { Digest(hex: $0.prefix(64)) }
        }
      default: break
      }
    }
  }

  private func controlMessage() -> [Frame] {
    if messages.upTo(2) == 0, let lie = lie() { return [Frame(encode(lie))] }
    let message = messages.workerMessage(messages.upTo(99))
    // A worker that keeps leaving never joins the training group.
    if [.goodbye, .leaving].contains(message), messages.upTo(50) > 0 { return controlMessage() }
    return changed(encode(message), payloadBytes: 0)
  }

  /// A message that contradicts the real training run.
  private func lie() -> WorkerMessage? {
    guard let plan else { return nil }
    let training = plan.training
    let attempt = step?.attempt ?? messages.counter()
    let number = messages.pick([step?.step ?? 0, 0, plan.stepsTotal, 1 << 46])
    switch messages.upTo(4) {
    case 0:
      var progress = messages.progress(isSummed: messages.upTo(1) == 0)
      progress.step = number
      return .trainingStatus(training, .following(progress))
    case 1: return .trainingStatus(training, messages.trainingStatus(messages.upTo(99)))
    case 2:
      let shards = step?.shards.count ?? 1
      return .vote(
        StepVote(
          training: training, attempt: attempt, step: number,
          loss: messages.pick([.nan, -1, 1e308]),
          tokens: Int64(messages.number(.tokens)),
          sums: (0..<shards).map { ShardSum(shard: $0, sumOfSquares: .infinity, check: 7) },
          computing: .nanoseconds(1)))
    case 3:
      return .shardSaved(
        training, step: number,
        SavedShard(shard: messages.upTo(9), weights: messages.digest(), moments: messages.digest()))
    default:
      return .heartbeat(
        Heartbeat(
          sequence: messages.counter(), holding: (1...60).map { JobID($0) }, credit: 0,
          busyMilliseconds: 1 << 48, training: training, trainingStatus: .preparing))
    }
  }

  private func bulkRequest() -> [Frame] {
    if messages.upTo(3) == 0, let blob = blobs.randomElement() {
      // Workers accept the most recently announced key.
      let announcement = BulkRequest.announce(
        endpoint: mesh.endpoint, publicKey: meshKeys.publicKey, blobs: [])
      send([Frame(encode(announcement))], to: bulk, "bulk")
      return [Frame(encode(BulkRequest.find(request: messages.word(), blob: blob)))]
    }
    let (request, payloadBytes) = messages.bulkRequest(messages.upTo(99))
    return changed(encode(request), payloadBytes: min(payloadBytes, 1 << 16))
  }

  // MARK: - The workers

  /// Sends to the ports on which workers serve files.
  private func sendToSources(_ end: ContinuousClock.Instant) async {
    var clients: [String: MessageClient] = [:]
    while ContinuousClock.now < end, !Task.isCancelled {
      for source in sources where clients[source.name] == nil {
        clients[source.name] = try? MessageClient(
          endpoint: reachable(source.endpoint, coordinator: access.control),
          security: .curve(meshKeys, serverKey: source.publicKey), limits: .sharing)
      }
      for client in clients.values { send(bulkRequest(), to: client, "workers' files") }
      try? await Task.sleep(for: pause)
    }
  }

  /// Sends to the ports on which training members exchange gradients.
  private func sendToMembers(_ end: ContinuousClock.Instant) async {
    let sender = MeshSender(mesh)
    while ContinuousClock.now < end, !Task.isCancelled {
      let members = members.filter { $0.worker != hello.worker }.map {
        MeshPeer(
          name: $0.worker.name, endpoint: reachable($0.endpoint, coordinator: access.control),
          publicKey: $0.publicKey)
      }
      if !members.isEmpty {
        let (message, payloadBytes) = messages.peerMessage(messages.upTo(99))
        let frames = changed(encode(message), payloadBytes: payloadBytes)
        await sender.send(frames, to: members)
        sent["workers' gradients", default: 0] += members.count
      }
      try? await Task.sleep(for: pause)
    }
  }

  // MARK: -

  /// Returns the message unchanged, with one number far too large, or truncated.
  private func changed(_ bytes: [UInt8], payloadBytes: Int) -> [Frame] {
    let payload = payloadBytes == 0 ? [] : [Frame([UInt8](repeating: 7, count: payloadBytes))]
    switch messages.upTo(3) {
    case 0: return [Frame(bytes)] + payload
    case 1: return [Frame(Array(bytes.prefix(messages.upTo(bytes.count))))] + payload
    default: return [Frame(withOneLargeNumber(bytes[...]).randomElement() ?? bytes)] + payload
    }
  }

  private func send(_ frames: [Frame], to client: MessageClient, _ port: String) {
    // The socket is full or not connected; the next message may succeed.
    if (try? client.send(frames)) != nil { sent[port, default: 0] += 1 }
  }
}

/// Only code on the mesh's thread may send.
private actor MeshSender {
  private let mesh: Mesh
  nonisolated var unownedExecutor: UnownedSerialExecutor { mesh.asUnownedSerialExecutor() }

  init(_ mesh: Mesh) { self.mesh = mesh }

  func send(_ frames: [Frame], to members: [MeshPeer]) {
    try? mesh.connect(to: members)
    mesh.send(frames[0].bytes, frames.dropFirst().first?.payload, to: members.map(\.name))
  }
}
