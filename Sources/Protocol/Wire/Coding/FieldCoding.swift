import ComdMessages

/// Field codings. No range has a default: every field declares its own bounds.
extension Wire {
  // MARK: Messages and lists

  static func required<Value>(_ coding: MessageCoding<Value>) -> FieldCoding<Value> {
    Coding(write: { coding.write($0, $1.makeChild()) }) { try coding.read($0.requiredChild()) }
  }

  static func optional<Value>(_ coding: MessageCoding<Value>) -> FieldCoding<Value?> {
    Coding(
      write: { if let value = $0 { coding.write(value, $1.makeChild()) } },
      read: { try $0.child.map(coding.read) })
  }

  static func list<Value>(
    _ element: FieldCoding<Value>, min: Int = 0, max: Int
  ) -> FieldCoding<[Value]> {
    Coding { values, field in
      field.count = values.count
      for (index, value) in values.enumerated() { element.write(value, field[index]) }
    } read: { field in
      try (0..<field.check(field.count, " entries", in: min...max)).map {
        try element.read(field[$0])
      }
    }
  }

  // MARK: Numbers

  /// Any 64 bits: a seed, a checksum.
  static let word = FieldCoding<UInt64>(write: { $1.bits = $0 }, read: { $0.bits })
  static let flag = word.map({ $0 != 0 }, { $0 ? 1 : 0 })
  /// May be infinite or NaN.
  static let anyReal = word.map(Double.init(bitPattern:), \.bitPattern)
  static let tokenID = word.map(Int32.init(truncatingIfNeeded:)) { UInt64(UInt32(bitPattern: $0)) }
  static let logprob = float(in: .logprobs)
  static let feature = float(in: .features)
  /// A counter that its sender increments.
  static let counter: FieldCoding<UInt64> = integer(.counters)
  static let jobID = integer(.ordinals).map(JobID.init, \.number)
  static let trainingID = integer(.iterations).map(TrainingID.init, \.iteration)

  static func integer<Number: BinaryInteger & Sendable>(
    _ range: ClosedRange<Int>
  ) -> FieldCoding<Number> {
    Coding(write: { $1.bits = UInt64(clamping: $0) }) {
      Number(try $0.check($0.bits, in: UInt64(range.lowerBound)...UInt64(range.upperBound)))
    }
  }

  private static func float(in range: ClosedRange<Float>) -> FieldCoding<Float> {
    FieldCoding(write: { $1.bits = UInt64($0.bitPattern) }) {
      try $0.check(Float(bitPattern: UInt32(truncatingIfNeeded: $0.bits)), in: range)
    }
  }

  /// An index in `0..<count`.
  static func index(of count: Int) -> FieldCoding<Int> { integer(0...max(0, count - 1)) }

  static func real(_ range: ClosedRange<Double>) -> FieldCoding<Double> {
    Coding(write: anyReal.write) { try $0.check(anyReal.read($0), in: range) }
  }

  static func nanoseconds(min: Int = 0, secondsMax: Int) -> FieldCoding<Duration> {
    integer(min...secondsMax * 1_000_000_000).map(
      { .nanoseconds($0 as Int64) }, { Moment(sinceStart: $0).nanoseconds })
  }

  /// An enum whose cases are in the order of their numbers in `proto/`.
  static func enumeration<Value: CaseIterable & Equatable & Sendable>(
    from first: Int
  ) -> FieldCoding<Value> {
    let all = Array(Value.allCases)
    return integer(first...first + all.count - 1).map(
      { all[$0 - first] }, { value in first + all.prefix { $0 != value }.count })
  }

  // MARK: Bytes and strings

  static let digest = bytes("32 bytes", { Digest(bytes: $0) }, \.bytes)
  static let text = utf8(bytes: 0...WireLimits.textBytesMax)
  static let name = utf8(bytes: 1...WireLimits.nameBytesMax)
  /// A CURVE key in Z85.
  static let curveKey = utf8(bytes: 40...40)

  /// A description of a failure. A long one is truncated between two characters.
  static let reason = utf8(bytes: 0...WireLimits.reasonBytesMax).map(\.self) { text in
    var end = text.utf8.prefix(WireLimits.reasonBytesMax).endIndex
    while end.samePosition(in: text.unicodeScalars) == nil { end = text.utf8.index(before: end) }
    return String(text.unicodeScalars[..<end])
  }

  /// An address that workers connect to. Validated because libzmq would also accept a local socket,
  /// or a source address before a `;`.
  static let endpoint = FieldCoding(write: name.write) { field in
    let endpoint = try name.read(field)
    let isPlain = endpoint.utf8.allSatisfy { (0x21...0x7E).contains($0) && $0 != UInt8(ascii: ";") }
    if endpoint.hasPrefix("tcp://"), isPlain { return endpoint }
    throw field.refusal("another address", allowed: "tcp://host:port")
  }

  static func chunks(of count: Int) -> FieldCoding<ChunkSet> {
    bytes("one bit per chunk", { ChunkSet($0, of: count) }, \.bytes)
  }

  private static func utf8(bytes range: ClosedRange<Int>) -> FieldCoding<String> {
    Coding(write: { $1.bytes = Array($0.utf8) }) { field in
      let bytes = field.bytes
      _ = try field.check(bytes.count, " bytes", in: range)
      if let text = String(validating: bytes, as: UTF8.self) { return text }
      throw field.refusal("other bytes", allowed: "UTF-8")
    }
  }

  private static func bytes<Value>(
    _ allowed: String, _ make: @escaping @Sendable ([UInt8]) -> Value?,
    _ bytes: @escaping @Sendable (Value) -> [UInt8]
  ) -> FieldCoding<Value> {
    Coding(write: { $1.bytes = bytes($0) }) { field in
      if let value = make(field.bytes) { return value }
      if field.bytes.isEmpty { throw ProtocolError.missing(field: field.name) }
      throw field.refusal("\(field.bytes.count) bytes", allowed: allowed)
    }
  }
}

extension CField {
  func refusal(_ found: String, allowed: String) -> ProtocolError {
    .outOfRange(field: name, found: found, allowed: allowed)
  }

  fileprivate func check<Number>(
    _ number: Number, _ unit: String = "", in range: ClosedRange<Number>
  ) throws -> Number {
    if range.contains(number) { return number }
    throw refusal("\(number)\(unit)", allowed: "\(range.lowerBound) to \(range.upperBound)")
  }
}
