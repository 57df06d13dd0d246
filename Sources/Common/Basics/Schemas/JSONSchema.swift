/// The subset of JSON Schema that Pydantic and Zod write. Constrained decoding enforces all of it
/// but `checked`.
///
/// - Source: JSON Schema 2020-12, Validation, section 6.
public indirect enum JSONSchema: Hashable, Sendable {
  /// Any value, with arrays and objects nested up to this depth.
  case any(depth: Int)
  /// Any object, whose values are nested up to this depth.
  case anyObject(depth: Int)
  /// One of these scalars, each as its JSON text; sorted and not empty.
  case literals([[UInt8]])
  case number(NumberRange)
  /// The length is in Unicode code points.
  case string(length: ClosedRange<Int>)
  case array(JSONSchema, count: ClosedRange<Int>)
  /// All properties are written, in this order, whether they are required or not.
  case object([Property])
  case nullable(JSONSchema)
  /// Any of at least two schemas.
  case union([JSONSchema])
  /// A schema with keywords that only `canonical` checks, once a document is complete.
  case checked(JSONSchema, [Check])

  public enum Check: Hashable, Sendable {
    /// A regular expression that a string contains; a `format` is one, too.
    case pattern(String)
    case multiple(of: Double)
    case unique
    case members(ClosedRange<Int>)
    /// The schemas of an array's first items, and those of an object's keys and values.
    case prefix([JSONSchema])
    case keys(JSONSchema)
    case values(JSONSchema)
  }

  public struct Property: Hashable, Sendable {
    public var name: String
    public var schema: JSONSchema
  }

  /// What `response_format: {"type": "json_object"}` asks for.
  public static let jsonObject = JSONSchema.anyObject(depth: depthMax)

  static let depthMax = 16
  static let boolean = JSONSchema(oneOf: [.bool(false), .bool(true)])

  init(oneOf values: [JSONValue]) {
    let texts = Set(values.map { $0.encoded(indented: false) })
    self = .literals(texts.sorted { $0.lexicographicallyPrecedes($1) })
  }

  /// A short valid document.
  var example: [UInt8] {
    switch self {
    case .any: Array("0".utf8)
    case .anyObject: Array("{}".utf8)
    case .literals(let texts): texts.min { $0.count < $1.count } ?? []
    case .number(let range): range.completion(of: []) ?? []
    case .string(let length):
      Array(("\"" + String(repeating: "a", count: length.lowerBound) + "\"").utf8)
    case .array(_, let count) where count.contains(0): Array("[]".utf8)
    case .array(let item, let count):
      "[".utf8
        + Array(repeatElement(item.example, count: count.lowerBound).joined(separator: comma))
        + "]".utf8
    case .object(let properties):
      "{".utf8 + Array(properties.map { $0.key + $0.schema.example }.joined(separator: comma))
        + "}".utf8
    case .nullable: Array("null".utf8)
    case .union(let options): options.map(\.example).min { $0.count < $1.count } ?? []
    case .checked(let schema, _): schema.example
    }
  }

  /// Whether constrained decoding writes only valid documents.
  public var isEnforced: Bool {
    switch self {
    case .checked: false
    case .array(let other, _), .nullable(let other): other.isEnforced
    case .object(let properties): properties.allSatisfy(\.schema.isEnforced)
    case .union(let options): options.allSatisfy(\.isEnforced)
    case .any, .anyObject, .literals, .number, .string: true
    }
  }

  /// Literals become one list, so that a classifier can learn them.
  init(anyOf options: [JSONSchema]) {
    let null = JSONSchema(oneOf: [.null])
    let texts = options.compactMap { if case .literals(let texts) = $0 { texts } else { nil } }
    if options.count > 1, options.contains(null), options.contains(where: { $0 != null }) {
      self = .nullable(JSONSchema(anyOf: options.filter { $0 != null }))
    } else if texts.count == options.count {
      self = .literals(Set(texts.joined()).sorted { $0.lexicographicallyPrecedes($1) })
    } else {
      self = options.count == 1 ? options[0] : .union(options)
    }
  }
}

/// Documents are spaced as Python's `json.dumps` does it, which is what models have seen most.
let comma = Array(", ".utf8)

extension JSONSchema.Property {
  /// The text before the value.
  var key: [UInt8] { JSONValue.string(name).encoded(indented: false) + ": ".utf8 }
}
