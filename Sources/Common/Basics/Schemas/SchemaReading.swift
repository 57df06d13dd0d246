import Foundation

/// A schema is invalid, or has a keyword that is not supported.
public struct SchemaError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The path of the keyword, such as `properties.color.pattern`. It is empty for the whole schema.
  public var path: String
  public var reason: String

  public init(path: String, reason: String) {
    self.path = path
    self.reason = reason
  }

  public var description: String { path.isEmpty ? reason : "\(path): \(reason)" }
}

extension JSONSchema {
  /// Reads a JSON Schema. No keyword that restricts documents is ignored.
  ///
  /// - Throws: `SchemaError` for the first keyword that is invalid or not supported.
  public init(_ document: JSONValue) throws(SchemaError) {
    // With the limit on the number of schemas, this bounds the time that `$ref` can multiply.
    guard document.encoded(indented: false).count <= SchemaReader.documentBytesMax else {
      throw SchemaError(path: "", reason: "it exceeds \(SchemaReader.documentBytesMax) bytes")
    }
    var reader = SchemaReader(root: document)
    self = try reader.schema(document, at: "", depth: 0)
  }
}

/// The members of a schema that have not been read yet.
private struct Keywords {
  let path: String
  var unread: [String: JSONValue]

  func path(of name: String) -> String {
    (path.isEmpty ? "" : path + ".") + String(name.unicodeScalars.prefix(100))
  }

  func problem(_ name: String, _ reason: String) -> SchemaError {
    SchemaError(path: path(of: name), reason: reason)
  }

  mutating func take(_ name: String) -> JSONValue? { unread.removeValue(forKey: name) }

  mutating func list(_ name: String) throws(SchemaError) -> [JSONValue]? {
    guard let value = take(name) else { return nil }
    guard case .array(let values) = value, values.count <= SchemaReader.itemsMax else {
      throw problem(name, "must be an array of at most \(SchemaReader.itemsMax), got \(value.kind)")
    }
    return values
  }

  /// Reads a pair of keywords that limit a count.
  ///
  /// - Parameter noun: `Length` for `minLength` and `maxLength`.
  mutating func counts(_ noun: String) throws(SchemaError) -> ClosedRange<Int> {
    let least = try count("min" + noun, atLeast: 0) ?? 0
    let most = try count("max" + noun, atLeast: least) ?? Int.max
    guard least <= SchemaReader.itemsMax else {
      throw problem("min" + noun, "must be at most \(SchemaReader.itemsMax)")
    }
    return least...most
  }

  private mutating func count(_ name: String, atLeast least: Int) throws(SchemaError) -> Int? {
    guard let value = take(name) else { return nil }
    guard case .integer(let count) = value, count >= least else {
      throw problem(name, "must be an integer of at least \(least), got \(value.kind)")
    }
    return Int(count)
  }

  mutating func bounds(_ inclusive: String, _ exclusive: String) throws(SchemaError)
    -> [NumberRange.Bound]
  {
    var bounds: [NumberRange.Bound] = []
    for name in [inclusive, exclusive] {
      switch take(name) {
      case nil: break
      case .integer(let value):
        bounds.append(NumberRange.Bound(value: Double(value), isExclusive: name == exclusive))
      case .number(let value):
        bounds.append(NumberRange.Bound(value: value, isExclusive: name == exclusive))
      case let value?: throw problem(name, "must be a number, got \(value.kind)")
      }
    }
    return bounds
  }
}

private struct SchemaReader {
  /// The most schemas, counting each use of a `$ref`, and the most values of a list.
  static let itemsMax = 1_000
  /// The most bytes of a schema's shortest document, and of one value of an enum.
  static let bytesMax = 4_096
  /// The most bytes of all enums, counting each use of a `$ref`.
  static let literalBytesMax = 1 << 16
  static let documentBytesMax = 1 << 16
  private static let keywordsMax = 32
  private static let typeNames = [
    "object", "array", "string", "integer", "number", "boolean", "null",
  ]
  private static let annotations = [
    "title", "description", "default", "examples", "deprecated", "readOnly", "writeOnly", "$schema",
    "$comment", "$defs", "definitions", "discriminator", "contentEncoding", "contentMediaType",
    "example", "id",
  ]
  /// Other formats are annotations, as the specification has it.
  private static let formats = {
    let date = #"\d{4}-((0[1-9]|1[0-2])-(0[1-9]|1\d|2\d)|(0[13-9]|1[0-2])-30|(0[13578]|1[02])-31)"#
    let time = #"([01]\d|2[0-3]):[0-5]\d(:[0-6]\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?"#
    return [
      "date": date, "time": time, "date-time": date + "[T ]" + time, "email": #"[^@\s]+@[^@\s]+"#,
      "uuid": #"\p{XDigit}{8}(-\p{XDigit}{4}){3}-\p{XDigit}{12}"#, "uri": #"[A-Za-z][\w+.-]*:\S+"#,
    ]
  }()

