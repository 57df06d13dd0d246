import ClusterFixtures
import ComdBlobStore
import ComdMessages
import ComdWire
import Foundation
import Testing

@testable import Comd
@testable import CommandLineTool

/// A mock coordinator, scripted by the test, with real sockets and keys.
private struct PlayedCoordinator {
  let folder: String
  let control: MessageServer
  let bulk: MessageServer

  init(folder: String) throws {
    self.folder = folder
    let (own, worker) = (try CurveKeyPair.generate(), try CurveKeyPair.generate())
    let allowed = AllowList([worker.publicKey: "w1"])
    control = try MessageServer(endpoint: "tcp://127.0.0.1:0", security: .curve(own, allowed))
    bulk = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .curve(own, allowed), limits: .bulk)
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    try AccessFile(
      worker: "w1", keys: worker, coordinatorPublicKey: own.publicKey, control: control.endpoint,
      bulk: bulk.endpoint
    ).write(to: folder + "/w1.access")
  }

  /// Reports every blob as missing, so that a job fails immediately for lack of its model.
  func refuseBlobs() async throws {
    while let event = await bulk.events.next() {
      guard case .message(let incoming) = event,
        case .find(let request, let blob) = try decodeBulkRequest(
          incoming.frames[0].bytes, payloadBytes: 0)
      else { continue }
      try bulk.send(
        [Frame(encode(BulkReply.refused(request: request, blob: blob, .unknownBlob)))],
        to: incoming.connection)
    }
  }

  /// Admits the worker on its hello, then waits for reports and ignores everything else.
  /// - Parameter onHello: sent to the worker after the welcome.
  /// - Returns: the first reports, and the connection on which they arrived.
  func reports(
    welcomedWith onHello: [CoordinatorMessage] = []
  ) async throws -> (reports: [JobReport], from: ConnectionID)? {
    // Unread messages from an earlier process do not belong to this one.
    var present: ConnectionID?
    while let event = await control.events.next() {
      guard case .message(let incoming) = event else { continue }
      switch try decodeWorkerMessage(incoming.frames[0].bytes) {
      case .hello:
        present = incoming.connection
        let welcome = Welcome(run: "played", heartbeatEvery: .milliseconds(50), heldJobsMax: 4)
        for message in [.welcome(welcome)] + onHello { try say(message, to: incoming.connection) }
      case .reports(let reports) where incoming.connection == present:
        return (reports, incoming.connection)
      case .reports, .heartbeat, .trainingStatus, .vote, .shardSaved, .exported, .unreachable,
        .warning, .leaving, .goodbye:
        continue
      }
    }
    return nil
  }

  func say(_ message: CoordinatorMessage, to connection: ConnectionID) throws {
    try control.send([Frame(encode(message))], to: connection)
  }

  func close() async {
    await control.close()
    await bulk.close()
    try? FileManager.default.removeItem(atPath: folder)
  }
}

@Suite("A worker that is killed with unacknowledged results", .timeLimit(.minutes(20)))
struct SpoolProcessTests {
  @Test("reports them after a restart, and deletes them once they are acknowledged")
  func restarted() async throws {
    let played = try PlayedCoordinator(
      folder: NSTemporaryDirectory() + "played-\(UUID().uuidString)")
    async let refusing: Void = played.refuseBlobs()
    func worker() throws -> ComdProcess {
      try ComdProcess(
        [
          "worker", "--access", played.folder + "/w1.access", "--dir", played.folder + "/w1",
          "--threads", "1",
        ], in: played.folder)
    }
    let model = Digest(hashing: "no such model".utf8)
    let request = GenerationRequest(
      model: model, prompt: Prompt([.text("?")]),
      sampling: Sampling(temperature: 0, maxTokens: 1, seed: 1))
    let assignments = [(7, 3), (9, 1)].map { job, attempt in
      Assignment(
        job: JobID(job), attempt: attempt, address: Digest(of: request),
        request: .generation(request))
    }

    let first = try worker()
    let done = try #require(try await played.reports(welcomedWith: [.assign(assignments)]))
    #expect(
      done.reports.map(\.jobAttempt) == [
        JobAttempt(JobID(7), attempt: 3), JobAttempt(JobID(9), attempt: 1),
      ])
    kill(first.pid, SIGKILL)
    #expect(await first.end().status == -SIGKILL)

    // No job is assigned to it; it loads the results from its disk.
    let second = try worker()
    let again = try #require(try await played.reports())
    #expect(again.reports == done.reports)
    try played.say(.acknowledge(again.reports.map(\.jobAttempt)), to: again.from)
    // Messages are processed in order, so the spool is empty once the worker has drained.
    try played.say(.drain(isRunOver: true), to: again.from)
    #expect(await second.end().status == 0)
    #expect(await second.said().contains { $0.contains("2 spooled results") })

    let third = try worker()
    let fresh = try #require(
      try await played.reports(welcomedWith: [.assign([assignments[1]])]))
    #expect(fresh.reports.map(\.jobAttempt) == [JobAttempt(JobID(9), attempt: 1)])
    kill(third.pid, SIGKILL)
    _ = await third.end()
    #expect(await !third.said().contains { $0.contains("spooled results") })
    await played.close()
    try await refusing
  }
}

@Suite("A worker that a library or a supervisor aborts", .timeLimit(.minutes(20)))
struct AbortedProcessTests {
  @Test("exits immediately, so that a replacement can be started")
  func aborted() async throws {
    let played = try PlayedCoordinator(
      folder: NSTemporaryDirectory() + "played-\(UUID().uuidString)")
    let worker = try ComdProcess(
      ["worker", "--access", played.folder + "/w1.access", "--dir", played.folder + "/w1"],
      in: played.folder)
    // Its sockets, and therefore libzmq's threads, now exist.
    _ = try #require(await played.control.events.next())
    kill(worker.pid, SIGABRT)
    #expect(await worker.end().status == -SIGABRT)
    await played.close()
  }
}
