import ComdData
import ComdMessages
import TestSupport
import Testing

@Suite("Everything in a record of instructions")
struct RecordContentTests {
  private func read(_ text: String) throws -> InstructionRecord {
    let folder = try TemporaryFolder()
    var file = InstructionFile(try folder.write("records.jsonl", text))
    let first = file.next()
    return try #require(first).get()
  }

  @Test("includes the image of a preceding user message", arguments: ["", #", "Look.""#])
  func consecutiveUserMessages(text: String) throws {
    let record = try read(
      """
      {"messages": [{"role": "user", "content": [{"type": "image", "image": "a.png"}\(text)]},
        {"role": "user", "content": [{"type": "image", "image": "b.png"}, "Which?"]},
        {"role": "assistant", "content": "The first."}, {"role": "assistant", "content": 2}]}
      """)
    #expect(record.withContext.last == [.user("Which?", images: ["a.png", "b.png"])])
    #expect(record.questions.last?.reference == "The first.\n\n2")
  }

  @Test(
    "includes choices in any usual form",
    arguments: [
      #"{"A": "red", "B": "blue"}"#, #"{"label": ["A", "B"], "text": ["red", "blue"]}"#,
      #"[{"label": "A", "text": "red"}, {"label": "B", "text": "blue"}]"#,
    ])
  func choices(written: String) throws {
    let question = try read(#"{"question": "Q", "choices": \#(written), "answer": 1}"#).questions[0]
    #expect(
      question.alone([String]())[0].text.hasPrefix("Q\nA. red\nB. blue")
        && question.reference == "B")
  }

  @Test(
    "includes an answer that is not a string",
    arguments: [("3", "3"), ("2.50", "2.50"), ("true", "true"), (#"["2", "two", "two"]"#, "two")])
  func answers(written: String, reference: String) throws {
    #expect(
      try read(#"{"question": "Q", "answer": \#(written)}"#).questions[0].reference == reference)
  }

  @Test("includes a system prompt that is a list of parts")
  func system() throws {
    let record = try read(#"{"question": "Q", "system": [{"type": "text", "text": "S"}]}"#)
    #expect(record.withContext[0] == [.system("S"), .user("Q")])
  }

  @Test(
    "is used, or else the record is rejected with the field's name",
    arguments: [
      (#"{"question": "Q", "options": "['red', 'blue']"}"#, "options"),
      (#"{"question": "Q", "choices": ["red", "blue"], "answer": 2}"#, "answer 2"),
      (#"{"question": "Q", "answer": {"box": [1, 2]}}"#, "answer"),
      (#"{"prompt": [{"role": "assistant", "content": "A"}], "completion": "B"}"#, "end of prompt"),
      (#"{"messages": [{"role": "assistant", "content": "", "tool_calls": [{}]}]}"#, "tool_calls"),
    ])
  func rejected(text: String, field: String) {
    let problem = #expect(throws: DataProblem.self) { try read(text) }
    #expect(problem?.description.contains(field) == true)
  }
}
