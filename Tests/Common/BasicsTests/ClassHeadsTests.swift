import ComdBasics
import Testing

@Suite("The heads of a classifier")
struct ClassHeadsTests {
  private func object(_ properties: String) throws -> JSONSchema {
    try JSONSchema(text: #"{"type": "object", "properties": {\#(properties)}}"#)
  }

  private static let tags = #""tags": {"type": "array", "items": {"enum": ["b", "a", "c"]}"#

  @Test("are one for each enum, boolean and small range, and one for each member of a set")
  func roundTrip() throws {
    let schema = try object(
      #"""
      "suit": {"enum": ["spades", "he\"arts", null]}, "worn": {"type": "boolean"},
      "inner": {"type": "object", "properties": {
        "count": {"type": ["integer", "null"], "minimum": -1, "maximum": 1}}},
      \#(Self.tags), "maxItems": 3}
      """#)
    let heads = try #require(ClassHeads(schema))
    #expect(
      heads.heads.map(\.name) == ["suit", "worn", "inner.count", "tags.a", "tags.b", "tags.c"])
    #expect(heads.sizes == [3, 2, 4, 2, 2, 2] && heads.labels[0] == #"suit: he"arts"#)
    for answer in [
      #"{"suit": "he\"arts", "worn": true, "inner": {"count": -1}, "tags": ["a", "c"]}"#,
      #"{"suit": null, "worn": false, "inner": {"count": null}, "tags": []}"#,
    ] {
      let classes = try #require(heads.classes(of: answer))
      let logprobs = zip(heads.sizes, classes).map { size, own in
        (0..<size).map { $0 == own ? -0.25 : Float(-3) }
      }
      #expect(heads.answer(logprobs) == (answer, -1.5))
      #expect(schema.canonical(answer) == answer)
    }
    #expect(heads.classes(of: #"{"suit": "clubs"}"#) == nil)
  }

  @Test("write a set of an allowed size, with its most probable members")
  func setSize() throws {
    let heads = try #require(ClassHeads(object(Self.tags + #", "minItems": 1, "maxItems": 2}"#)))
    #expect(heads.answer([[-2, -0.2], [-3, -0.1], [-4, -0.1]]).text == #"{"tags": ["b", "c"]}"#)
    #expect(heads.answer([[-0.1, -3], [-0.2, -2], [-0.1, -4]]).text == #"{"tags": ["b"]}"#)
  }

  @Test("are one for choices, which are not JSON")
  func choices() {
    let heads = ClassHeads(choices: ["1", "a \"b\""])
    #expect(heads.classes(of: "a \"b\"") == [1] && heads.classes(of: "c") == nil)
    #expect(heads.answer([[-1, -1]]).text == "1" && heads.labels == ["1", "a \"b\""])
  }

  @Test(
    "do not exist for an answer that has to be read, measured or ordered",
    arguments: [
      #"{"type": "string"}"#, #"{"type": "number", "minimum": 0, "maximum": 1}"#,
      #"{"type": "integer", "minimum": 0, "maximum": 32}"#, #"{"type": "integer"}"#,
      #"{"type": "array", "items": {"enum": [1, 2, 3]}, "maxItems": 2}"#,
      #"{"type": "array", "items": {"enum": ["x", "o"]}, "minItems": 9, "maxItems": 9}"#,
    ])
  func unsupported(field: String) throws {
    #expect(try ClassHeads(object(#""a": {"type": "boolean"}, "b": \#(field)"#)) == nil)
  }
}
