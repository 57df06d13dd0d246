import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("An instruction file")
struct InstructionFileTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func records(_ text: String) throws -> [InstructionRecord] {
    try InstructionFile(folder.write("a.json", text)).map { try $0.get() }
  }

  private func problems(_ text: String) throws -> [DataProblem] {
    try InstructionFile(folder.write("a.json", text)).compactMap {
      if case .failure(let problem) = $0 { problem } else { nil }
    }
  }

  @Test("in LLaVA's format yields its questions, without answers or placeholders")
  func llava() throws {
    let found = try records(
      """
      [ {"id": "7", "image": "a.jpg", "conversations": [
          {"from": "human", "value": "<image>\\nWhat is it?"}, {"from": "gpt", "value": "A dog."},
          {"from": "human", "value": "And \\"this\\"?\\n"}, {"from": "gpt", "value": "{ [ a cat"}]},
        {"id": 8, "conversations": [{"from": "human", "value": "Hello"}]},
        {"image": "b/c.png", "type": "conv",
         "conversations": [{"from": "human", "value": "Where?\\n<image>"}]}
      ]
      """)
    #expect(found.map(\.texts) == [["What is it?", "And \"this\"?"], ["Hello"], ["Where?"]])
    #expect(found.map(\.images) == [["a.jpg"], [], ["b/c.png"]])
    #expect(found.map(\.name) == ["7", "8", "3"])
    #expect(found.map(\.number) == [1, 2, 3])
    #expect(found.map(\.line) == [1, 4, 5])
    #expect(found.map(\.type) == [.conversation, .conversation, .conversation])
  }

  @Test("gives each question its system prompt, its earlier turns and its reference")
  func context() throws {
    let found = try records(
      """
      {"images": ["a.jpg", "b.jpg"], "messages": [{"role": "system", "content": "S"},
        {"role": "user", "content": "Who?<image>"}, {"role": "assistant", "content": "Al"},
        {"role": "user", "content": "Why?"}, {"role": "assistant", "content": "So"},
        {"role": "user", "content": "<image>Here?"}]}
      """)[0]
    let first = "system: S | user: Who?[a.jpg]"
    #expect(
      found.withContext.map(\.written) == [
        first, first + " | assistant: Al | user: Why?",
        first + " | assistant: Al | user: Why? | assistant: So | user: [b.jpg]Here?",
      ])
    #expect(
      found.alone.map(\.written)
        == ["[a.jpg]Who?", "[a.jpg]Why?", "[b.jpg]Here?"].map { "system: S | user: " + $0 })
    #expect(found.questions.map(\.reference) == ["Al", "So", nil])
  }

  @Test(
    "has one instruction for each question that is not given as context",
    arguments: [
      (
        #"""
        {"image": "a.jpg", "conversations": [{"from": "human", "value": "A?"},
          {"from": "human", "value": "B?"}]}
        """#, ["user: [a.jpg]A?", "user: [a.jpg]B?"]
      ),
      (
        #"""
        {"prompt": [{"role": "user", "content": "A?"}, {"role": "assistant", "content": "a"},
          {"role": "user", "content": "B?"}], "completion": "b"}
        """#, ["user: A? | assistant: a | user: B?"]
      ),
      (
        #"""
        {"messages": [{"role": "user", "content": "A?"},
          {"role": "assistant", "content": "a", "weight": 0}, {"role": "user", "content": "B?"}]}
        """#, ["user: A? | assistant: a | user: B?"]
      ),
      (
        #"{"instruction": "B?", "system": "S", "history": [["A?", "a"]]}"#,
        ["system: S | user: A? | assistant: a | user: B?"]
      ),
      (
        #"{"image": "a.jpg", "system": "S", "messages": [{"role": "user", "content": "<image>"}]}"#,
        ["system: S | user: [a.jpg]"]
      ),
    ])
  func instructions(text: String, expected: [String]) throws {
    #expect(try records(text)[0].withContext.map(\.written) == expected)
  }

  @Test("may be JSON Lines, and flat")
  func lines() throws {
    let found = try records(
      """
      \u{feff}{"question_id": 3, "image": "a.jpg", "text": "One?", "category": "detail"}

      {"id": "complex_77k_1", "question": "Two?", "answer": "dropped"}
      {"instruction": "Three?", "type": "counting"}
      """)
    #expect(found.map(\.texts) == [["One?"], ["Two?"], ["Three?"]])
    #expect(found.map(\.name) == ["3", "complex_77k_1", "3"])
    #expect(found.map(\.type) == [.detail, .complexReasoning, InstructionType("counting")])
  }

  @Test("reports every invalid record with its number and line, and reads the others")
  func bad() throws {
    let text = """
      [{"id": "1", "conversations": [{"from": "human", "value": "ok"}]},
      {"id": "2"},
      {"id": "3", "conversations": [{"from": "human", "value": " <image> "}], "image": "a.jpg"},
      {"id": "4", "conversations": [{"from": "human", "value": "<image>\\nWhat?"}]},
      {"id": "5", "conversations": [{"from": "robot", "value": "What?"}]},
      {"id": "6", "conversations": [{"from": "gpt", "value": "What?"}]},
      {"id": "7", "conversations": [{"from": "human"}]},
      {"id": "8", "conversations": 5},
      {"id": "9", "conversations": nothing},
      {"id": "10", "conversations": [{"from": "human", "value": "ok"}]}]
      """
    let found = try problems(text)
    #expect(found.map(\.record) == [2, 3, 4, 5, 6, 7, 8, 9])
    #expect(found.map(\.line) == [2, 3, 4, 5, 6, 7, 8, 9])
    if case .unknownFormat = found[0].kind {} else { Issue.record("\(found[0])") }
    #expect(found[1].kind == .emptyQuestion(turn: 1))
    #expect(found[2].kind == .placeholderWithoutImage)
    #expect(found[3].kind == .unexpected("conversations[0].from \"robot\"", "human or gpt"))
    #expect(found[4].kind == .missing("a question in conversations"))
    #expect(found[5].kind == .missing("conversations[0].value"))
    if case .unexpected("conversations", _) = found[6].kind {
    } else {
      Issue.record("\(found[6])")
    }
    if case .notJSON = found[7].kind {} else { Issue.record("\(found[7])") }
    let file = folder.path + "/a.json"
    #expect(
      found[1].description
        == "\(file), record 3, line 3: has an empty question in turn 1: remove or fill it in")
    #expect(found.allSatisfy { $0.isRecordProblem })
    #expect(
      InstructionFile(file).filter { if case .success = $0 { true } else { false } }.count == 2)
  }

  @Test(
    "that is corrupt ends with a single file-level problem",
    arguments: [
      ("", "contains no records"), (" []", "contains no records"), ("\"a\"", "such as {"),
      ("[1]", "an object expected"), ("{\"question\": \"a\"} x", "an object expected"),
      ("[{\"question\": \"a\"} {\"question\": \"b\"}]", "a comma"),
      ("[{\"question\": \"a\"}", "a comma"), ("[{\"question\": \"a\"},]", "an object expected"),
      ("[{\"question\": \"a}]", "a closing quotation mark"),
    ])
  func broken(text: String, reason: String) throws {
    let found = try problems(text)
    #expect(found.count == 1)
    #expect(found.first?.description.contains(reason) == true, "\(found)")
  }

  @Test("that does not exist is reported")
  func missing() {
    let found = InstructionFile("/nowhere/a.json").map { $0 }
    guard case .failure(let problem)? = found.first, case .unreadable = problem.kind else {
      Issue.record("unreadable expected")
      return
    }
    #expect(found.count == 1)
  }

  @Test("yields the same records wherever a read boundary falls")
  func borders() throws {
    // Each read is 1 MiB: shift quotes, escapes and two-byte characters across the boundary.
    for shift in [0, 1, 2, 3, 5, 7] {
      let filler = String(repeating: "é\\\"", count: 262_140) + String(repeating: "x", count: shift)
      let found = try records(
        "[{\"question\": \"\(filler)\"}, {\"question\": \"last\"}]")
      #expect(found.count == 2)
      #expect(found[0].texts[0].utf8.count == 262_140 * 3 + shift)
      #expect(found[1].texts == ["last"])
    }
  }

  @Test("reads ScienceQA's questions unmodified", .needs(.data))
  func scienceQA() throws {
    let file = try Provision.data.path("scienceqa/test_4241.jsonl")
    let found = try InstructionFile(file).map { try $0.get() }
    #expect(found.count == 4241)
    #expect(found.filter { !$0.images.isEmpty }.count == 2017)
    #expect(found.allSatisfy { !$0.texts[0].contains("<image>") })
  }
}

extension InstructionRecord {
  /// The text of each question.
  var texts: [String] { alone.map { $0.last?.text ?? "" } }
  var alone: [[Message<String>]] { questions.map { $0.alone(images) } }
  var withContext: [[Message<String>]] { questions.map { $0.withContext(images) } }
}
