import ComdData
import ComdFormats
import ComdTransformer
import Foundation
import ModelTools
import TestSupport
import Testing

@testable import Comd
@testable import ComdStore
@testable import CommandLineTool

@Suite("A benchmark")
struct EvaluationCommandTests {
  let scratch: Scratch

  init() throws { scratch = try Scratch() }

  private struct Score: Decodable {
    var model, scored_by: String
    var items, unreadable, truncated: Int
    var notes: [String]
    var accuracy: Double?
    var by_category: [String: Double]
  }

  private func scores(_ words: [String]) async throws -> [Score] {
    let end = try await ComdProcess(["eval"] + words + ["--json"], in: scratch.folder.path).end()
    #expect(end.status == 0)
    return try end.output.split(separator: "\n").map {
      try JSONDecoder().decode(Score.self, from: Data($0.utf8))
    }
  }

  /// The choice is correct (1), yes is wrong (0), two of ten annotators agree
  /// (0.6), 3.4 is within 5 % of 3.5 (1), and one reply has no letter: 2.6 of 5.
  @Test("with rows of each kind gets the expected score")
  func kinds() async throws {
    let people = (["blue", "blue"] + (0..<8).map { "x\($0)" }).map { "'\($0)'" }
    let table = try scratch.file(
      "mixed.tsv",
      """
      index\tquestion\tA\tB\tanswer\tcategory
      1\tWhich?\tdog\tcat\tB\tchoice
      2\tIs it?\t\t\tNo\tyes-no
      3\tWhat colour?\t\t\t[\(people.joined(separator: ", "))]\tpeople
      4\tHow much?\t\t\t3.5\tnumber
      5\tWhich one?\tdog\tcat\tA\tchoice

      """)
    let replies = ["B. cat", "Yes", "Blue.", "3.4", "I cannot say."]
    let predictions = try scratch.file(
      "p.jsonl",
      replies.enumerated().map { "{\"id\": \"\($0 + 1)\", \"answer\": \"\($1)\"}\n" }.joined())
    let score = try #require(try await scores([table, "--predictions", predictions]).first)
    #expect(score.items == 5 && score.unreadable == 1)
    #expect(abs((score.accuracy ?? 0) - 2.6 / 5) < 1e-9)
    #expect(score.by_category["choice"] == 0.5 && score.by_category["number"] == 1)
    #expect(abs((score.by_category["people"] ?? 0) - 0.6) < 1e-9)
  }

  @Test("from the paper is printed in the paper's columns, with two decimals")
  func columns() async throws {
    let lines = (1...3).map { number in
      #"{"id": "\#(number)", "question": "Which?\nA. a\nB. b", "answer": "A"}"#
    }
    let questions = try scratch.file("q.jsonl", lines.joined(separator: "\n"))
    let predictions = try scratch.file("p.jsonl", #"{"id": "1", "answer": "The answer is A."}"#)
    let end = try await ComdProcess(
      [
        "eval", "scienceqa", "--data", questions, "--predictions", predictions, "--method", "mine",
      ], in: scratch.folder.path
    ).end()
    #expect(end.status == 0)
    let rows = end.output.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
    #expect(rows.contains { $0.starts(with: ["Method", "NAT"]) && $0.last == "Average" })
    #expect(rows.contains { $0.first == "mine" && $0.last == "33.33" })
  }

  @Test("tells models of one name apart by their folders")
  func names() {
    #expect(
      distinctNames(ofModels: ["runs/a/student", "runs/b/student/", "Qwen/Qwen2.5-3B", "m/q.gguf"])
        == ["a/student", "b/student", "Qwen2.5-3B", "q"])
    #expect(distinctNames(ofModels: ["a/m", "./a/m"]) == ["m", "m (2)"])
  }

  @Test("warns that the likelihood underrates a model that writes text before its letter")
  func lateLetters() {
    let item = EvaluationItem(
      name: "1", image: nil, question: "?", expected: .choice(letter: "A", choices: ["x", "y"]),
      categories: [])
    func note(_ reply: String) -> String? {
      likelihoodNote([EvaluationAnswer(id: "1", answer: reply)], [item])
    }
    #expect(note(" A. x") == nil && note("Answer: A") != nil)
  }

