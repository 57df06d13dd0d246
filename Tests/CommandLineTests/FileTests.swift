import ComdCoordinatorRuntime
import ComdMessages
import ComdStore
import ComdTransformer
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import CommandLineTool
@testable import DeveloperTool

/// A folder that is removed when its test ends.
final class Scratch {
  let folder = FileManager.default.temporaryDirectory.appendingPathComponent(
    "comd-\(UUID().uuidString)")

  init() throws {
    try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
  }

  deinit { try? FileManager.default.removeItem(at: folder) }

  func path(_ name: String) -> String { folder.appendingPathComponent(name).path }

  /// Writes a file and returns its path.
  func file(_ name: String, _ text: String) throws -> String {
    try Data(text.utf8).write(to: folder.appendingPathComponent(name))
    return path(name)
  }
}

@Suite("Input supplied")
struct FileTests {
  let scratch: Scratch

  init() throws { scratch = try Scratch() }

  @Test("as an evaluation set with predictions is scored, and is unavailable without them")
  func evaluation() async throws {
    let questions = try scratch.file(
      "q.jsonl",
      "{\"id\": \"a\", \"question\": \"1?\", \"answer\": \"red\"}\n"
        + "{\"id\": \"b\", \"question\": \"2?\", \"answer\": \"two\"}\n")
    let predictions = try scratch.file("p.jsonl", "{\"id\": \"a\", \"answer\": \"Red.\"}\n")
    let words = ["eval", "exact-match", "--data", questions]
    let scored = try ComdProcess(
      words + ["--predictions", predictions, "--json"], in: scratch.folder.path)
    let end = await scored.end()
    #expect(end.status == 0)
    struct Score: Decodable { var items, correct: Int }
    let score = try JSONDecoder().decode(Score.self, from: Data(end.output.utf8))
    #expect(score.items == 2)
    #expect(score.correct == 1)
    #expect(await execute(words) == .usage)
    #expect(await execute(["eval", "exact-match", "--predictions", predictions]) == .usage)
  }

  @Test("as conversations must alternate; the image's position is kept")
  func conversations() throws {
    let file = try scratch.file(
      "c.json",
      """
      [{"image": "a.png", "conversations": [
         {"from": "human", "value": "What is it?\\n<image>"}, {"from": "gpt", "value": "A cat."},
         {"from": "human", "value": "Which?"}, {"from": "gpt", "value": "That."}]},
       {"conversations": [
         {"from": "human", "value": "Hello"}, {"from": "gpt", "value": "Hi"}]}]
      """)
    let image = try #require(Digest(hex: String(repeating: "ab", count: 32)))
    let read = try readConversations(file, image: image)
    #expect(
      read == [
        [
          Turn(
            question: "What is it?", answer: "A cat.", images: [image], placement: .afterQuestion),
          Turn(question: "Which?", answer: "That."),
        ], [Turn(question: "Hello", answer: "Hi")],
      ])
    let wrong = try scratch.file(
      "w.json", "[{\"conversations\": [{\"from\": \"gpt\", \"value\": \"Hi\"}]}]")
    let error = #expect(throws: ComdError.self) { try readConversations(wrong, image: nil) }
    #expect(error?.description.contains("record 1") == true)
  }

  @Test("as a run's folder is reported as text and as one HTML file")
  func report() async throws {
    _ = try scratch.file("report.json", exampleReport)
    let html = scratch.path("page/report.html")
    let words = ["report", "--dir", scratch.folder.path, "--html", html]
    let shown = await (try ComdProcess(words, in: scratch.folder.path)).end()
    #expect(shown.status == 0)
    #expect(shown.output.contains("1500 accepted in 1510 attempts"))
    #expect(shown.output.contains("counting_all"))
    let page = String(decoding: FileManager.default.contents(atPath: html) ?? Data(), as: UTF8.self)
    #expect(page.contains("Run: demo &lt;1&gt;</p>"))
  }
}

@Suite("An output path")
struct OutputTests {
  private let scratch: TemporaryFolder
  private let model: String

  init() throws {
    scratch = try TemporaryFolder()
    // The file only has to exist; nothing reads it.
    model = try scratch.write("model/config.json", "{}")
  }

  /// Command lines that write to `out`.
  private static func commands(_ model: String, _ out: String) -> [[String]] {
    [
      ["model", "convert", model, "--out", out],
      [
        "model", "assemble", "--language", model, "--vision", model, "--image-token", "x", "--out",
        out,
      ],
      ["export", "--dir", model, "--model", model, "--out", out],
      ["report", "--dir", model, "--html", out],
      ["shapes", "sample", "--out", out],
      ["parity", "logits", "--model", model, "--tokens", "1", "--out", out],
    ]
  }

  @Test("does not overwrite an existing file", arguments: 0..<6)
  func file(command: Int) async throws {
    let out = try scratch.write("mine", "mine")
    let words = Self.commands(scratch.path("model"), out)[command]
    #expect(
      await execute(words, root: words[0] == "parity" ? ComdDev.self : RootCommand.self) == .usage)
    #expect(FileManager.default.contents(atPath: out) == Data("mine".utf8))
  }

  @Test("does not overwrite an existing model, even if it is the source")
  func folder() async throws {
    for command in Self.commands(scratch.path("model"), scratch.path("model")).prefix(3) {
      #expect(await execute(command) == .usage, "\(command)")
    }
    #expect(FileManager.default.contents(atPath: model) == Data("{}".utf8))
  }

  @Test("may be an earlier HTML report, an empty file or a device")
  func replaced() throws {
    let page = try scratch.write(
      "page.html", reportPage(RunReport(json: Data(exampleReport.utf8), path: "")))
    #expect(isReportPage(page))
    #expect(
      !isReportPage(try scratch.write("own.html", "<!doctype html>\n<title>my report</title>")))
    try requireNew("--out", file: try scratch.write("empty", ""))
    try requireNew("--out", file: "/dev/null")
    try write(Data("x".utf8), toFile: "/dev/null")
    let link = scratch.path("link")
    try FileManager.default.createSymbolicLink(atPath: link, withDestinationPath: "/dev/null")
    try write(Data("x".utf8), toFile: link)
    #expect(try FileManager.default.destinationOfSymbolicLink(atPath: link) == "/dev/null")
  }
}

@Suite("A measurement")
struct MeasurementTests {
  @Test("reports the median of its runs")
  func middle() {
    #expect(median(ofSorted: []) == 0)
    #expect(median(ofSorted: [3]) == 3)
    #expect(median(ofSorted: [1, 2, 9]) == 2)
    #expect(median(ofSorted: [1, 2, 4, 9]) == 3)
  }

  @Test("counts the operations of SmolLM2-135M from its parameters")
  func operations() {
    let config = BenchShape.smolLM2.config
    // 2 × (106.2 M in matrices + 28.3 M in the output) for one token, without attention.
    let one = config.forwardOperations(length: 1, logits: 1)
    #expect(abs(one / 2 - 134.5e6) < 0.2e6)
    let twice = config.forwardOperations(length: 2, logits: 2)
    #expect(twice > 2 * one && twice < 2.001 * one)
  }

  @Test("uses the same tokens every time, from the whole vocabulary")
  func tokens() {
    let tokens = benchTokens(512, vocabulary: 1_000, seed: 3)
    #expect(tokens == benchTokens(512, vocabulary: 1_000, seed: 3))
    #expect(tokens != benchTokens(512, vocabulary: 1_000, seed: 4))
    #expect(tokens.allSatisfy { (0..<1_000).contains($0) })
    #expect(Set(tokens).count > 300)
  }
}
