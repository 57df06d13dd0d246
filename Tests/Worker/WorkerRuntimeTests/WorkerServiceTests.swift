import ComdWire
import Foundation
import Logging
import Testing

@testable import ComdWorkerRuntime

@Suite("A worker", .timeLimit(.minutes(20)))
struct WorkerServiceTests {
  @Test("without a coordinator times out, and reports the address it tried")
  func noCoordinator() async throws {
    let folder = NSTemporaryDirectory() + "worker-\(UUID().uuidString)"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    // Nothing listens on port 1.
    let access = AccessFile(
      worker: "w1", keys: try .generate(),
      coordinatorPublicKey: try CurveKeyPair.generate().publicKey,
      control: "tcp://127.0.0.1:1", bulk: "tcp://127.0.0.1:1")
    let service = WorkerService(
      WorkerOptions(access: access, folder: folder, threads: 1, awayMax: .milliseconds(200)),
      log: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    let error = await #expect(throws: WorkerError.self) { try await service.run() }
    #expect(error?.description.contains("tcp://127.0.0.1:1") == true)
    #expect(error?.isRefusal == false)
  }
}
