import ComdData
import TestSupport
import Testing

@Suite("A file of answers to an evaluation set")
struct AnswerFileTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  @Test("may name question and answer in two ways")
  func names() throws {
    let file = try folder.write(
      "p.jsonl", "{\"id\": 7.0, \"answer\": \"A\"}\n\n{\"question_id\": \"x\", \"text\": \"B\"}\n")
    #expect(try readAnswers(file) == ["7": "A", "x": "B"])
    let wrong = try folder.write("w.jsonl", "{\"id\": 7, \"answer\": \"A\"}\n{\"id\": 8}\n")
    let error = #expect(throws: DataProblem.self) { try readAnswers(wrong) }
    #expect(error?.line == 2)
  }

  @Test("may repeat an answer, but not contradict it")
  func repeated() throws {
    let lines = ["A", "A", "B"].map { "{\"id\": 7, \"answer\": \"\($0)\"}\n" }
    #expect(try readAnswers(folder.write("same.jsonl", lines[0] + lines[1])) == ["7": "A"])
    let other = try folder.write("other.jsonl", lines.joined())
    let error = #expect(throws: DataProblem.self) { try readAnswers(other) }
    #expect(error?.line == 3 && error?.description.contains("second, different answer") == true)
  }
}
