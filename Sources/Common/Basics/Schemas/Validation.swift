import Foundation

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

  /// The content of a user's file, for `read(file:)`.
  ///
  /// - Throws: if it is no readable file, or too large.
  public static func contents(ofFile path: String) throws(SchemaError) -> [UInt8] {
    let fileBytesMax = 1 << 20
    let real = URL(filePath: path).resolvingSymlinksInPath().path
    let found = try? FileManager.default.attributesOfItem(atPath: real)
    // Opening a pipe would block.
    guard found?[.type] as? FileAttributeType == .typeRegular,
      found?[.size] as? Int ?? 0 <= fileBytesMax,
      let data = FileManager.default.contents(atPath: real)
    else { throw SchemaError(path: "", reason: "expected a readable file of at most 1 MiB") }
    return [UInt8](data)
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
  /// that the schema does not have, and items that a set has already. Numbers are rounded to 6
  /// decimals.
  public func canonical(_ reply: String) -> String? {
    let bytes = Array(reply.utf8)
    var value = try? JSONParser.parse(bytes, .strict)
    if value == nil, let start = bytes.firstIndex(where: "{[".utf8.contains),
      let end = bytes.lastIndex(where: "}]".utf8.contains), start < end
    {
      value = try? JSONParser.parse(Array(bytes[start...end]), .strict)
    }
    return value.flatMap(validated).map { String(decoding: $0, as: UTF8.self) }
  }

  private func validated(_ value: JSONValue) -> [UInt8]? {
    written(value).flatMap {
      JSONMatcher(self).advanced(by: $0)?.completion.isEmpty == true ? $0 : nil
    }
  }

  private static func passes(_ value: JSONValue, _ check: Check) -> Bool {
    switch (check, value) {
    case (.pattern(let pattern), .string(let text)): contains(pattern, text)
    case (.multiple(let step), .integer(let number)):
      passes(.number(Double(number)), .multiple(of: step))
    case (.multiple(let step), .number(let number)):
      abs((number / step).remainder(dividingBy: 1)) < 1e-6
    case (.prefix(let schemas), .array(let items)):
      zip(schemas, items).allSatisfy { $0.validated($1) != nil }
    case (.members(let count), .object(let all)): count.contains(all.count)
    case (.keys(let schema), .object(let all)):
      all.allSatisfy { schema.validated(.string($0.name)) != nil }
    case (.values(let schema), .object(let all)):
      all.allSatisfy { schema.validated($0.value) != nil }
    default: true
    }
  }

  /// Writes a value as constrained decoding would. It returns nil if a property is missing or a
  /// check fails, and `JSONMatcher` checks the rest.
  private func written(_ value: JSONValue) -> [UInt8]? {
    func list(_ opening: String, _ items: [[UInt8]?], _ closing: String) -> [UInt8]? {
      if items.contains(nil) { return nil }
      let body = Array(items.compactMap(\.self).joined(separator: comma))
      return Array(opening.utf8) + body + Array(closing.utf8)
    }
    let any = JSONSchema.any(depth: 0)
    switch (self, value) {
    case (.nullable, .null): return value.encoded(indented: false)
    case (.nullable(let other), _): return other.written(value)
    case (.union(let options), _):
      // The option that drops the least of the value is taken.
      return options.compactMap { $0.validated(value) }.max { $0.count < $1.count }
    case (.checked(let other, let checks), var value):
      if checks.contains(.unique), case .array(let items) = value {
        var seen = Set<JSONValue>()
        value = .array(items.filter { seen.insert($0).inserted })
      }
      return checks.allSatisfy { Self.passes(value, $0) } ? other.written(value) : nil
    case (.object(let properties), .object):
      let hasAny = properties.contains { value.member($0.name) != nil }
      let members = properties.map { property -> [UInt8]? in
        // A model that is not constrained omits what is optional.
        let member = value.member(property.name) ?? (hasAny ? .null : nil)
        return member.flatMap(property.schema.written).map { property.key + $0 }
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
}

/// A pattern that needs much backtracking counts as not found.
private func contains(_ pattern: String, _ text: String) -> Bool {
  func processorTime() -> Duration {
    var time = timespec()
    unsafe clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return Duration(time)
  }
  let deadline = processorTime() + .milliseconds(20)
  var isFound = false
  unsafe (try? NSRegularExpression(pattern: pattern))?.enumerateMatches(
    in: text, options: .reportProgress, range: NSRange(0..<text.utf16.count)
  ) { match, _, stop in
    isFound = isFound || match != nil
    unsafe stop.pointee = ObjCBool(isFound || processorTime() > deadline)
  }
  return isFound
}

/// Writes a number with at most six decimals, and without an exponent or trailing zeros.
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
  // Each part would forbid the properties of the others.
  let schema = mergingAllOf(schema) { _ in nil } ?? schema
  guard case .object(var members) = schema else { return schema }
  for (index, member) in members.enumerated() {
    switch (member.name, member.value) {
    case ("properties", .object(let named)), ("$defs", .object(let named)),
      ("definitions", .object(let named)):
      members[index].value = .members(named.map { ($0.name, strictSchema($0.value)) })
    case ("anyOf", .array(let options)), ("oneOf", .array(let options)):
      members[index].value = .array(options.map(strictSchema))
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

/// A schema with the keywords of its `allOf` as its own; nil if two of them conflict.
///
/// - Parameter resolve: the target of a `$ref`. If it is nil, the `$ref` stays.
func mergingAllOf(_ schema: JSONValue, _ resolve: (JSONValue) -> JSONValue?) -> JSONValue? {
  guard case .object(var members) = schema, case .array(let parts) = schema["allOf"] else {
    return schema
  }
  members.removeAll { $0.name == "allOf" }
  for part in parts {
    guard parts.count <= 32, case .object(let others) = part["$ref"].flatMap(resolve) ?? part,
      parts.count == 1 || !others.contains(where: { $0.name == "$ref" })
    else { return nil }
    for other in others {
      guard let place = members.firstIndex(where: { $0.name == other.name }) else {
        members.append(other)
        continue
      }
      switch (other.name, members[place].value, other.value) {
      case ("properties", .object(let own), .object(let more)):
        members[place].value = .object(own + more.filter { !own.contains($0) })
      case ("required", .array(let own), .array(let more)):
        members[place].value = .array(own + more.filter { !own.contains($0) })
      case ("pattern", .string(let own), .string(let more)):
        members[place].value = .string([own, more].reduce("^") { $0 + #"(?=[\s\S]*?(?:\#($1)))"# })
      case (let name, let own, let value):
        if own != value, !["title", "description", "additionalProperties"].contains(name) {
          return nil
        }
      }
    }
  }
  return .object(members)
}
