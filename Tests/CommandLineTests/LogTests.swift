import ClusterFixtures
import Foundation
import Logging
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("A JSON log", .timeLimit(.minutes(20)))
struct LogTests {
  private func read(_ line: some StringProtocol) throws -> LogObject {
    let object = try JSONDecoder().decode(LogObject.self, from: Data(line.utf8))
    _ = try Date(object.time, strategy: Date.ISO8601FormatStyle(includingFractionalSeconds: true))
    return object
  }

  @Test("has one object per line, for the run and for its workers")
  func run() async throws {
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    let run = cluster.folder + "/run"
    let process = try ComdProcess(
      ["run", "--config", cluster.config, "--dir", run, "--workers", "1"], in: cluster.folder,
      logFormat: "json")
    #expect(await process.end().status == 0)
    let said = try await process.said().map(read)
    #expect(Set(said.map(\.label)) == ["comd", "coordinator"])
    #expect(said.contains { $0.message.hasPrefix("report: ") && $0.level == "info" })
    let log = try String(contentsOfFile: run + "/workers/w1/log.txt", encoding: .utf8)
    let worker = try log.split(separator: "\n").map(read)
    #expect(worker.contains { $0.label == "worker" })
  }

  @Test("includes errors")
  func error() async throws {
    let process = try ComdProcess(
      ["coordinator", "--config", "/not/there.yaml", "--dir", "/not/there"],
      in: NSTemporaryDirectory(), logFormat: "json")
    #expect(await process.end().status == 2)
    let said = try await process.said().map(read)
    #expect(said.map(\.level) == ["error"])
  }

  @Test("keeps quotes, line breaks and metadata")
  func object() throws {
    let line = LogObject(
      level: "warning", label: "worker", message: "a \"b\"\nc", metadata: ["fromWhom": "w1"]
    ).line
    let object = try read(line)
    #expect(!line.contains("\n") && object.message == "a \"b\"\nc")
    #expect(object.level == "warning" && object.metadata == ["fromWhom": "w1"])
  }
}

@Suite("The log file of a run")
struct LogFileTests {
  @Test("keeps the latest lines in two files of bounded size")
  func rotation() throws {
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    try Data().write(to: URL(filePath: cluster.folder + "/run.sqlite"))
    let log = LogFile(bytesMax: 1_000)
    log.begin(in: cluster.folder)
    for number in 0..<200 { log.append("\(number)", .info) }
    let texts = try [".1", ""].map {
      try String(contentsOfFile: cluster.folder + "/coordinator.log" + $0, encoding: .utf8)
    }
    #expect(texts[0].count >= 1_000 && texts.allSatisfy { $0.count < 1_050 })
    let numbers = texts.joined().split(separator: "\n").map { Int($0.split(separator: " ")[2]) }
    #expect(numbers == Array(200 - numbers.count..<200))
  }
}

@Suite("A worker's log")
struct WorkerLogTests {
  @Test("is emptied at its limit, and its end is kept beside it")
  func rotated() throws {
    let folder = try TemporaryFolder()
    let path = try folder.write("log.txt", "0123456789")
    rotateLog(path, bytesMax: 11)
    #expect(try String(contentsOfFile: path, encoding: .utf8) == "0123456789")
    rotateLog(path, bytesMax: 4)
    #expect(try String(contentsOfFile: path, encoding: .utf8).isEmpty)
    #expect(try String(contentsOfFile: path + ".1", encoding: .utf8) == "6789")
  }
}
