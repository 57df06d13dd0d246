public import JSON

/// A schema is invalid, or has a keyword that cannot be enforced.
public struct SchemaError: Error, Hashable, Sendable, CustomStringConvertible {
  /// Of the keyword, such as `properties.color.pattern`; empty for the whole schema.
  public var path: String
  public var reason: String

  public init(path: String, reason: String) { (self.path, self.reason) = (path, reason) }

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

  /// - Parameter noun: `Length` for `minLength` and `maxLength`.
  mutating func counts(_ noun: String) throws(SchemaError) -> ClosedRange<Int> {
    var bounds = [0, Int.max]
    for (index, name) in ["min" + noun, "max" + noun].enumerated() {
      guard let value = take(name) else { continue }
      guard case .integer(let count) = value, count >= bounds[0] else {
        throw problem(name, "must be an integer of at least \(bounds[0]), got \(value.kind)")
      }
      bounds[index] = Int(count)
    }
    guard bounds[0] <= SchemaReader.itemsMax else {
      throw problem("min" + noun, "must be at most \(SchemaReader.itemsMax)")
    }
    return bounds[0]...bounds[1]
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
    "$comment", "$defs", "definitions",
  ]

  let root: JSONValue
  private var (schemas, literalBytes) = (0, 0)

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
    guard case .object(let members) = value, members.count <= Self.keywordsMax else {
      throw problem("expected a schema, which is an object, got \(value.kind)")
    }
    var keywords = Keywords(
      path: path, unread: Dictionary(members.map { ($0.name, $0.value) }) { $1 })
    for name in Self.annotations { _ = keywords.take(name) }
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
      guard case .string(let text) = reference, let target = definition(text) else {
        throw keywords.problem(
          "$ref", "expected #/$defs/NAME of this schema, got \(reference.kind)")
      }
      return try schema(target, at: keywords.path, depth: depth + 1)
    }
    if let options = try keywords.list("anyOf") {
      let others = options.filter { $0 != .members([("type", .string("null"))]) }
      guard options.count == 2, others.count == 1 else {
        throw keywords.problem("anyOf", #"only one schema and {"type": "null"} are supported"#)
      }
      return .nullable(try schema(others[0], at: keywords.path(of: "anyOf"), depth: depth + 1))
    }
    let types = try types(&keywords)
    if let value = keywords.take("const") { return try literals([value], of: types, keywords) }
    if let values = try keywords.list("enum") {
      return try literals(values, of: types, keywords)
    }
    let others = types.filter { $0 != "null" }
    guard let type = others.first else {
      if !types.isEmpty { return JSONSchema(oneOf: [.null]) }
      // Hand-written schemas often omit it.
      if keywords.unread["properties"] != nil { return try object(&keywords, depth: depth) }
      return .any(depth: JSONSchema.depthMax)
    }
    if others.count > 1 { throw keywords.problem("type", "only one type and null are supported") }
    let schema = try schema(ofType: type, &keywords, depth: depth)
    return others == types ? schema : .nullable(schema)
  }

  private func definition(_ reference: String) -> JSONValue? {
    // JSON Pointer's escapes are not decoded.
    guard reference.utf8.count <= 256, !reference.contains(where: "~%".contains) else { return nil }
    let parts = reference.split(separator: "/", maxSplits: 3).map(String.init)
    guard parts.count == 3, parts[0] == "#", ["$defs", "definitions"].contains(parts[1]) else {
      return nil
    }
    return root[parts[1]]?[parts[2]]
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

  private mutating func schema(ofType type: String, _ keywords: inout Keywords, depth: Int)
    throws(SchemaError) -> JSONSchema
  {
    switch type {
    case "boolean": return .boolean
    case "string": return .string(length: try keywords.counts("Length"))
    case "object": return try object(&keywords, depth: depth)
    case "integer", "number":
      let range = try NumberRange(
        decimals: type == "number" ? 6 : 0, lower: keywords.bounds("minimum", "exclusiveMinimum"),
        upper: keywords.bounds("maximum", "exclusiveMaximum"))
      guard let range else {
        let digits = type == "number" ? "9 digits before the point and 6 after it" : "15 digits"
        throw keywords.problem("type", "no \(type) of up to \(digits) is within the bounds")
      }
      return .number(range)
    default:
      let items = keywords.take("items") ?? .object([])
      return try .array(
        schema(items, at: keywords.path(of: "items"), depth: depth + 1),
        count: keywords.counts("Items"))
    }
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
    var (names, bytes) = (Set<JSONValue>(), 0)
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
