import ClusterFixtures
import Foundation
import TestSupport
import Testing

/// The guides' commands, run verbatim. The teacher and the student are as small as possible, and
/// `$EDITOR` writes a config file that uses them. `python/tests` runs README and the tutorial.
@Suite("A guide", .timeLimit(.minutes(20)))
struct GuideTests {
  private let cluster: TinyCluster

  init() throws { cluster = try TinyCluster() }

  private func blocks(of page: String) throws -> [[String]] {
    let text = try String(contentsOf: repository.appending(path: page), encoding: .utf8)
    return text.components(separatedBy: "```sh\n").dropFirst().map { block in
      block.components(separatedBy: "```")[0].split(separator: "\n").map { line in
        line.components(separatedBy: "  #")[0].trimmingCharacters(in: .whitespaces)
      }
    }
  }

  /// The tiny cluster's settings with absolute paths, for a file in another folder.
  private func writeSettings() throws {
    let text = try String(contentsOfFile: cluster.config, encoding: .utf8)
      .replacing(/(path|instructions|images|captions): ([a-z])/) { match in
        "\(match.1): \(cluster.folder)/\(match.2)"
      }
    try Data(text.utf8).write(to: URL(filePath: cluster.folder + "/edited.yaml"))
  }

  private func start(_ line: String) throws -> (Process, AsyncStream<Int32>) {
    let process = Process()
    process.executableURL = URL(filePath: "/bin/bash")
    process.arguments = ["-c", "exec 2>>said; " + line]
    process.currentDirectoryURL = URL(filePath: cluster.folder)
    let program = try #require(Bundle.main.executableURL).deletingLastPathComponent().path
    let path = ProcessInfo.processInfo.environment["PATH"] ?? ""
    process.environment = ProcessInfo.processInfo.environment.merging(
      ["PATH": program + ":" + path, "EDITOR": "cp edited.yaml"]) { $1 }
    process.standardOutput = FileHandle.nullDevice
    let (ended, end) = AsyncStream.makeStream(of: Int32.self)
    process.terminationHandler = { process in
      end.yield(process.terminationStatus)
      end.finish()
    }
    try process.run()
    return (process, ended)
  }

  private func run(_ line: String) async throws {
    for await status in try start(line).1 {
      let said = (try? String(contentsOfFile: cluster.folder + "/said", encoding: .utf8)) ?? ""
      #expect(status == 0, "\(line)\n\(said.suffix(1_000))")
    }
  }

  @Test("leads from nothing to a fine-tuned student, command by command")
  func ownData() async throws {
    defer { cluster.remove() }
    try writeSettings()
    // The earlier blocks need the Hub and an endpoint; `HubTests` covers the run that they start.
    let lines = try #require(try blocks(of: "docs/open-ended.md").last)
    #expect(lines.count >= 4)
    for line in lines { try await run(line) }
    #expect(FileManager.default.fileExists(atPath: cluster.folder + "/runs/mine/student"))
  }

  @Test("works with a one-letter folder name")
  func shortName() async throws {
    defer { cluster.remove() }
    try await run("comd run --config \(cluster.config) --dir r --workers 1")
  }

  @Test("starts a coordinator and a worker that has nothing but its access file")
  func severalMachines() async throws {
    defer { cluster.remove() }
    let (control, bulk) = try await freePorts()
    try cluster.listen(control: control, bulk: bulk)
    try writeSettings()
    try await run("mkdir -p mine && cp edited.yaml mine/cluster.yaml")
    let blocks = try blocks(of: "docs/operations.md")
    let first = try #require(blocks.first)
    let second = try #require(blocks.dropFirst().first)
    #expect(first.count == 2 && second.count == 1)
    try await run(first[0].replacing("node0", with: "127.0.0.1"))
    let (coordinator, ended) = try start(first[1])
    defer { if coordinator.isRunning { coordinator.terminate() } }
    try await run("cp mine/keys/workers/w1.access .")
    try await run(second[0].replacing("/var/tmp/comd", with: "cache"))
    for await status in ended { #expect(status == 0) }
  }
}
