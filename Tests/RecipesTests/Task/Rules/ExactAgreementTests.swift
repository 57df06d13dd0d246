import ComdBasics
import Testing

@testable import ComdTaskRules

@Suite("Agreement on classes")
struct ExactAgreementTests {
  private static let pieces = #"{"enum": ["K", "k", "K.", "Q"]}"#

  private func task(_ field: String) throws -> ImageTask {
    let schema = #"{"properties": {"f": \#(field.replacing("ENUM", with: Self.pieces))}}"#
    return ImageTask(prompt: "?", answer: try .init(schema: Array(schema.utf8)))
  }

  @Test(
    "tells enum values apart that differ in case or punctuation, wherever they are",
    arguments: [
      ("ENUM", "X"),
      (#"{"anyOf": [ENUM, {"type": "null"}]}"#, "X"),
      (#"{"anyOf": [ENUM, {"type": "integer"}]}"#, "X"),
      (#"{"anyOf": [{"const": "K"}, {"type": "string"}]}"#, "X"),
      (#"{"type": "array", "items": ENUM}"#, #"["Q", X]"#),
      (#"{"type": "array", "items": ENUM, "uniqueItems": true}"#, "[X]"),
      (#"{"type": "array", "items": {"properties": {"p": ENUM}}}"#, #"[{"p": X}]"#),
      (#"{"type": "array", "items": {"type": "array", "items": ENUM}}"#, "[[X]]"),
      (#"{"type": "array", "prefixItems": [{"type": "integer"}, ENUM]}"#, "[1, X]"),
      (#"{"type": "object", "additionalProperties": ENUM}"#, #"{"e4": X}"#),
      (#"{"anyOf": [{"properties": {"p": ENUM}}, {"type": "null"}]}"#, #"{"p": X}"#),
    ])
  func enums(field: String, shape: String) throws {
    let task = try task(field)
    let answers = try ["K", "k", "K."].map {
      try #require(task.canonical(#"{"f": \#(shape.replacing("X", with: "\"\($0)\""))}"#))
    }
    #expect(task.agree(answers[0], answers[0]))
    for other in answers.dropFirst() {
      #expect(!task.agree(answers[0], other) && !task.agree(other, answers[0]))
      #expect(!task.agree(answers[0], other, at: ["f"]))
    }
  }

  @Test("still ignores case in a text field beside an enum")
  func text() throws {
    let task = try task(#"{"properties": {"p": ENUM, "note": {"type": "string"}}}"#)
    #expect(task.agree(#"{"f": {"p": "K", "note": "K"}}"#, #"{"f": {"p": "K", "note": "k."}}"#))
  }

  @Test(
    "ignores the order of tags, but not that of a tuple or a board",
    arguments: [
      (#"{"type": "array", "items": ENUM}"#, true),
      (#"{"type": "array", "items": ENUM, "minItems": 4, "maxItems": 4}"#, false),
      (#"{"type": "array", "prefixItems": [ENUM, ENUM, ENUM, {"type": "string"}]}"#, false),
    ])
  func order(field: String, agrees: Bool) throws {
    let task = try task(field)
    #expect(task.agree(#"{"f": ["K", "k", "Q", "Q"]}"#, #"{"f": ["k", "K", "Q", "Q"]}"#) == agrees)
  }

  @Test(
    "keeps choices apart that differ in case or punctuation, in labels and in answers",
    arguments: [["K", "k"], ["C", "C++", "C#"], ["A+", "A-", "A", "A*"], ["-1", "1", "1."]])
  func choices(names: [String]) throws {
    let task = ImageTask(prompt: "?", answer: .choice(try Choices(names)))
    for (index, name) in names.enumerated() {
      #expect(task.canonical(" \(name)\n") == name)
      #expect(names.filter { task.agree($0, name) } == [name])
      #expect(task.heads?.classes(of: name) == [index])
    }
  }
}
