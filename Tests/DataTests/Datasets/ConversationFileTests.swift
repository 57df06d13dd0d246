import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("A conversation file")
struct ConversationFileTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func read(_ text: String) throws -> [Result<ConversationRecord, DataProblem>] {
    try Array(ConversationFile(folder.write("a.json", text)))
  }

  @Test("yields questions with their answers, and the image placement")
  func turns() throws {
    let found = try read(
      """
      [{"image": "a.jpg", "conversations": [
         {"from": "system", "value": "Be kind."},
         {"from": "human", "value": "<image>\\nWhat is it?"}, {"from": "gpt", "value": " A dog. "},
         {"from": "user", "value": "Why?"}, {"from": "assistant", "value": "It barks."}]},
       {"image": "b.png", "conversations": [
         {"from": "human", "value": "Where?\\n<image>"}, {"from": "gpt", "value": "There."}]},
       {"conversations": [
         {"from": "human", "value": "Hello"}, {"from": "gpt", "value": "Hello!"}]}]
      """
    ).map { try $0.get() }
    #expect(
      found.flatMap(\.turns).map(\.prompt.written) == [
        "system: Be kind. | user: [a.jpg]What is it?", "user: Why?", "user: Where?[b.png]",
        "user: Hello",
      ])
    #expect(
      found.map { $0.turns.map(\.answer) } == [["A dog.", "It barks."], ["There."], ["Hello!"]])
    #expect(found.map(\.number) == [1, 2, 3] && found.map(\.line) == [1, 5, 7])
  }

  @Test(
    "reports a record that is not a conversation",
    arguments: [
      (#"{"question": "What?"}"#, .missing("the last answer in the record")),
      (
        #"{"conversations": [{"from": "human", "value": "What?"}]}"#,
        .missing("the last answer in conversations")
      ),
      (
        #"{"conversations": [{"from": "gpt", "value": "Well."}]}"#,
        .unexpected(#""gpt" in conversations[0]"#, "human")
      ),
      (
        #"""
        {"conversations": [{"from": "human", "value": "A?"}, {"from": "human", "value": "B?"}]}
        """#, .unexpected(#""human" in conversations[1]"#, "gpt")
      ),
      (
        #"{"conversations": [{"from": "human", "value": " "}, {"from": "gpt", "value": "B"}]}"#,
        .emptyQuestion(turn: 1)
      ),
      (
        #"{"conversations": [{"from": "human", "value": "A"}, {"from": "gpt", "value": " "}]}"#,
        .emptyAnswer(turn: 1)
      ),
      (
        #"""
        {"conversations": [{"from": "human", "value": "<image>\nA"}, {"from": "gpt", "value": "B"}]}
        """#, .placeholderWithoutImage
      ),
    ] as [(String, DataProblem.Kind)])
  func bad(_ text: String, _ kind: DataProblem.Kind) throws {
    let found = try read(text)
    #expect(found.count == 1)
    #expect(throws: DataProblem(file: folder.path + "/a.json", record: 1, line: 1, kind)) {
      try found[0].get()
    }
  }
}
