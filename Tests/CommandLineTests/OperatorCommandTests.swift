import ClusterFixtures
import Comd
import ComdSharedSteps
import ComdStore
import Foundation
import TestSupport
import Testing

@Suite("An operator", .timeLimit(.minutes(20)))
struct OperatorCommandTests {
  @Test("inspects a live run, drains its worker, backs it up, and finishes the run from the backup")
  func liveRun() async throws {
    let trial = try Trial(instructions: 12)
    defer { trial.cluster.remove() }
    func ask(_ words: String..., of run: String = trial.run) async throws -> String {
      let process = try ComdProcess(words + ["--dir", run], in: trial.folder)
      let said = await process.said()
      let end = await process.end()
      #expect(end.status == 0, "\(words): \(said.suffix(5))")
      return end.output
    }
    try trial.cluster.removeCaptions()
    let keys = try await trial.makeKeys()
    let coordinator = try trial.coordinator()
    try #require(await coordinator.line(containing: "phase: evaluating 0"))
    #expect(try await ask("explain").contains("no worker"))
    #expect(try await ask("show", "1").contains("teacher: no answer"))

    // While the run is paused, it cannot finish before the worker is drained.
    _ = try await ask("pause")
    let worker = try trial.worker("w1", keys: keys)
    try #require(await coordinator.line(containing: " joined"))
    #expect(try await ask("explain", "w1").contains("the run is paused"))
    let metrics = try await metrics(of: trial)
    #expect(metrics.contains("\ncomd_paused 1") && metrics.contains(#"worker="w1""#), "\(metrics)")
    _ = try await ask("drain", "w1")
    #expect(await worker.end().status == 0)
    _ = try await ask("resume")

    let copy = trial.folder + "/copy"
    _ = try await ask("backup", "--to", copy)
    kill(coordinator.pid, SIGTERM)
    #expect(await coordinator.end().status == 130)
    _ = try await ask("run", "--config", trial.cluster.config, "--workers", "1", of: copy)
    #expect(try RunReport(runFolder: copy).jobs?.lost == 0)
    let shown = try await ask("show", "1", of: copy)
    #expect(shown.contains("teacher: ") && !shown.contains("teacher: no answer"))
  }

  /// What `comd dashboard` serves at `/metrics`.
  private func metrics(of trial: Trial) async throws -> String {
    let dashboard = try trial.start(
      "dashboard", "--dir", trial.run, "--listen", "127.0.0.1:0",
      "--exit-with", "\(getpid())")
    defer { kill(dashboard.pid, SIGTERM) }
    try #require(await dashboard.line(containing: "watch the run at"))
    let known = try String(contentsOfFile: trial.run + "/dashboard.json", encoding: .utf8)
    let port = try #require(known.firstMatch(of: /localhost:(\d+)/).flatMap { UInt16($0.1) })
    let request = "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"
    return try #require(try await exchange(request, port: port)?.body)
  }
}
