import ComdBasics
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

  /// What Pydantic and Zod write, a valid document and an invalid one.
  private static let keywords = [
    (#"{"type": "string", "format": "date"}"#, #""2024-02-29""#, #""2024-04-31""#),
    (#"{"type": "string", "format": "date-time"}"#, #""2024-05-17T10:00:00Z""#, #""2024-05-17""#),
    (#"{"type": "string", "format": "color"}"#, #""any""#, "1"),
    (#"{"type": ["string", "null"], "pattern": "^[A-Z]{2}\\d+$"}"#, #""DE12""#, #""de12""#),
    (#"{"type": "string", "format": "date"}"#, #""2024-02-02""#, #""2024-02-02\n""#),
    (#"{"type": "string", "pattern": "^{(?P<n>a)}$", "nullable": true}"#, #""{a}""#, #""a""#),
    (#"{"type": "string", "allOf": [{"pattern": "^a"}, {"pattern": "z$"}]}"#, #""az""#, #""a""#),
    (
      #"{"type": "object", "minProperties": 1, "patternProperties": {"^a": {}}}"#, #"{"a": 1}"#,
      "{}"
    ),
    (
      #"{"type": "object", "required": ["a"], "additionalProperties": {"const": 1}}"#, #"{"a": 1}"#,
      "{}"
    ),
    (#"{"type": "number", "multipleOf": 0.05}"#, "1.15", "1.16"),
    (
      #"{"type": "array", "prefixItems": [{"type": "string"}, {"type": "integer"}]}"#, #"["a", 1]"#,
      #"[1, "a"]"#
    ),
    (
      #"{"type": "object", "additionalProperties": {"type": "integer"}}"#, #"{"a": 1}"#,
      #"{"a": "b"}"#
    ),
    (#"{"type": "object", "propertyNames": {"enum": ["a"]}}"#, #"{"a": 1}"#, #"{"b": 1}"#),
    (#"{"anyOf": [{"not": {}}, {"type": "integer"}, {"type": "string"}]}"#, #""a""#, "1.5"),
    (##"{"allOf": [{"$ref": "#/definitions/A"}], "definitions": {"A": {"enum": [1]}}}"##, "1", "2"),
    (
      ##"{"allOf": [{"properties": {"a": {"const": 1}}}, {"properties": {"b": {"const": 2}}}]}"##,
      #"{"a": 1, "b": 2}"#, #"{"a": 1}"#
    ),
    (
      ##"{"properties": {"a": {"const": 1}, "b": {"$ref": "#/properties/a"}}}"##,
      #"{"a": 1, "b": 1}"#, #"{"a": 1, "b": 2}"#
    ),
    (
      #"{"type": "string", "pattern": "^(a+)+$"}"#, #""aa""#,
      "\"\(String(repeating: "a", count: 60))b\""
    ),
  ]

  @Test(
    "is checked for what decoding cannot enforce, also in strict mode", arguments: keywords.indices)
  func checked(index: Int) throws {
    let (source, valid, invalid) = Self.keywords[index]
    let document = try JSONParser.parse(Array(source.utf8), .strict)
    for schema in try [document, strictSchema(document)].map({ try JSONSchema($0) }) {
      #expect(schema.canonical(valid) == valid && schema.canonical(invalid) == nil, "\(source)")
    }
  }

  @Test("has each member of a set once, and a classifier can learn the set")
  func set() throws {
    let schema = try JSONSchema(
      text:
        #"{"type": "array", "uniqueItems": true, "items": {"anyOf": [{"const": "a"}, {"const": "b"}]}}"#
    )
    #expect(schema.canonical(#"["b", "a", "b"]"#) == #"["b", "a"]"#)
    #expect(ClassHeads(schema)?.sizes == [2, 2] && !schema.isEnforced)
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
