/// A pushdown automaton that reads a document of a schema byte by byte. Every prefix that it
/// accepts can be completed, so a decoder that follows it never reaches a dead end.
///
/// It is a value, and cheap to copy: a decoder tries many tokens from one state.
public struct JSONMatcher: Sendable {
  /// A part of the document that is still expected.
  fileprivate enum Expected: Sendable {
    case value(JSONSchema)
    /// One of these sorted texts, all of which begin with the bytes that were read.
    case literals(ArraySlice<[UInt8]>, read: Int)
    /// One of these bytes.
    case byte([ClosedRange<UInt8>])
    case optionalSpace
    case number(NumberRange, read: [UInt8])
    /// The rest of a string, with its closing quote.
    case characters(ClosedRange<Int>)
    /// What follows a backslash; and the first digit after `\u`.
    case escape, codeUnit
    /// The rest of an array, or of an object with any keys, with its closing bracket.
    case items(JSONSchema, count: ClosedRange<Int>, isFirst: Bool)
    case members(depth: Int, isFirst: Bool)
    case properties(ArraySlice<JSONSchema.Property>, isFirst: Bool)
    /// The options of a union that fit the bytes so far.
    case either([JSONMatcher])

    static func text(_ bytes: some Sequence<UInt8>) -> Expected {
      .literals([Array(bytes)], read: 0)
    }
  }

  private indirect enum Stack: Sendable {
    case empty
    case top(Expected, Stack)
  }

  private var stack: Stack

  /// One space may precede the document: many models begin every reply with one.
  public init(_ schema: JSONSchema) { stack = .top(.optionalSpace, .top(.value(schema), .empty)) }

  fileprivate init(value schema: JSONSchema) { stack = .top(.value(schema), .empty) }

  /// Whether nothing more can follow.
  public var isFinished: Bool { if case .empty = stack { true } else { false } }

  /// A short sequence of bytes that completes the document. It is empty if the document is
  /// complete.
  public var completion: [UInt8] {
    var bytes = [UInt8]()
    var rest = stack
    while case .top(let expected, let below) = rest {
      bytes += expected.completion
      rest = below
    }
    return bytes
  }

  /// The state after these bytes; nil if no document of the schema continues with them.
  public func advanced(by bytes: some Sequence<UInt8>) -> JSONMatcher? {
    var matcher = self
    return bytes.allSatisfy { matcher.read($0) } ? matcher : nil
  }

  private mutating func read(_ byte: UInt8) -> Bool {
    while case .top(let expected, let below) = stack {
      guard let step = expected.step(byte) else { return false }
      stack = step.next.reversed().reduce(below) { .top($1, $0) }
      if step.isRead { return true }
    }
    return false
  }
}

extension JSONMatcher.Expected {
  /// The parts that replace an expected part, in order. Unless `isRead`, the byte has not been
  /// consumed, and is offered to the first of them.
  fileprivate typealias Step = (next: [Self], isRead: Bool)

  private static let hex: [ClosedRange<UInt8>] = [48...57, 65...70, 97...102]

  /// Offers a byte to this part, and returns nil if it is not allowed here.
  fileprivate func step(_ byte: UInt8) -> Step? {
    let character = Unicode.Scalar(byte)
    switch self {
    case .value(let schema): return Self.begin(schema, with: character)
    case .optionalSpace: return ([], character == " ")
    case .either(let options):
      let rest = options.compactMap { $0.advanced(by: [byte]) }
      if rest.isEmpty { return options.contains(where: \.completion.isEmpty) ? ([], false) : nil }
      return (rest.allSatisfy(\.isFinished) ? [] : [.either(rest)], true)
    case .byte(let ranges): return ranges.contains { $0.contains(byte) } ? ([], true) : nil
    case .literals(let texts, let read):
      let rest = texts.drop { $0.count == read || $0[read] < byte }.prefix { $0[read] == byte }
      // As with 1 and 10, a complete text may also be the beginning of another.
      guard let last = rest.last else { return texts.first?.count == read ? ([], false) : nil }
      return (last.count == read + 1 ? [] : [.literals(rest, read: read + 1)], true)
    case .number(let range, let read):
      if range.completion(of: read + [byte]) != nil {
        return ([.number(range, read: read + [byte])], true)
      }
      return range.completion(of: read) == [] ? ([], false) : nil
    case .characters(let count):
      if character == "\"" { return count.contains(0) ? ([], true) : nil }
      guard let rest = count.lessOne, let following = Self.afterFirst(byte) else { return nil }
      return (following + [.characters(rest)], true)
    case .escape:
      if character == "u" { return ([.codeUnit], true) }
      return #""\/bfnrt"#.utf8.contains(byte) ? ([], true) : nil
    case .codeUnit:
      guard Self.hex.contains(where: { $0.contains(byte) }) else { return nil }
      // Surrogates are not allowed, because a lone one is not Unicode.
      let second = character == "d" || character == "D" ? [48...55] : Self.hex
      return ([.byte(second), .byte(Self.hex), .byte(Self.hex)], true)
    case .items(let item, let count, let isFirst):
      if character == "]" { return count.contains(0) ? ([], true) : nil }
      guard let rest = count.lessOne else { return nil }
      let next: [Self] = [.value(item), .items(item, count: rest, isFirst: false)]
      return ((isFirst ? [] : [.text(comma)]) + next, false)
    case .members(let depth, let isFirst):
      if character == "}" { return ([], true) }
      let next: [Self] = [
        .value(.string(length: 0 ... .max)), .text(": ".utf8), .value(.any(depth: depth)),
        .members(depth: depth, isFirst: false),
      ]
      return ((isFirst ? [] : [.text(comma)]) + next, false)
    case .properties(let properties, let isFirst):
      guard let first = properties.first else { return character == "}" ? ([], true) : nil }
      let rest = Self.properties(properties.dropFirst(), isFirst: false)
      return ([.text((isFirst ? [] : comma) + first.key), .value(first.schema), rest], false)
    }
  }

