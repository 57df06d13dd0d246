public import JSON

// Documents that constrained decoding did not write: the replies of endpoints, and human labels.

extension JSONSchema {
  /// Reads the text of a JSON Schema.
  ///
  /// - Throws: `SchemaError` if it is not JSON, or as `init(_:)`.
  public init(text: String) throws(SchemaError) {
    guard let document = try? JSONParser.parse(Array(text.utf8), .strict) else {
      throw SchemaError(path: "", reason: "it is not JSON")
    }
    try self.init(document)
  }

  /// Reads the content of a user's file.
  ///
  /// - Throws: with the line of invalid JSON, or the path of an unsupported keyword.
  public static func read(file bytes: [UInt8]) throws(SchemaError) -> (
    schema: JSONSchema, document: JSONValue
  ) {
    // Some editors write a byte order mark.
    let text = Array(bytes.trimmingPrefix([0xEF, 0xBB, 0xBF]))
    let document: JSONValue
    do {
      document = try JSONParser.parse(text, .strict)
    } catch {
      let line = 1 + text.prefix(error.place).count { $0 == UInt8(ascii: "\n") }
      throw SchemaError(path: "line \(line)", reason: "invalid JSON: expected \(error.expected)")
    }
    return (try JSONSchema(document), document)
  }

  /// The document in a reply, as constrained decoding writes it; nil if it does not match.
  ///
  /// Text around an object or array, such as a Markdown fence, is dropped, and so are properties
  /// that the schema does not have. Numbers are rounded to 6 decimals.
  public func canonical(_ reply: String) -> String? {
    let bytes = Array(reply.utf8)
    var value = try? JSONParser.parse(bytes, .strict)
    if value == nil, let start = bytes.firstIndex(where: "{[".utf8.contains),
      let end = bytes.lastIndex(where: "}]".utf8.contains), start < end
    {
      value = try? JSONParser.parse(Array(bytes[start...end]), .strict)
    }
    guard let text = value.flatMap(written),
      JSONMatcher(self).advanced(by: text)?.completion.isEmpty == true
    else { return nil }
    return String(decoding: text, as: UTF8.self)
  }

  /// Nil if a property is missing. `JSONMatcher` checks the rest.
  private func written(_ value: JSONValue) -> [UInt8]? {
    func list(_ opening: String, _ items: [[UInt8]?], _ closing: String) -> [UInt8]? {
      if items.contains(nil) { return nil }
      return opening.utf8 + Array(items.compactMap(\.self).joined(separator: comma)) + closing.utf8
    }
    let any = JSONSchema.any(depth: 0)
    switch (self, value) {
    case (.nullable(let other), _): return other.written(value)
    case (.object(let properties), .object):
      let members = properties.map { property in
        value.member(property.name).flatMap(property.schema.written).map { property.key + $0 }
      }
      return list("{", members, "}")
    case (_, .object(let members)):
      let members = members.map { member in
        any.written(member.value).map { Property(name: member.name, schema: any).key + $0 }
      }
      return list("{", members, "}")
    case (.array(let item, _), .array(let values)): return list("[", values.map(item.written), "]")
    case (_, .array(let values)): return list("[", values.map(any.written), "]")
    case (.literals(let texts), _) where texts.contains(value.encoded(indented: false)):
      return value.encoded(indented: false)
    case (_, .number(let number)) where abs(number) < 1e9: return decimal(number)
    default: return value.encoded(indented: false)
    }
  }

  /// The path of the first array without `maxItems`, such as `objects`; empty for the document.
  public var unboundedArray: String? {
    switch self {
    case .array(let item, let count): count.upperBound == .max ? "" : item.unboundedArray
    case .nullable(let other): other.unboundedArray
    case .object(let properties):
      properties.lazy.compactMap { property in
        property.schema.unboundedArray.map { property.name + ($0.isEmpty ? "" : "." + $0) }
      }.first
    case .any, .anyObject, .literals, .number, .string: nil
    }
  }
}

/// Without an exponent or trailing zeros.
private func decimal(_ number: Double) -> [UInt8] {
  let units = Int((abs(number) * 1e6).rounded())
  var fraction = String(1_000_000 + units % 1_000_000).dropFirst()
  while fraction.last == "0" { fraction.removeLast() }
  let sign = number < 0 && units > 0 ? "-" : ""
  return Array("\(sign)\(units / 1_000_000)\(fraction.isEmpty ? "" : "." + fraction)".utf8)
}

/// A schema in which every property is required and no other is allowed. That is how `JSONSchema`
/// reads any schema, and what OpenAI's strict mode demands.
public func strictSchema(_ schema: JSONValue) -> JSONValue {
  guard case .object(var members) = schema else { return schema }
  for (index, member) in members.enumerated() {
    switch (member.name, member.value) {
    case ("properties", .object(let named)), ("$defs", .object(let named)),
      ("definitions", .object(let named)):
      members[index].value = .members(named.map { ($0.name, strictSchema($0.value)) })
    case ("anyOf", .array(let options)): members[index].value = .array(options.map(strictSchema))
    case ("items", let item): members[index].value = strictSchema(item)
    default: break
    }
  }
  guard case .object(let properties) = schema["properties"], !properties.isEmpty else {
    return .object(members)
  }
  members.removeAll { ["type", "required", "additionalProperties"].contains($0.name) }
  return .object(
    [JSONMember(name: "type", value: schema["type"] ?? .string("object"))] + members + [
      JSONMember(name: "required", value: .array(properties.map { .string($0.name) })),
      JSONMember(name: "additionalProperties", value: .bool(false)),
    ])
}