  let root: JSONValue
  private var schemas = 0
  private var literalBytes = 0

  init(root: JSONValue) { self.root = root }

  mutating func schema(_ value: JSONValue, at path: String, depth: Int) throws(SchemaError)
    -> JSONSchema
  {
    func problem(_ reason: String) -> SchemaError { SchemaError(path: path, reason: reason) }
    schemas += 1
    guard schemas <= Self.itemsMax, depth <= JSONSchema.depthMax else {
      throw problem(
        "at most \(Self.itemsMax) schemas in \(JSONSchema.depthMax) levels are supported, and no "
          + "recursive $ref")
    }
    if value == .bool(true) { return .any(depth: JSONSchema.depthMax) }
    guard let value = mergingAllOf(value, definition) else {
      throw problem("the parts of its allOf conflict; merge them")
    }
    guard case .object(let members) = value, members.count <= Self.keywordsMax else {
      throw problem("expected a schema, which is an object, got \(value.kind)")
    }
    var keywords = Keywords(
      path: path, unread: Dictionary(members.map { ($0.name, $0.value) }) { $1 })
    keywords.unread = keywords.unread.filter {
      !Self.annotations.contains($0.key) && !$0.key.hasPrefix("x-")
    }
    // Further down, it would change what a `$ref` refers to.
    if depth == 0 { _ = keywords.take("$id") }
    let schema = try schema(&keywords, depth: depth)
    if let name = keywords.unread.keys.min() {
      throw keywords.problem(name, "this keyword is not supported here; remove it")
    }
    guard schema.example.count <= Self.bytesMax else {
      throw problem("its shortest document exceeds \(Self.bytesMax) bytes")
    }
    return schema
  }

  private mutating func schema(_ keywords: inout Keywords, depth: Int) throws(SchemaError)
    -> JSONSchema
  {
    if let reference = keywords.take("$ref") {
      guard let target = definition(reference) else {
        throw keywords.problem(
          "$ref", "expected #/$defs/NAME of this schema, got \(reference.kind)")
      }
      return try schema(target, at: keywords.path, depth: depth + 1)
    }
    // A document that matches several options of `oneOf` is accepted, too.
    for name in ["anyOf", "oneOf"] {
      // Zod writes `undefined` as a schema that nothing matches.
      guard
        let options = try keywords.list(name)?.filter({ $0 != .members([("not", .object([]))]) })
      else { continue }
      if options.isEmpty { throw keywords.problem(name, "must not be empty") }
      if keywords.unread["type"] == options[0]["type"] { _ = keywords.take("type") }
      return JSONSchema(anyOf: try schemas(options, at: keywords.path(of: name), depth: depth))
    }
    var types = try types(&keywords)
    if keywords.take("nullable") == .bool(true), !types.isEmpty { types.append("null") }
    if keywords.unread["const"] ?? keywords.unread["enum"] != nil {
      _ = try keywords.counts("Length")
    }
    if let value = keywords.take("const") { return try literals([value], of: types, keywords) }
    if let values = try keywords.list("enum") {
      return try literals(values, of: types, keywords)
    }
    guard !types.isEmpty else {
      // Hand-written schemas often omit it.
      if keywords.unread["properties"] != nil { return try object(&keywords, depth: depth) }
      return .any(depth: JSONSchema.depthMax)
    }
    var options: [JSONSchema] = []
    for type in types {
      var checks: [JSONSchema.Check] = []
      let plain = try schema(ofType: type, &keywords, &checks, depth: depth)
      options.append(checks.isEmpty ? plain : .checked(plain, checks))
    }
    return JSONSchema(anyOf: options)
  }

  private mutating func schemas(_ values: [JSONValue], at path: String, depth: Int)
    throws(SchemaError)
    -> [JSONSchema]
  {
    try values.map { value throws(SchemaError) in try schema(value, at: path, depth: depth + 1) }
  }

