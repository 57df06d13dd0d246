import ComdFormats
import ComdMessages
import ComdPlatform
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("comd predict", .timeLimit(.minutes(20)))
struct PredictTests {
  private let folder: TemporaryFolder
  private var out: String { folder.path("answers.jsonl") }

  init() throws {
    folder = try TemporaryFolder()
    try FileManager.default.createDirectory(
      atPath: folder.path("photos/inner"), withIntermediateDirectories: true)
    for (number, name) in ["a.png", "b.png", "inner/c.png"].enumerated() {
      try add(name, priorImage(100 + number).png())
    }
  }

  private func add(_ name: String, _ bytes: some Sequence<UInt8>) throws {
    try Data(bytes).write(to: URL(filePath: folder.path("photos/" + name)))
  }

  private func predict(_ options: String...) async -> CommandLineTool.ExitStatus {
    await execute(
      ["predict", fixture("Transformer/smolvlm"), folder.path("photos"), "--out", out]
        + ["--prompt", "What?", "--threads", "1"] + options)
  }

  private func lines() throws -> [[String: Any]] {
    try Data(contentsOf: URL(filePath: out)).split(separator: UInt8(ascii: "\n")).map {
      try #require(JSONSerialization.jsonObject(with: $0) as? [String: Any])
    }
  }

  @Test("writes the most probable choice for each readable image, in the order of their names")
  func choices() async throws {
    try add("aa.png", priorImage(1).png().prefix(100))
    try add("notes.txt", "text".utf8)
    var found: [[String: Double]] = []
    for flag in ["--calibration", "--no-calibration"] {
      #expect(await predict("--choices", "cat, dog,bird", flag) == .done)
      #expect(try lines().map { $0["image"] as? String } == ["a.png", "b.png", "inner/c.png"])
      for line in try lines() {
        let all = try #require(line["probabilities"] as? [String: Double])
        #expect(Set(all.keys) == ["cat", "dog", "bird"])
        #expect(all[line["answer"] as? String ?? ""] == all.values.max())
        #expect(line["confidence"] as? Double == all.values.max())
        found.append(all)
      }
      try FileManager.default.removeItem(atPath: out)
    }
    #expect(found[0] != found[1] && found.prefix(3) != found.suffix(3))
  }

