import ComdMessages
import ComdPlatform
import ComdWire

@testable import ComdCoordinatorRuntime

/// A proxy between a worker and the coordinator that simulates silent data corruption: some of the
/// worker's answers arrive well-formed and authenticated, but incorrect.
final class FalsifyingRelay: Sendable {
  private let server: MessageServer
  private let client: MessageClient
  private let every: Int
  /// The number of relayed answers, and the recipient of the coordinator's messages.
  private let state = Mutex<State>(State())

  private struct State {
    var seen: [JobAttempt: Int] = [:]
    var connection: ConnectionID?
  }

  /// - Parameters:
  ///   - access: the worker's access file for the real coordinator.
  ///   - every: every n-th answer is corrupted.
  init(_ access: AccessFile, of ring: KeyRing, every: Int) throws {
    self.every = every
    server = try MessageServer(
      endpoint: "tcp://127.0.0.1:*",
      security: .curve(ring.keys, AllowList([access.keys.publicKey: access.worker])))
    client = try MessageClient(
      endpoint: access.control,
      security: .curve(access.keys, serverKey: access.coordinatorPublicKey))
  }

  /// The endpoint that the worker connects to instead of the coordinator's.
  var control: String { server.endpoint }

  /// Forwards messages until it is closed.
  func run() async {
    await withTaskGroup(of: Void.self) { group in
      group.addTask { await self.toCoordinator() }
      group.addTask { await self.toWorker() }
    }
  }

  func close() async {
    await server.close()
    await client.close()
  }

  private func toCoordinator() async {
    while true {
      let events = await server.events.nextBatch(max: 64)
      if events.isEmpty { return }
      for case .message(let incoming) in events {
        state.withLock { $0.connection = incoming.connection }
        let frames = incoming.frames.map { Frame(falsified($0.bytes)) }
        try? await client.sendWaiting(frames)
      }
    }
  }

  private func toWorker() async {
    while let event = await client.events.next() {
      guard case .message(let frames) = event, let connection = state.withLock({ $0.connection })
      else { continue }
      try? await server.sendWaiting(frames, to: connection)
    }
  }

  /// A resent answer is corrupted in the same way.
  private func falsified(_ bytes: [UInt8]) -> [UInt8] {
    guard case .reports(let reports) = try? decodeWorkerMessage(bytes) else { return bytes }
    return encode(
      .reports(
        reports.map { report in
          let number = state.withLock { state in
            let number = state.seen[report.jobAttempt] ?? state.seen.count + 1
            state.seen[report.jobAttempt] = number
            return number
          }
          guard number % every == 0, case .success(var result) = report.outcome else {
            return report
          }
          var report = report
          result.text = "3 " + result.text
          report.outcome = .success(result)
          return report
        }))
  }
}
