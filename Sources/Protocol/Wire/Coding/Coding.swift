/// How a value is written to a field or to a whole message, and how it is read and checked.
struct Coding<Place, Value>: Sendable {
  /// Does not validate the value.
  var write: @Sendable (Value, Place) -> Void
  /// - Throws: `ProtocolError`, with the field's name.
  var read: @Sendable (Place) throws -> Value

  /// The coding of another type, which is sent as this one.
  func map<Other>(
    _ make: @escaping @Sendable (Value) -> Other, _ value: @escaping @Sendable (Other) -> Value
  ) -> Coding<Place, Other> {
    .init(write: { write(value($0), $1) }, read: { make(try read($0)) })
  }
}

typealias FieldCoding<Value> = Coding<CField, Value>
typealias MessageCoding<Value> = Coding<CMessage, Value>

/// The fields of a struct's message, while it is encoded or decoded.
struct Fields<Whole> {
  fileprivate let message: CMessage
  /// The value being encoded; nil while decoding.
  fileprivate let whole: Whole?

  /// Reads the field with this name in `proto/`, or writes a part of the struct to it.
  /// - Returns: the field's value, in both directions.
  func callAsFunction<Value>(
    _ name: StaticString, _ part: (Whole) -> Value, _ coding: FieldCoding<Value>
  ) throws -> Value {
    try self(part, Wire.field(name, coding))
  }

  /// The same for a part that takes several fields, such as a `oneof`.
  func callAsFunction<Value>(
    _ part: (Whole) -> Value, _ coding: MessageCoding<Value>
  ) throws -> Value {
    guard let whole else { return try coding.read(message) }
    let value = part(whole)
    coding.write(value, message)
    return value
  }
}

/// Collects the cases of an enum, each of which is a field of a `oneof`. For each it returns a
/// function that takes the associated values and writes them.
struct Cases<Value> {
  typealias Writing = (CMessage) -> Void
  fileprivate var readers: [(name: StaticString, read: @Sendable (CMessage) throws -> Value)] = []

  /// A case whose only associated value is the field.
  mutating func callAsFunction<Part>(
    _ name: StaticString, _ make: @escaping @Sendable (Part) -> Value, _ coding: FieldCoding<Part>
  ) -> @Sendable (Part) -> Writing {
    readers.append((name, { make(try coding.read($0[name])) }))
    return { part in
      { message in
        message[name].choose()
        coding.write(part, message[name])
      }
    }
  }

  /// A case whose field is a message, with any number of associated values.
  mutating func callAsFunction<each Part>(
    _ name: StaticString, _ make: @escaping @Sendable (repeat each Part) -> Value,
    with codings: repeat CaseField<each Part>
  ) -> @Sendable (repeat each Part) -> Writing {
    let codings = (repeat each codings)
    let read: @Sendable (CMessage) throws -> Value = { message in
      let place = (outer: message, inner: try message[name].requiredChild())
      return make(repeat try (each codings).read(place))
    }
    readers.append((name, read))
    return { (parts: repeat each Part) in
      let parts = (repeat each parts)
      return { message in
        message[name].choose()
        let place = (outer: message, inner: message[name].makeChild())
        repeat (each codings).write(each parts, place)
      }
    }
  }
}

/// An associated value of a case: in the case's own message, or in the one that has the `oneof`.
typealias CaseField<Value> = Coding<(outer: CMessage, inner: CMessage), Value>

/// The codings of all messages, in the files `*Coding.swift`. Each field is declared once, with its
/// valid range, for both encoding and decoding.
enum Wire {
  /// A struct's message.
  /// - Parameter make: builds the struct from its fields. It also runs for encoding, so validation
  ///   belongs in the fields' codings.
  static func message<Value>(
    _ type: Value.Type, _ make: @escaping @Sendable (Fields<Value>) throws -> Value
  ) -> MessageCoding<Value> {
    Coding { value, message in
      let written = try? make(Fields(message: message, whole: value))
      precondition(written != nil, "encoding does not fail")
    } read: {
      try make(Fields(message: $0, whole: nil))
    }
  }

  /// An enum's `oneof`.
  /// - Parameter declare: declares the cases, and returns a switch that chooses among them.
  static func oneOf<Value>(
    _ type: Value.Type,
    _ declare: (inout Cases<Value>) -> @Sendable (Value) -> Cases<Value>.Writing
  ) -> MessageCoding<Value> {
    var cases = Cases<Value>()
    let writing = declare(&cases)
    return Coding(write: { writing($0)($1) }) { [readers = cases.readers] message in
      guard let chosen = readers.first(where: { message[$0.name].isChosen }) else {
        throw ProtocolError.missing(field: "the kind of a \(message.name)")
      }
      return try chosen.read(message)
    }
  }

  /// One field of a message.
  static func field<Value>(
    _ name: StaticString, _ coding: FieldCoding<Value>
  ) -> MessageCoding<Value> {
    Coding(write: { coding.write($0, $1[name]) }, read: { try coding.read($0[name]) })
  }

  /// A field of a case's own message.
  static func inner<Value>(_ name: StaticString, _ coding: FieldCoding<Value>) -> CaseField<Value> {
    Coding(write: { coding.write($0, $1.inner[name]) }, read: { try coding.read($0.inner[name]) })
  }

  /// Several fields of a case's own message.
  static func inner<Value>(_ coding: MessageCoding<Value>) -> CaseField<Value> {
    Coding(write: { coding.write($0, $1.inner) }, read: { try coding.read($0.inner) })
  }

  /// A field outside the `oneof`, shared by several cases.
  static func outer<Value>(_ name: StaticString, _ coding: FieldCoding<Value>) -> CaseField<Value> {
    Coding(write: { coding.write($0, $1.outer[name]) }, read: { try coding.read($0.outer[name]) })
  }
}

extension CField {
  func requiredChild() throws -> CMessage {
    guard let child else { throw ProtocolError.missing(field: name) }
    return child
  }
}
