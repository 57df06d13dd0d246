import ClusterFixtures
import ComdPlatform
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

private let secret = "madeUp0123456789abcdef"

@Suite("A secret", .timeLimit(.minutes(20)))
struct SecretsTests {
  @Test(
    "on the command line reaches the endpoint, but no file, message or process list",
    arguments: [
      ["http://me:\(secret)@HOST/\(secret)/v1?key=\(secret)"],
      ["http://HOST/v1", "--teacher-api-key=\(secret)"],
    ])
  func commandLine(teacher: [String]) async throws {
    let cluster = try TinyCluster(instructions: 4)
    defer { cluster.remove() }
    let running = Mutex<Int32>(0)
    let listed = Mutex("")
    // The server quotes the secret in an error and in its answers.
    let server = try ScriptedServer { number, body in
      let line = FileManager.default.contents(atPath: "/proc/\(running.withLock { $0 })/cmdline")
      listed.withLock { $0 += String(decoding: line ?? Data(), as: UTF8.self) }
      if body.hasPrefix("get ") { return .json(#"{"data": [{"id": "big"}]}"#) }
      if number == 2 { return .json(#"{"error": {"message": "\#(secret)"}}"#, status: 500) }
      return .json(completion(body.contains("score") ? "9 2" : "Is q\(number) near \(secret)?"))
    }
    defer { server.close() }
    let run = cluster.folder + "/Übung 2"
    var arguments = ["run", "--teacher"]
    arguments += teacher.map { $0.replacing("HOST", with: "127.0.0.1:\(server.port)") }
    arguments += ["--student", "\(cluster.folder)/student", "--images", "\(cluster.folder)/images"]
    arguments += [
      "--instructions-per-image", "1", "--dir", run, "--workers", "1", "--threads", "1",
    ]
    // The second command resumes the run.
    for _ in 0..<2 {
      let process = try running.withLock { running in
        let process = try ComdProcess(arguments, in: cluster.folder, log: "trace")
        running = process.pid
        return process
      }
      let said = await process.said().joined(separator: "\n")
      let (status, output) = await process.end()
      #expect(status == 0 && !(said + output).contains(secret), "\(said)")
    }
    let first = try #require(server.requests.first)
    #expect(first.contains(teacher.count == 1 ? "/v1/models?key=madeup" : "bearer madeup"))
    #expect(first.contains("authorization: basic") == (teacher.count == 1))
    let processList = listed.withLock { $0 }
    #expect(processList.contains("--teacher") && !processList.contains(secret))
    for name in try FileManager.default.subpathsOfDirectory(atPath: run) {
      let bytes = FileManager.default.contents(atPath: run + "/" + name)
      #expect(bytes?.range(of: Data(secret.utf8)) == nil, "\(name)")
    }
  }

  @Test(
    "is not quoted by the error about a command line",
    arguments: [
      ["generate", "--prompt", "a", "--model", "http://me:\(secret)@h/v1"],
      ["run", "--teacher", "h:8000/v1?key=\(secret)"],
      ["run", "--teacher", "me:\(secret)@h/v1"], ["run", "--config", "c", "sk-\(secret)"],
      ["run", "--student", ".", "--images", ".", "--teacher", "http://me:\(secret)#@h/v1"],
      [
        "run", "--student", ".", "--images", ".", "--teacher", "http://127.0.0.1:1/v1",
        "--teacher-api-key", "env:\(secret)",
      ],
    ])
  func usage(arguments: [String]) async throws {
    let folder = try TemporaryFolder()
    let process = try ComdProcess(arguments, in: folder.path, setUp: "cd '\(folder.path)'")
    let said = await process.said().joined()
    #expect(await process.end().status != 0 && !said.isEmpty && !said.contains(secret), "\(said)")
    #expect(!FileManager.default.fileExists(atPath: folder.path("runs")))
  }

  @Test("in a proxy's URL is not quoted by the error about that URL")
  func proxy() async throws {
    let folder = try TemporaryFolder()
    let process = try ComdProcess(
      ["model", "info", "owner/tiny"], in: folder.path,
      variables: [
        "HF_HOME": folder.path, "HF_HUB_OFFLINE": "0", "no_proxy": "", "NO_PROXY": "",
        "HF_ENDPOINT": "http://me:\(secret)@hub.invalid", "http_proxy": "http://me:\(secret)@h:x",
      ], reaction: Reaction(texts: ["retrying"]) { kill($0, SIGKILL) })
    let said = await process.said().joined()
    #expect(said.contains("proxy") && !said.contains(secret), "\(said)")
  }
}
