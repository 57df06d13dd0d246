import ClusterFixtures
import Foundation
import ComdSettings
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("The user's files", .timeLimit(.minutes(20)))
struct UserFilesTests {
  @Test("are found through ~ in flags and in settings, also if HOME is not the user's own folder")
  func home() async throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let text = try String(contentsOfFile: cluster.config, encoding: .utf8)
    try #require(text.contains("path: student"))
    try Data(text.replacing("path: student", with: "path: ~/student").utf8)
      .write(to: URL(filePath: cluster.folder + "/home.yaml"))
    let process = try ComdProcess(
      ["data", "check", "--config=~/home.yaml"], in: cluster.folder,
      variables: ["HOME": cluster.folder])
    let said = await process.said()
    #expect(await process.end().status == 0, "\(said)")
  }

  @Test("are not confused with text or URLs on the command line")
  func text() {
    let kept = [
      "--prompt", "~/a", "--prompt=a/../b", "--system-prompt", "~/a", "--teacher",
      "http://h/a/../v1", "--json",
    ]
    #expect(withPathsResolved(kept + ["/a/../b", "--dir=/a/../b"]) == kept + ["/b", "--dir=/b"])
  }

  @Test(
    "give a run a valid name, whatever its folder is called",
    arguments: [("runs/Übung 2/", "Ubung-2"), ("a.b_c", "a.b_c"), ("実験", "run"), (".x: y", "x-y")])
  func names(folder: String, name: String) { #expect(runName(ofFolder: folder) == name) }

  @Test("include the student: an edit changes no other file, and a rerun keeps it")
  func editedStudent() async throws {
    let trial = try Trial(instructions: 4)
    defer { trial.cluster.remove() }
    #expect(try await trial.wholeRun(workers: 1).end().status == 0)
    let config = trial.run + "/student/config.json"
    let edited = try Data(contentsOf: URL(filePath: config)) + Data("\n\n".utf8)
    try edited.write(to: URL(filePath: config))
    let again = try trial.wholeRun(workers: 1)
    #expect(await again.said().contains { $0.contains("config.json has been changed") })
    #expect(await again.end().status == 0)
    let same = try FileManager.default.subpathsOfDirectory(atPath: trial.run).filter {
      FileManager.default.contents(atPath: trial.run + "/" + $0) == edited
    }
    #expect(same == ["student/config.json"])
  }
}
