import JSON
import Schemas
import Testing

@Suite("A document that constrained decoding did not write")
struct ValidationTests {
  private let source = """
    {"properties": {"size": {"type": "number", "maximum": 9}, "kind": {"enum": ["a", 2]},
      "tags": {"type": "array", "maxItems": 1,
        "items": {"properties": {"x": {"type": "boolean"}}}}}}
    """

  @Test("is brought into the schema's order and spacing")
  func canonical() throws {
    let reply = #"Sure: ```json {"tags":[{"x":true}],"more":0,"kind":2.0,"size":-15e-1} ```"#
    #expect(
      try JSONSchema(text: source).canonical(reply)
        == #"{"size": -1.5, "kind": 2, "tags": [{"x": true}]}"#)
  }

  @Test(
    "is refused if it does not match",
    arguments: [
      #"{"size": 10, "kind": "a", "tags": []}"#, #"{"size": 1, "kind": "b", "tags": []}"#,
      #"{"size": 1, "kind": "a"}"#, #"{"size": 1e300, "kind": "a", "tags": []}"#,
      #"{"size": 1, "kind": "a", "tags": [{"x": true}, {"x": true}]}"#, #"{"size": 1"#, "[]", "",
    ])
  func invalid(reply: String) throws {
    #expect(try JSONSchema(text: source).canonical(reply) == nil)
  }

  @Test("is asked for with a strict schema that allows the same documents")
  func strict() throws {
    let strict = strictSchema(try JSONParser.parse(Array(source.utf8), .strict))
    #expect(try JSONSchema(strict) == JSONSchema(text: source))
    #expect(strict["required"] == .array(["size", "kind", "tags"].map(JSONValue.string)))
    #expect(strict["properties"]?["tags"]?["items"]?["additionalProperties"] == .bool(false))
  }
}