  /// The target of a JSON Pointer into this document. Its escapes are not decoded.
  private func definition(_ reference: JSONValue) -> JSONValue? {
    guard case .string(let text) = reference, text.utf8.count <= 256, text.hasPrefix("#/"),
      !text.contains(where: "~%".contains)
    else { return nil }
    return text.split(separator: "/").dropFirst().reduce(root) { value, name in
      guard case .array(let items) = value else { return value?[String(name)] }
      return Int(name).flatMap { items.indices.contains($0) ? items[$0] : nil }
    }
  }

  private func types(_ keywords: inout Keywords) throws(SchemaError) -> [String] {
    guard let value = keywords.take("type") else { return [] }
    let values = if case .array(let values) = value { values } else { [value] }
    guard (1...Self.typeNames.count).contains(values.count) else {
      throw keywords.problem("type", "expected 1 to \(Self.typeNames.count) names")
    }
    var types: [String] = []
    for value in values {
      guard case .string(let name) = value, Self.typeNames.contains(name) else {
        throw keywords.problem("type", "expected the name of a type, got \(value.kind)")
      }
      types.append(name)
    }
    return types
  }

  private mutating func literals(_ values: [JSONValue], of types: [String], _ keywords: Keywords)
    throws(SchemaError) -> JSONSchema
  {
    if values.isEmpty { throw keywords.problem("enum", "must not be empty") }
    for value in values {
      let own: Set<String> =
        switch value {
        case .null: ["null"]
        case .bool: ["boolean"]
        case .integer: ["integer", "number"]
        // A longer integer was rounded when it was parsed.
        case .number(let number) where abs(number) < 1e15: ["number"]
        case .string: ["string"]
        case .number, .literal, .array, .object: []
        }
      guard types.isEmpty ? !own.isEmpty : !own.isDisjoint(with: types) else {
        throw keywords.problem("enum", "expected scalars of the schema's type, got \(value.kind)")
      }
      let bytes = value.encoded(indented: false).count
      literalBytes += bytes
      guard bytes <= Self.bytesMax, literalBytes <= Self.literalBytesMax else {
        throw keywords.problem("enum", "its values are too long")
      }
    }
    return JSONSchema(oneOf: values)
  }

  private mutating func schema(
    ofType type: String, _ keywords: inout Keywords, _ checks: inout [JSONSchema.Check], depth: Int
  ) throws(SchemaError) -> JSONSchema {
    switch type {
    case "null": return JSONSchema(oneOf: [.null])
    case "boolean": return .boolean
    case "string": return try string(&keywords, &checks)
    case "object":
      checks += try objectChecks(&keywords, depth: depth)
      return try object(&keywords, depth: depth)
    case "integer", "number": return try number(ofType: type, &keywords, &checks)
    default: return try array(&keywords, &checks, depth: depth)
    }
  }

