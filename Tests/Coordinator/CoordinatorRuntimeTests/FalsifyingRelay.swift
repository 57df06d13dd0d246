import Domain
import WireFormat
import Locks
import Transport

@testable import CoordinatorRuntime

/// Stands between a worker and the coordinator and changes some of the worker's answers, as a
/// machine with faulty memory would: well-formed, with its key, and wrong.
final class FalsifyingRelay: Sendable {
  private let server: MessageServer
  private let client: MessageClient
  private let every: Int
  /// How many answers went by, and to whom the coordinator's messages go.
  private let state = Mutex<State>(State())

  private struct State {
    var seen: [JobAttempt: Int] = [:]
    var connection: ConnectionID?
  }

  /// - Parameters:
  ///   - access: the worker's own, for the real coordinator.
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

  /// Where the worker has to connect in place of the coordinator.
  var control: String { server.endpoint }

  /// Passes on messages until it is closed.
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

  /// An answer that is sent again is as wrong as before.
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