  @Test("writes a document of the schema as an object, and marks answers that reach the limit")
  func schemaAndText() async throws {
    let schema = folder.path("schema.json")
    try Data(#"{"properties": {"red": {"type": "boolean"}}}"#.utf8).write(to: URL(filePath: schema))
    #expect(await predict("--schema", schema) == .done)
    #expect(try lines().count { ($0["answer"] as? [String: Bool])?["red"] != nil } == 3)
    try FileManager.default.removeItem(atPath: out)
    #expect(await predict("--max-new-tokens", "2") == .done)
    #expect(try lines().count { $0["truncated"] as? Bool == true && $0["confidence"] != nil } == 3)
  }

  @Test("resumes after a cut at any place with the same file, and adds new images")
  func resumes() async throws {
    #expect(await predict("--choices", "red,blue") == .done)
    let whole = try Data(contentsOf: URL(filePath: out))
    let first = try #require(whole.firstIndex(of: UInt8(ascii: "\n")))
    for length in [5, first, first + 1, first + 9, whole.count] {
      try whole.prefix(length).write(to: URL(filePath: out))
      #expect(await predict("--choices", "red,blue") == .done)
      #expect(try Data(contentsOf: URL(filePath: out)) == whole, "\(length) bytes")
    }
    try add("0.png", priorImage(7).png())
    #expect(await predict("--choices", "red,blue") == .done)
    #expect(try lines().dropFirst(3).map { $0["image"] as? String } == ["0.png"])
  }

  @Test("answers a folder whose first images an endpoint rejects")
  func rejected() async throws {
    let blocked = Set((0..<12).map { Data(priorImage(8 * $0 + 6).png()).base64EncodedString() })
    for number in 0..<12 { try add("0-\(number).png", priorImage(8 * number + 6).png()) }
    for number in 12..<120 { try add("z-\(number).png", priorImage(8 * number + 6).png()) }
    let server = try ScriptedServer { _, body in
      blocked.contains(where: body.contains) ? .json("{}", status: 400) : .json(completion("red"))
    }
    defer { server.close() }
    let status = await execute([
      "predict", server.url, folder.path("photos"), "--out", out, "--teacher-model", "m",
      "--prompt", "What?", "--choices", "red,blue",
    ])
    #expect(try status == .done && lines().count == 111)
  }

  @Test("writes a probability with four significant digits")
  func digits() {
    var random = SeededRandom(seed: 1)
    let drawn = (0..<10_000).map { _ in exp(-40 * random.unit() * random.unit()) }
    for value in [0, 1, 0.5, 0.99996, 0.099996, 1e-4, 9.9996e-5, 1e-5, 1e-100] + drawn {
      #expect(JSONValue.probability(value) == .literal(String(format: "%.4g", value)))
    }
  }

  @Test("does not send a refused parameter again when it resumes")
  func refusedBefore() async throws {
    let server = try ScriptedServer { _, body in
      body.contains(#""max_tokens""#)
        ? .json(#"{"error": "max_tokens is unsupported"}"#, status: 400) : .json(completion("red"))
    }
    defer { server.close() }
    for number in 0..<2 {
      try add("new-\(number).png", priorImage(200 + number).png())
      let status = await execute([
        "predict", server.url, folder.path("photos"), "--out", out, "--teacher-model", "m",
        "--prompt", "What?",
      ])
      #expect(try status == .done && lines().count == 4 + number)
    }
    #expect(server.requests.count { $0.contains(#""max_tokens""#) } == 1)
  }

  @Test("asks an endpoint about the other images while the reply about one does not come")
  func stalled() async throws {
    for number in 0..<27 { try add("z-\(number).png", priorImage(8 * number + 206).png()) }
    let asked = Mutex<[String]>([])
    let others = DispatchGroup()
    let waitedInVain = Mutex(false)
    for _ in 0..<30 { others.enter() }
    let server = try ScriptedServer { _, body in
      let isSecond = asked.withLock { asked in
        if body.contains("base64"), !asked.contains(body) {
          asked.append(body)
          others.leave()
        }
        return asked.dropFirst().first == body
      }
      if isSecond, others.wait(timeout: .now() + 60) == .timedOut {
        waitedInVain.withLock { $0 = true }
      }
      return .json(completion("red"))
    }
    defer { server.close() }
    let status = await execute([
      "predict", server.url, folder.path("photos"), "--out", out, "--teacher-model", "m",
      "--prompt", "What?",
    ])
    #expect(try status == .done && lines().count == 30 && !waitedInVain.withLock { $0 })
  }

  @Test("removes the scratch folders of killed processes, but none that may be in use")
  func scratch() throws {
    let command = "test-\(UUID())"
    let paths = ["comd-scratch-", "comd-"].map {
      NSTemporaryDirectory() + $0 + "\(command)-\(UUID())"
    }
    for path in paths { try #require(mkdir(path, 0o700) == 0) }
    defer { for path in paths { rmdir(path) } }
    let inUse = try [ScratchFolder(for: command), ScratchFolder(for: command)]
    let all = paths + inUse.map(\.path)
    #expect(all.map(FileManager.default.fileExists) == [false, true, true, true])
    for folder in inUse { folder.remove() }
    #expect(all.map(FileManager.default.fileExists) == [false, true, false, false])
  }

  @Test("leaves a file alone that has other answers, or other content")
  func otherFile() async throws {
    #expect(await predict("--choices", "red,blue") == .done)
    let before = try Data(contentsOf: URL(filePath: out))
    #expect(await predict("--choices", "red,green") == .usage)
    try FileManager.default.removeItem(atPath: out + ".settings")
    #expect(await predict("--choices", "red,blue") == .usage)
    #expect(try Data(contentsOf: URL(filePath: out)) == before)
  }
}
