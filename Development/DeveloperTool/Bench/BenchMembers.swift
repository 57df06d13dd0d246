import Comd
import ComdPlatform
import ComdSettings
import CommandLineTool
import Foundation

/// The worker processes of a measurement: this program, started once for each member.
final class BenchMembers: Sendable {
  private let running = Mutex<[ChildProcess]>([])
  private let failures = AsyncStream<String>.makeStream()

  /// - Parameter arguments: the command-line arguments of each member.
  func start(_ arguments: [[String]]) throws {
    for (index, arguments) in arguments.enumerated() {
      let member = try ChildProcess(arguments, environment: childEnvironment())
      running.withLock { $0.append(member) }
      member.onExit { [failures] exit in
        // Exit code 0 means that the member exited because the measurement ended.
        if exit.status != 0 {
          failures.continuation.yield("member \(index + 1) ended with \(exit)")
        }
      }
    }
  }

  /// Runs work that needs all members.
  /// - Throws: if a member exits before the work is done.
  func during<Result: Sendable>(
    _ work: @escaping @Sendable () async throws -> Result
  ) async throws -> Result {
    try await race(
      { try await work() },
      {
        for await end in self.failures.stream { throw ComdError.failed(end) }
        throw CancellationError()
      })
  }

  /// Waits up to a few seconds for all members to exit.
  func allEnded() async {
    for _ in 0..<60 where running.withLock({ $0.contains { $0.exit == nil } }) {
      try? await Task.sleep(for: .milliseconds(50))
    }
  }

  /// Terminates the members that are still running.
  func end() {
    let members = running.withLock { $0 }
    for member in members { member.end() }
    for member in members { _ = member.waitBlocking() }
  }
}