  @Test("asks with the chat template's system prompt, like `comd generate`, and counts truncation")
  func likeGenerate() async throws {
    let question = "what can be seen here ?"
    let model = [
      "--model", repository.appending(path: "Models/shapes/teacher").path, "--threads", "1",
      "--chat-template", "vicuna_v1_stop",
    ]
    let generated = try await ComdProcess(
      ["generate", "--prompt", question, "--max-new-tokens", "24"] + model, in: scratch.folder.path
    ).end().output.trimmingCharacters(in: .whitespacesAndNewlines)
    let record = try JSONEncoder().encode(["question": question, "answer": generated])
    let file = try scratch.file("own.jsonl", String(decoding: record, as: UTF8.self))
    let words = [file, "--answers", scratch.folder.path] + model
    #expect(try await scores(words + ["--max-new-tokens", "24"]).first?.accuracy == 1)
    // The second time, the reply comes from the saved answers.
    for _ in 1...2 {
      let short = try #require(try await scores(words + ["--max-new-tokens", "1"]).first)
      #expect(short.truncated == 1 && short.notes.contains { $0.contains("--max-new-tokens") })
    }
  }

  @Test("reuses saved answers only in the precision that they were computed in")
  func precisions() async throws {
    let file = try scratch.file("one.jsonl", #"{"question": "how many red", "answer": "1"}"#)
    let words = [
      file, "--model", repository.appending(path: "Models/shapes/student").path, "--threads", "1",
      "--max-new-tokens", "2", "--chat-template", "plain", "--answers", scratch.folder.path,
    ]
    var saved: [Int] = []
    for precision in ["auto", "f32", "bf16"] {
      _ = try await scores(words + ["--precision", precision])
      saved.append(try ledgerRows("one-student"))
    }
    #expect(saved == [1, 1, 2])
  }

  @Test("caches an image's features once for each different vision tower")
  func features() async throws {
    let small = try Model.load(repository.appending(path: "Models/shapes/student").path)
    var vlm = try #require(small.vlm)
    // Smaller towers are not cached.
    vlm.tower.intermediateSize = 8_192
    let image = repository.appending(path: "Tests/Fixtures/Formats/images/rgb.tif").path
    let record = #"{"question": "how many red", "answer": "1", "image": "\#(image)"}"#
    let cache = scratch.folder.path + "/cache"
    var words = [try scratch.file("one.jsonl", record), "--features", cache, "--threads", "1"]
    for (name, seed) in [("a", 1 as UInt64), ("b", 1), ("c", 2)] {
      try Model.random(
        .visionLanguage(vlm), RandomInitialisation(seed: seed), tokenizer: small.tokenizer,
        imageProcessor: small.imageProcessor
      ).save(folder: scratch.folder.path + "/" + name)
      words += ["--model", scratch.folder.path + "/" + name]
    }
    words += ["--answers", scratch.folder.path]
    _ = try await scores(words + ["--max-new-tokens", "1", "--chat-template", "plain"])
    let cached = try FileManager.default.contentsOfDirectory(atPath: cache)
    #expect(cached.count == 2)
  }

  /// - Parameter sql: runs first.
  private func ledgerRows(_ name: String, after sql: String = "") throws -> Int {
    let db = try Database(scratch.folder.path + "/\(name).answers.ledger")
    try db.execute(sql)
    return try db.count("SELECT count(*) FROM results")
  }

  @Test("scores by generated reply and by the most likely letter, and runs each question once")
  func model() async throws {
    let world = repository.appending(path: "Models/shapes/student").path
    let lines = (1...3).map { number in
      #"{"id": "\#(number)", "question": "how many red\nA. 1\nB. \#(number + 1)", "answer": "A"}"#
    }
    let questions = try scratch.file("q.jsonl", lines.joined(separator: "\n"))
    let words = [
      questions, "--model", world, "--threads", "1", "--max-new-tokens", "4",
      "--chat-template", "plain",
      "--answers", scratch.folder.path,
    ]
    let first = try await scores(words)
    #expect(first.map(\.scored_by) == ["reply", "likelihood"])
    #expect(first.allSatisfy { $0.items == 3 && $0.model == "student" })
    #expect(first.last?.unreadable == 0)
    let kept = scratch.folder.path + "/q-student.answers.jsonl"
    let answers = try String(contentsOfFile: kept, encoding: .utf8)
    #expect(answers.split(separator: "\n").count == 3)
    // What the ledger has is not generated again, and what it lacks is.
    let change = "DELETE FROM results WHERE id = 1; UPDATE results SET text = 'saved'"
    #expect(try ledgerRows("q-student", after: change) == 5)
    _ = try await scores(words)
    #expect(try String(contentsOfFile: kept, encoding: .utf8).ranges(of: "saved").count == 5)
    #expect(try ledgerRows("q-student") == 6)
    // A file of the user's is not replaced.
    try Data("notes\n".utf8).write(to: URL(filePath: kept))
    #expect(try await ComdProcess(["eval"] + words, in: scratch.folder.path).end().status == 2)
  }
}