  private func string(_ keywords: inout Keywords, _ checks: inout [JSONSchema.Check])
    throws(SchemaError) -> JSONSchema
  {
    if case .string(let name) = keywords.take("format"), let pattern = Self.formats[name] {
      checks.append(.pattern("^" + pattern.replacing(#"\d"#, with: "[0-9]") + #"\z"#))
    }
    if let value = keywords.take("pattern") {
      guard let pattern = Self.regularExpression(in: value) else {
        throw keywords.problem("pattern", "must be a regular expression")
      }
      checks.append(.pattern(pattern))
    }
    return .string(length: try keywords.counts("Length"))
  }

  /// Translates a pattern for `NSRegularExpression`, and returns nil if it is not valid.
  private static func regularExpression(in value: JSONValue) -> String? {
    guard case .string(let written) = value, written.utf8.count <= bytesMax else { return nil }
    // Python names groups differently, and like JavaScript allows a brace that counts nothing.
    let renamed = written.replacing("(?P<", with: "(?<")
    let withLiteralBraces = renamed.replacing(/[{}]/) { "\\" + $0.output }
    return [renamed, withLiteralBraces].first { (try? NSRegularExpression(pattern: $0)) != nil }
  }

  private func number(
    ofType type: String, _ keywords: inout Keywords, _ checks: inout [JSONSchema.Check]
  ) throws(SchemaError) -> JSONSchema {
    _ = keywords.take("format")
    for factor in try keywords.bounds("multipleOf", "") {
      guard factor.value > 0 else { throw keywords.problem("multipleOf", "must be above 0") }
      checks.append(.multiple(of: factor.value))
    }
    let lower = try keywords.bounds("minimum", "exclusiveMinimum")
    let upper = try keywords.bounds("maximum", "exclusiveMaximum")
    let decimals = type == "number" ? 6 : 0
    guard let range = NumberRange(decimals: decimals, lower: lower, upper: upper) else {
      let digits = type == "number" ? "9 digits before the point and 6 after it" : "15 digits"
      throw keywords.problem("type", "no \(type) of up to \(digits) is within the bounds")
    }
    return .number(range)
  }

  private mutating func array(
    _ keywords: inout Keywords, _ checks: inout [JSONSchema.Check], depth: Int
  ) throws(SchemaError) -> JSONSchema {
    if keywords.take("uniqueItems") == .bool(true) { checks.append(.unique) }
    // Before 2020, a tuple was a list of `items`.
    let name = if case .array = keywords.unread["items"] { "items" } else { "prefixItems" }
    let tuple = try schemas(keywords.list(name) ?? [], at: keywords.path(of: name), depth: depth)
    let count = try keywords.counts("Items")
    let furtherItems = keywords.take("items") ?? .bool(tuple.isEmpty)
    if furtherItems != .bool(false) {
      guard tuple.isEmpty else {
        throw keywords.problem(name, "a tuple must have no further items")
      }
      let item = try schema(furtherItems, at: keywords.path(of: "items"), depth: depth + 1)
      return .array(item, count: count)
    }
    guard count.contains(tuple.count) else {
      throw keywords.problem(name, "has \(tuple.count) items, against minItems or maxItems")
    }
    if tuple.isEmpty { return .array(.boolean, count: 0...0) }
    let isMixed = Set(tuple).count > 1
    if isMixed { checks.append(.prefix(tuple)) }
    return .array(isMixed ? JSONSchema(anyOf: tuple) : tuple[0], count: tuple.count...tuple.count)
  }

  /// Reads the keywords of an object that decoding cannot enforce, such as those of a map. It
  /// rewrites some forms of maps into the keywords that `object` reads.
  private mutating func objectChecks(_ keywords: inout Keywords, depth: Int) throws(SchemaError)
    -> [JSONSchema.Check]
  {
    var checks: [JSONSchema.Check] = []
    let count = try keywords.counts("Properties")
    if count != 0 ... .max { checks.append(.members(count)) }
    if case .object(let patterns) = keywords.unread["patternProperties"], patterns.count == 1 {
      keywords.unread["patternProperties"] = nil
      keywords.unread["propertyNames"] = .members([
        ("type", .string("string")), ("pattern", .string(patterns[0].name)),
      ])
      keywords.unread["additionalProperties"] = patterns[0].value
    }
    // A map whose keys are all required is an object with those properties.
    if keywords.unread["properties"] == nil, case .array(let names) = keywords.unread["required"],
      names.count <= Self.itemsMax, let values = keywords.unread["additionalProperties"],
      case .object = values
    {
      keywords.unread["properties"] = .members(
        names.compactMap { if case .string(let name) = $0 { (name, values) } else { nil } })
    }
    for (name, check) in [
      ("propertyNames", JSONSchema.Check.keys), ("additionalProperties", JSONSchema.Check.values),
    ] {
      guard case .object = keywords.unread[name], let value = keywords.take(name) else { continue }
      let inner = try schema(value, at: keywords.path(of: name), depth: depth + 1)
      // Beside named properties, others are dropped anyway.
      if keywords.unread["properties"] == nil { checks.append(check(inner)) }
    }
    return checks
  }

  private mutating func object(_ keywords: inout Keywords, depth: Int) throws(SchemaError)
    -> JSONSchema
  {
    let additional = keywords.take("additionalProperties") ?? .bool(true)
    guard case .bool(let isOpen) = additional else {
      throw keywords.problem("additionalProperties", "only true and false are supported")
    }
    guard case .object(let members) = keywords.take("properties") ?? .object([]) else {
      throw keywords.problem("properties", "must be an object")
    }
    var properties: [JSONSchema.Property] = []
    var names = Set<JSONValue>()
    var bytes = 0
    for member in members {
      let path = keywords.path(of: "properties." + member.name)
      guard names.insert(.string(member.name)).inserted else {
        throw SchemaError(path: path, reason: "occurs more than once; keep one")
      }
      bytes += member.name.utf8.count
      if bytes > Self.bytesMax { throw keywords.problem("properties", "the names are too long") }
      properties.append(
        JSONSchema.Property(
          name: member.name, schema: try schema(member.value, at: path, depth: depth + 1)))
    }
    if let other = try keywords.list("required")?.first(where: { names.remove($0) == nil }) {
      throw keywords.problem("required", "\(other.kind) is not a property, or is listed twice")
    }
    return properties.isEmpty && isOpen ? .jsonObject : .object(properties)
  }
}
