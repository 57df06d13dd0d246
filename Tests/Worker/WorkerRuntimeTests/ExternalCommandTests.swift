import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdWorkerRuntime

@Suite("An external command", .timeLimit(.minutes(20)))
struct ExternalCommandTests {
  private let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func start(
    _ line: String, _ values: [String: String] = [:]
  ) throws -> ExternalCommand {
    try ExternalCommand(line, values, logPath: folder.path + "/log")
  }

  @Test("gets its arguments verbatim, and reports its exit code and last output")
  func values() async throws {
    let value = #"a "b" $(c) 'd' {port}"#
    let running = try start(
      "printf '%s\\n' {model} x{port}; exit 7", ["model": value, "port": "9"])
    let status = await running.wait()
    #expect(status == 7 && running.status == 7)
    #expect(
      running.ending(status).description.hasSuffix(
        #"exited with code 7; last output: a "b" $(c) 'd' {port} / x9"#))
  }

  @Test("is terminated with all its child processes")
  func stopped() async throws {
    let running = try start("sleep 61 & echo $!; echo $$; sleep 62")
    while running.lastLines(2).split(separator: "/").count < 2 {
      try await Task.sleep(for: .milliseconds(5))
    }
    let processes = running.lastLines(2).split(separator: " / ").compactMap { Int32($0) }
    #expect(processes.count == 2 && processes.allSatisfy { kill($0, 0) == 0 })
    running.stop()
    #expect(await running.wait() != 0)
    while processes.contains(where: isRunning) { try await Task.sleep(for: .milliseconds(5)) }
  }

  /// A process that has not been reaped yet still exists, as a zombie.
  private func isRunning(_ process: Int32) -> Bool {
    let state = FileManager.default.contents(atPath: "/proc/\(process)/stat")
    return state.map { !String(decoding: $0, as: UTF8.self).contains(") Z ") } ?? false
  }

  @Test("that is a server is restarted, and abandoned if it keeps exiting")
  func restarted() async throws {
    var log = Logger(label: "server")
    log.logLevel = .critical
    let server = try ExternalServer(
      "echo started; exit 3 # {port}", path: "model", folder: folder.path, log: log)
    _ = try await server.run()
    #expect(await server.keep()?.description.contains("exited with code 3;") == true)
    let written = try String(contentsOfFile: folder.path + "/server.log", encoding: .utf8)
    #expect(written == String(repeating: "started\n", count: 4))
  }
}
