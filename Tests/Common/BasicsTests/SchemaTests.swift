import ComdBasics
import Testing

@Suite("A JSON schema")
struct SchemaTests {
  private func read(_ text: String) throws -> JSONSchema {
    try JSONSchema(JSONParser.parse(Array(text.utf8), .strict))
  }

  private func accepts(_ schema: JSONSchema, _ text: some Sequence<UInt8>) -> Bool {
    JSONMatcher(schema).advanced(by: text)?.completion == []
  }

  /// As Pydantic writes it.
  private static let animal = ##"""
    {"$defs": {"Color": {"enum": ["red", "reddish", "grün"], "title": "Color", "type": "string"}},
     "type": "object", "required": ["color"], "additionalProperties": false, "properties": {
       "color": {"$ref": "#/$defs/Color", "description": "Of the fur."},
       "legs": {"anyOf": [{"type": "integer", "minimum": 2, "maximum": 12}, {"type": "null"}]},
       "tags": {"type": "array", "items": {"type": "boolean"}, "minItems": 1, "maxItems": 2}}}
    """##

  private static let examples: [(schema: String, valid: [String], invalid: [String])] = [
    (
      animal,
      [
        #"{"color": "grün", "legs": null, "tags": [true]}"#,
        #" {"color": "red", "legs": 12, "tags": [true, false]}"#,
      ],
      [
        #"{"color": "re", "legs": 2, "tags": [true]}"#, #"{"color": "red"}"#,
        #"{"color": "red", "legs": 1, "tags": [true]}"#,
        #"{"color": "red", "legs": 2, "tags": []}"#,
        #"{"color": "red", "legs": 2, "tags": [true, true, true]}"#,
      ]
    ),
    (
      #"{"type": "string", "minLength": 1, "maxLength": 2}"#,
      [#""é😀""#, #""\n\u00e9""#, #""\"""#],
      [#""""#, #""abc""#, "\"\n\"", #""\x""#, #""\ud83d""#, #""\u12""#, #""a" "#]
    ),
    (#"{"type": "array", "items": {"enum": [1, 10, null]}}"#, ["[]", "[1, 10, null]"], ["[1, ]"]),
    (
      #"{"type": "array", "items": {"anyOf": [{"type": "integer"}, {"const": 1.5}, {"type": "string"}]}}"#,
      [#"[1, 1.5, "a", 15]"#], ["[1.]", "[2.5]", "[true]"]
    ),
    (
      #"{"oneOf": [{"properties": {"k": {"const": "a"}, "n": {"type": "integer"}}}, {"properties": {"k": {"const": "ab"}}}]}"#,
      [#"{"k": "a", "n": 1}"#, #"{"k": "ab"}"#], [#"{"k": "a"}"#, #"{"k": "ab", "n": 1}"#]
    ),
    (#"{"type": ["number", "null"]}"#, ["null", "-0.5", "10.250"], ["01", "1.", "-0", "-", ".5"]),
    (
      #"{"type": "object"}"#, ["{}", #"{"a": [1.5, {"b": null}], "": "x"}"#],
      ["[]", #"{"a"}"#, "{1: 2}", #"{"a": 1, }"#]
    ),
  ]

  @Test("accepts its documents and no others", arguments: examples.indices)
  func documents(index: Int) throws {
    let example = Self.examples[index]
    let schema = try read(example.schema)
    for text in example.valid { #expect(accepts(schema, text.utf8), "\(text)") }
    for text in example.invalid { #expect(!accepts(schema, text.utf8), "\(text)") }
  }

  @Test("completes every prefix that it accepts to valid JSON", arguments: examples.indices)
  func completion(index: Int) throws {
    let schema = try read(Self.examples[index].schema)
    var random = SeededRandom(seed: UInt64(index))
    // Punctuation is drawn more often, so that strings end.
    let bytes = Array(0...255) + repeatElement(Array(#""\u[]{},."#.utf8), count: 20).joined()
    for _ in 0..<30 {
      var (matcher, text) = (JSONMatcher(schema), [UInt8]())
      while text.count < 60,
        let byte = random.shuffled(bytes).first(where: { matcher.advanced(by: [$0]) != nil })
      {
        matcher = try #require(matcher.advanced(by: [byte]))
        text.append(byte)
        let whole = text + matcher.completion
        try #require(accepts(schema, whole) && String(validating: whole, as: UTF8.self) != nil)
        _ = try JSONParser.parse(whole, .strict)
      }
    }
  }

  @Test(
    "accepts a number exactly if it is within the bounds",
    arguments: [(-12.0, -3.0), (-1.1, 0.07), (0.29, 0.57), (7, 100), (-0.005, 0.005)])
  func numbers(low: Double, high: Double) throws {
    let schema = try read(#"{"type": "number", "minimum": \#(low), "exclusiveMaximum": \#(high)}"#)
    for hundredths in -1_300...10_100 {
      let value = Double(hundredths) / 100
      #expect(accepts(schema, "\(value)".utf8) == (low..<high).contains(value), "\(value)")
    }
  }

  @Test(
    "is refused with the path of the keyword that is invalid or not supported",
    arguments: [
      (#"{"properties": {"a": {"type": "string", "pattern": "("}}}"#, "properties.a.pattern"),
      (#"{"type": "array", "items": {"oneOf": []}}"#, "items.oneOf"),
      (#"{"allOf": [{"type": "string"}, {"type": "number"}]}"#, ""), (#"{"if": {}}"#, "if"),
      (#"{"type": "float"}"#, "type"), (#"{"type": "number", "multipleOf": 0}"#, "multipleOf"),
      (#"{"type": "array", "prefixItems": [{"type": "null"}], "minItems": 2}"#, "prefixItems"),
      (#"{"type": "integer", "minimum": 1.2, "maximum": 1.8}"#, "type"),
      (#"{"type": "integer", "minimum": 1e300}"#, "type"), (#"{"enum": []}"#, "enum"),
      (#"{"type": "string", "enum": [1]}"#, "enum"), (#"{"minimum": 1}"#, "minimum"),
      (#"{"type": "string", "minLength": 3, "maxLength": 2}"#, "maxLength"),
      (#"{"type": "array", "minItems": 9223372036854775807}"#, "minItems"),
      (#"{"const": 12345678901234567891}"#, "enum"), (#"{"type": []}"#, "type"),
      (#"{"properties": {"a": {"$id": "other"}}}"#, "properties.a.$id"),
      (##"{"$ref": "#/$defs/a~1b", "$defs": {"a~1b": {}}}"##, "$ref"),
      (#"{"type": [\#(String(repeating: "\"null\", ", count: 8))"null"]}"#, "type"),
      (#"{"title": "\#(String(repeating: "a", count: 1 << 16))"}"#, ""),
      (#"{"type": "object", "required": ["a"]}"#, "required"),
      (#"{"$ref": "http://example.com/schema"}"#, "$ref"),
      (##"{"$ref": "#/$defs/a", "$defs": {"a": {"$ref": "#/$defs/a"}}}"##, ""),
      (#"{"type": "array", "minItems": 999, "items": {"type": "array", "minItems": 999}}"#, ""),
    ])
  func refused(schema: String, path: String) {
    #expect(#expect(throws: SchemaError.self) { try read(schema) }?.path == path)
  }
}
