import ClusterFixtures
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("The dashboard's process", .timeLimit(.minutes(20)))
struct DashboardProcessTests {
  @Test("is restarted when it exits, and the restart is logged")
  func restart() async throws {
    let trial = try Trial(instructions: 4)
    defer { trial.cluster.remove() }
    _ = try await trial.makeKeys()
    let config = try String(contentsOfFile: trial.cluster.config, encoding: .utf8)
    try config.replacing("dashboard: none", with: #"dashboard: "127.0.0.1:0""#)
      .write(toFile: trial.cluster.config, atomically: true, encoding: .utf8)
    let run = try trial.coordinator()
    #expect(await run.line(containing: "watch the run at"))
    struct Page: Decodable { var process: Int32 }
    let file = URL(filePath: trial.run + "/dashboard.json")
    kill(try JSONDecoder().decode(Page.self, from: Data(contentsOf: file)).process, SIGKILL)
    #expect(await run.line(containing: "the dashboard ended with signal 9; it restarts"))
    #expect(await run.line(containing: "watch the run at"))
  }

  @Test("backs off longer after each early exit, up to a limit")
  func pauses() {
    var pauses = RestartPauses()
    let soon = (0..<12).map { _ in pauses.next(afterRunning: .seconds(2)) / .seconds(1) }
    #expect(soon.prefix(4) == [1, 2, 4, 8] && soon.suffix(2) == [300, 300])
    #expect(pauses.next(afterRunning: .seconds(3600)) == .seconds(1))
  }

  @Test("responds when there are more clients than its open-file limit")
  func manyClients() async throws {
    let folder = try TemporaryFolder()
    try folder.write("report.json", "{}  ")
    let page = try ComdProcess(
      ["dashboard", "--dir", folder.path, "--listen", "127.0.0.1:0", "--exit-with", "\(getpid())"],
      in: folder.path, setUp: "ulimit -n 60; unset SWIFT_BACKTRACE")
    #expect(await page.line(containing: "watch the run at"))
    let known = try String(contentsOfFile: folder.path("dashboard.json"), encoding: .utf8)
    // Core dumps are disabled, too, and a crash report shows no memory.
    let variables = try String(contentsOfFile: "/proc/\(page.pid)/environ", encoding: .utf8)
    #expect(variables.contains("SWIFT_BACKTRACE=registers=none"))
    let limits = try String(contentsOfFile: "/proc/\(page.pid)/limits", encoding: .utf8)
    #expect(limits.contains(#/Max core file size +[01] /#))
    let port = try #require(known.firstMatch(of: /localhost:(\d+)/).flatMap { UInt16($0.1) })
    var idle: [RawConnection] = []
    for _ in 0..<300 {
      idle.append(try RawConnection(port: port))
      await idle.last?.send("GET / HTTP/1.1\r\n")
    }
    // It still has file descriptors for its own work.
    let key = try #require(known.firstMatch(of: /#key=(\w+)/)).1
    let request =
      "GET /report.json HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer \(key)\r\n\r\n"
    #expect(try await exchange(request, port: port)?.body == "{}  ")
  }
}
