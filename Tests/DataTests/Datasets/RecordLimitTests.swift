import ComdData
import Foundation
import TestSupport
import Testing

@Suite("A limit on records")
struct RecordLimitTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  /// The problem of a record. The one after it has to be read in any case.
  private func problem(_ fields: String) throws -> DataProblem? {
    let file = try folder.write("a.jsonl", "{\(fields)}\n{\"question\": \"Next?\"}\n")
    let found = Array(InstructionFile(file))
    #expect(try found.count == 2 && found[1].get().texts == ["Next?"])
    if case .failure(let problem)? = found.first { return problem }
    return nil
  }

  private static func list(_ item: String, _ count: Int) -> String {
    "[" + repeatElement(item, count: count).joined(separator: ",") + "]"
  }

  private static func fields(with count: Int, of limit: RecordLimit) -> String {
    switch limit {
    case .textBytes: #""hint": "h", "question": "\#(String(repeating: "a", count: count - 1))""#
    case .messages: #""messages": "# + list(#"{"role": "user", "content": "Q"}"#, count)
    case .parts: #""messages": [{"role": "user", "content": \#(list(#""Q""#, count))}]"#
    case .images: #""question": "Q", "images": "# + list(#""a""#, count)
    default: #""question": "Q", "unused": ["abc\#(String(repeating: "\\u0301", count: count))d"]"#
    }
  }

  @Test(
    "admits its own number, and is named for one more",
    arguments: [RecordLimit.textBytes, .messages, .parts, .images, .marks])
  func boundary(limit: RecordLimit) throws {
    #expect(try problem(Self.fields(with: limit.most, of: limit)) == nil)
    let found = try problem(Self.fields(with: limit.most + 1, of: limit))
    #expect(found?.kind == .overLimit(limit))
    #expect(found?.description.contains("limit of \(limit.most) ") == true)
  }

  @Test("counts the values of unused fields, but not the commas and brackets in a text")
  func values() throws {
    let question = #""question": "Q \", [1, 2]", "unused": "#
    #expect(try problem(question + Self.list("[]", 1_000_000 - 3)) == nil)
    let found = try problem(question + Self.list("[]", 1_000_000 - 2))
    #expect(found?.kind == .tooComplex("at most 1000000 values"))
  }

  @Test("on nesting is not called invalid JSON")
  func levels() throws {
    let nested = String(repeating: "[", count: 128) + String(repeating: "]", count: 128)
    #expect(
      try problem(#""question": "Q", "x": "# + nested)?.kind == .tooComplex("at most 128 levels"))
  }

  @Test("holds for captions, labels, conversations and evaluation sets, too")
  func otherFiles() throws {
    let long = String(repeating: "a", count: RecordLimit.textBytes.most + 1)
    let file = try folder.write(
      "a.jsonl", #"{"image": "a", "question": "Q", "caption": "\#(long)", "answer": "\#(long)"}"#)
    let readers: [() throws -> Void] = [
      { _ = try CaptionFile(file).map { try $0.get() } },
      { _ = try ConversationFile(file).map { try $0.get() } },
      { _ = try readLabels(file).map { try $0.get() } },
      { _ = try readExactMatch(at: file) },
    ]
    for read in readers {
      let problem = #expect(throws: DataProblem.self) { try read() }
      #expect(problem?.kind == .overLimit(.textBytes))
    }
  }

  @Test("holds for the path of an image")
  func path() {
    let name = String(repeating: "../", count: RecordLimit.pathBytes.most)
    #expect(ImageFolder(folder.path).problem(with: name) == .overLimit(.pathBytes))
  }
}
