import ClusterFixtures
import Foundation
import Settings
import Store
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool
@testable import CoordinatorRuntime

/// Each release adds a finished and a stopped run to `Tests/Fixtures/Runs`, with their models and
/// data. These archives never change: they represent the runs on users' disks.
@Suite("The runs of a released version", .timeLimit(.minutes(5)))
struct EarlierRunTests {
  private static let folder = fixture("Runs")
  private static let archives =
    ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? [])
    .filter { $0.hasSuffix(".tar.gz") }.sorted()

  @Test(
    "are reported, exported, and resumed to the student that the release produced",
    arguments: archives
  )
  func opened(archive: String) async throws {
    let place = try TemporaryFolder()
    try tar("-xzf", "\(Self.folder)/\(archive)", "-C", place.path)
    let (finished, stopped) = (place.path("finished"), place.path("stopped"))
    func comd(_ words: String...) async throws -> (output: String, history: RunHistory) {
      let process = try ComdProcess(words, in: place.path, log: "trace")
      let (said, end) = (await process.said(), await process.end())
      try #require(end.status == 0, "\(words): \(said.suffix(10).joined(separator: "\n"))")
      return (end.output, RunHistory(said))
    }
    // The run was created in another folder, and is now given as a relative path.
    let depth = FileManager.default.currentDirectoryPath.split(separator: "/").count
    let relative = String(repeating: "../", count: depth) + finished.dropFirst()
    let report = try await comd("report", "--dir", relative).output
    #expect(report.contains("assessing"))
    #expect(report.contains("student: \(relative)/student\n"))
    let unfinished = try await comd("report", "--dir", stopped).output
    #expect(unfinished.contains("student: \(stopped)/student\n"))
    #expect(unfinished.contains("comd export") && !report.contains("comd export"))
    #expect(try await comd("show", "1", "--dir", finished).output.contains("teacher"))
    _ = try await comd(
      "export", "--dir", stopped, "--model", place.path("student"), "--out", place.path("so-far"))

    // A renamed field would no longer be compared.
    let pinned: [String: String] = try #require(try RunStore(reading: stopped).value(Fact.method))
    let present = try ClusterSettings.load(file: place.path("cluster.yaml")).pinnedDigests
    #expect(pinned.keys.filter { present[$0] == nil && !$0.hasPrefix("content of ") } == [])

    let resumed = try await comd("run", "--config", place.path("cluster.yaml"), "--dir", stopped)
    #expect(try Student(of: stopped) == Student(of: finished))
    // The run resumed from its checkpoint, without querying the teacher again.
    #expect(
      try RunReport(runFolder: stopped).jobs?.accepted
        == RunReport(runFolder: finished).jobs?.accepted)
    #expect(!resumed.history.phases.contains("answering 1"))
    #expect(resumed.history.stepCount(of: "fine-tuning 1") > 0)
    #expect(resumed.history.steps["fine-tuning 1 step 0"] == nil)
    withExtendedLifetime(place) {}
  }

  @Test("exist for the current version, and are created if they are missing")
  func recorded() async throws {
    let archive = comdVersion.split(separator: ".").prefix(2).joined(separator: ".") + ".tar.gz"
    if Self.archives.contains(archive) { return }
    let cluster = try TinyCluster(finetune: "num_train_epochs: 3,")
    defer { cluster.remove() }
    let words = ["run", "--config", cluster.config, "--workers", "1", "--dir"]
    let finished = try ComdProcess(words + [cluster.folder + "/finished"], in: cluster.folder)
    try #require(await finished.end().status == 0)
    let stop = Reaction(texts: ["durable: fine-tuning 1 checkpoint"]) { kill($0, SIGTERM) }
    let stopped = try ComdProcess(
      words + [cluster.folder + "/stopped"], in: cluster.folder, log: "trace", reaction: stop)
    try #require(await stopped.end().status == 130)
    try tar(
      "-czf", "\(Self.folder)/\(archive)", "-C", cluster.folder, "--owner=0", "--group=0",
      "--exclude=out-*", "--exclude=keys", "--exclude=workers", ".")
    Issue.record("Tests/Fixtures/Runs/\(archive) was missing and has been made: commit it")
  }

  func tar(_ arguments: String...) throws {
    let process = try Process.run(URL(filePath: "/bin/tar"), arguments: arguments)
    process.waitUntilExit()
    try #require(process.terminationStatus == 0)
  }
}