  private static func begin(_ schema: JSONSchema, with first: Unicode.Scalar) -> Step? {
    func after(_ opening: Unicode.Scalar, _ rest: Self) -> Step? {
      first == opening ? ([rest], true) : nil
    }
    switch schema {
    case .literals(let texts): return ([.literals(texts[...], read: 0)], false)
    case .number(let range): return ([.number(range, read: [])], false)
    case .string(let length): return after("\"", .characters(length))
    case .array(let item, let count): return after("[", .items(item, count: count, isFirst: true))
    case .object(let properties): return after("{", .properties(properties[...], isFirst: true))
    case .anyObject(let depth): return after("{", .members(depth: depth, isFirst: true))
    case .nullable(let other): return ([first == "n" ? .text("null".utf8) : .value(other)], false)
    case .union(let options): return ([.either(options.map(JSONMatcher.init(value:)))], false)
    case .checked(let other, _): return ([.value(other)], false)
    case .any(let depth):
      let chosen: JSONSchema =
        switch first {
        case "{" where depth > 0: .anyObject(depth: depth - 1)
        case "[" where depth > 0: .array(.any(depth: depth - 1), count: 0 ... .max)
        case "\"": .string(length: 0 ... .max)
        case "t", "f", "n": .nullable(.boolean)
        default: .number(NumberRange(decimals: 6))
        }
      return ([.value(chosen)], false)
    }
  }

  /// The rest of a string's character that begins with this byte; nil if none does.
  /// - Source: the Unicode Standard, table 3-7 (well-formed UTF-8).
  private static func afterFirst(_ byte: UInt8) -> [Self]? {
    let any = Self.byte([0x80...0xBF])
    return switch byte {
    case UInt8(ascii: "\\"): [.escape]
    case 0x20...0x7F: []
    case 0xC2...0xDF: [any]
    case 0xE0: [.byte([0xA0...0xBF]), any]
    case 0xED: [.byte([0x80...0x9F]), any]
    case 0xE1...0xEF: [any, any]
    case 0xF0: [.byte([0x90...0xBF]), any, any]
    case 0xF1...0xF3: [any, any, any]
    case 0xF4: [.byte([0x80...0x8F]), any, any]
    default: nil
    }
  }

  fileprivate var completion: [UInt8] {
    switch self {
    case .value(let schema): return schema.example
    case .optionalSpace: return []
    case .either(let options): return options.map(\.completion).min { $0.count < $1.count } ?? []
    case .byte(let ranges): return [ranges[0].lowerBound]
    case .literals(let texts, let read):
      return Array((texts.min { $0.count < $1.count } ?? []).dropFirst(read))
    case .number(let range, let read): return range.completion(of: read) ?? []
    case .characters(let count): return Array(JSONSchema.string(length: count).example.dropFirst())
    case .escape: return Array("n".utf8)
    case .codeUnit: return Array("0020".utf8)
    case .members: return Array("}".utf8)
    case .items(let item, let count, let isFirst):
      return (isFirst || count.contains(0) ? [] : comma)
        + JSONSchema.array(item, count: count).example.dropFirst()
    case .properties(let properties, let isFirst):
      return (isFirst || properties.isEmpty ? [] : comma)
        + JSONSchema.object(Array(properties)).example.dropFirst()
    }
  }
}

extension ClosedRange<Int> {
  /// The counts that remain after one element; nil if there is no room for it.
  fileprivate var lessOne: Self? {
    upperBound == 0 ? nil : Swift.max(0, lowerBound - 1)...upperBound - 1
  }
}
