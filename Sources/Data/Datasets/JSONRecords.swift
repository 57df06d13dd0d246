import ComdBasics

/// Streams the records of a JSON file: the objects of one array, or consecutive objects as in JSON
/// Lines. Memory use depends on the largest record, not on the size of the file.
///
/// The array may be inside an object, under one of `arrayNames`. An invalid record yields a
/// problem, and reading continues with the next one. A syntax error between an array's records ends
/// the sequence with a file-level problem.
struct JSONRecords: Sequence, IteratorProtocol {
  private enum State {
    case start
    /// The array is the whole file, or `within` an object.
    case inArray(first: Bool, within: Bool)
    /// Objects one after another; `single` if the last one took exactly one line.
    case inLines(single: Bool)
    case ended
  }

  /// Accepted names of the array of records inside an object.
  private static let arrayNames: Set = [
    "data", "annotations", "records", "questions", "examples", "instances", "train",
  ]

  /// The array of records is looked for among this many arrays of that object.
  private static let leadingArraysMax = 1_000

  private var bytes: BufferedFile
  private var state = State.start
  private var number = 0
  /// The accepted formats, for error messages.
  private let expected: String
  private let recordBytesMax = RecordLimit.bytes.most
  private var header: JSONValue?

  init(_ bytes: BufferedFile, expected: String) {
    self.bytes = bytes
    self.expected = expected
  }

  mutating func next() -> Result<Numbered<JSONValue>, DataProblem>? {
    do throws(DataProblem) {
      guard try findObject() else { return nil }
      number += 1
      let line = bytes.line
      guard let object = try takeObject(line: line) else { return next() }
      do throws(DataProblem) {
        let value = try parse(object, line: line)
        return .success(Numbered(file: bytes.file, number: number, line: line, value: value))
      } catch {
        // An extra closing bracket ends an object before its line does.
        if case .inLines = state { try skipLine() }
        throw error
      }
    } catch {
      if !error.isRecordProblem { state = .ended }
      return .failure(error)
    }
  }

  /// The object that contains the array of records, with the fields before the array; returned
  /// once.
  mutating func takeHeader() -> JSONValue? {
    defer { header = nil }
    return header
  }

  /// Advances to the next object's opening brace; returns false at the end of the records.
  private mutating func findObject() throws(DataProblem) -> Bool {
    if case .ended = state { return false }
    let byte = try bytes.peekVisible()
    switch state {
    case .ended: return false
    case .start:
      switch byte {
      case nil: throw DataProblem(file: bytes.file, .noRecords)
      case UInt8(ascii: "["):
        _ = try bytes.next()
        state = .inArray(first: true, within: false)
        return try findObject()
      case UInt8(ascii: "{"):
        state = .inLines(single: false)
        return true
      case .some: throw DataProblem(file: bytes.file, line: bytes.line, .unknownFormat(expected))
      }
    case .inLines:
      if byte == nil { state = .ended }
      guard let byte, byte != UInt8(ascii: "{") else { return byte != nil }
      number += 1
      let line = bytes.line
      let rest = try skipLine()
      throw bytes.notText(rest[...], record: number, line: line)
        ?? DataProblem(
          file: bytes.file, record: number, line: line, .notJSON("an object expected"))
    case .inArray(let first, let within):
      return try findInArray(first: first, within: within)
    }
  }

  /// Advances to the next line, or by `recordBytesMax`, and returns what it has passed.
  @discardableResult
  private mutating func skipLine() throws(DataProblem) -> [UInt8] {
    var rest: [UInt8] = []
    _ = try bytes.take(into: &rest, most: recordBytesMax) { $0 == UInt8(ascii: "\n") }
    return rest
  }

  private mutating func findInArray(first: Bool, within: Bool) throws(DataProblem) -> Bool {
    var byte = try bytes.peekVisible()
    if byte == UInt8(ascii: "]") {
      _ = try bytes.next()
      state = .ended
      if first { throw DataProblem(file: bytes.file, .noRecords) }
      if !within, try bytes.peekVisible() != nil { throw broken("end of file expected") }
      return false
    }
    if !first {
      guard byte == UInt8(ascii: ",") else { throw broken("a comma or ] expected") }
      _ = try bytes.next()
      byte = try bytes.peekVisible()
    }
    state = .inArray(first: false, within: within)
    guard byte == UInt8(ascii: "{") else { throw broken("an object expected") }
    return true
  }

  /// Reads an object up to its closing brace; nil if the array of records begins inside it.
  private mutating func takeObject(line: Int) throws(DataProblem) -> [UInt8]? {
    var isInLines = false
    var isSingle = false
    if case .inLines(let single) = state {
      isInLines = true
      isSingle = single
    }
    let isFirst = isInLines && number == 1
    var object: [UInt8] = []
    var depth = 0
    // One bit per open bracket, the innermost one last: 1 for an array, 0 for an object.
    var arrays: UInt64 = 0
    var arrayCount = 0
    var inText = false
    var isEscaped = false
    while try bytes.take(
      into: &object, most: recordBytesMax,
      through: { byte in
        if byte == UInt8(ascii: "\n") { return isInLines }
        if isEscaped {
          isEscaped = false
          return false
        }
        if inText {
          if byte == UInt8(ascii: "\"") { inText = false }
          isEscaped = byte == UInt8(ascii: "\\")
          return false
        }
        switch byte {
        case UInt8(ascii: "\""): inText = true
        case UInt8(ascii: "["):
          depth += 1
          arrays = arrays << 1 | 1
          guard isFirst, depth == 2 else { return false }
          arrayCount += 1
          return arrayCount <= Self.leadingArraysMax
        case UInt8(ascii: "{"):
          depth += 1
          arrays <<= 1
        case UInt8(ascii: "}"), UInt8(ascii: "]"):
          depth -= 1
          arrays >>= 1
          return depth == 0
        default: break
        }
        return false
      })
    {
      if depth == 0 {
        if isInLines { state = .inLines(single: bytes.line == line) }
        return object
      }
      if object.last == UInt8(ascii: "[") {
        if try beginsArray(object, line: line) { return nil }
      } else if isSingle {
        break
      } else if try bytes.peek() == UInt8(ascii: "{"), !mayFollow(object, inArray: arrays & 1 == 1)
      {
        break
      }
    }
    return try incomplete(object, line: line, isLine: isInLines)
  }

  /// Whether the array that has just begun inside the file's first object is the array of records.
  private mutating func beginsArray(_ object: [UInt8], line: Int) throws(DataProblem) -> Bool {
    let quote = UInt8(ascii: "\"")
    // Only a short name can match.
    let last = object.suffix(64)
    guard let end = last.lastIndex(of: quote), let start = last[..<end].lastIndex(of: quote),
      Self.arrayNames.contains(String(decoding: last[start + 1..<end], as: UTF8.self)),
      try bytes.peekVisible() == UInt8(ascii: "{")
    else { return false }
    number = 0
    header = try parse(object + "]}".utf8, line: line, valuesMax: JSONParser.tableValuesMax)
    state = .inArray(first: true, within: true)
    return true
  }

  /// Throws for an unterminated object: a record-level problem in JSON Lines, else a file-level
  /// one.
  private func incomplete(
    _ object: [UInt8], line: Int, isLine: Bool
  ) throws(DataProblem) -> [UInt8]? {
    if object.count >= recordBytesMax {
      throw DataProblem(file: bytes.file, line: line, .overLimit(.bytes))
    }
    do throws(DataProblem) {
      _ = try parse(object, line: line)
    } catch {
      throw isLine ? error : DataProblem(file: bytes.file, line: error.line, error.kind)
    }
    return object
  }

  private func parse(
    _ object: [UInt8], line: Int, valuesMax: Int = JSONParser.valuesMax
  ) throws(DataProblem) -> JSONValue {
    func problem(_ kind: DataProblem.Kind, line: Int) -> DataProblem {
      DataProblem(file: bytes.file, record: number, line: line, kind)
    }
    let value: JSONValue
    do throws(JSONParser.Failure) {
      value = try JSONParser.parse(object, .lenient, valuesMax: valuesMax)
    } catch {
      if error.isOverLimit { throw problem(DataProblem.Kind(error), line: line) }
      if let notText = bytes.notText(object[...], record: number, line: line) { throw notText }
      let last = object.lastIndex { $0 > 0x20 } ?? 0
      throw problem(
        DataProblem.Kind(error, isTruncated: error.place >= object.count),
        line: line + lineEnds(in: object[..<Swift.min(error.place, last)]))
    }
    if value.hasTooManyMarks { throw problem(.overLimit(.marks), line: line) }
    return value
  }

  private func broken(_ expected: String) -> DataProblem {
    DataProblem(file: bytes.file, line: bytes.line, .notJSON(expected))
  }
}

/// Whether a line that begins with `{` can continue this unfinished object.
private func mayFollow(_ object: [UInt8], inArray: Bool) -> Bool {
  switch object.last(where: { $0 > 0x20 }) {
  case UInt8(ascii: ":"), UInt8(ascii: "["): true
  case UInt8(ascii: ","): inArray
  default: false
  }
}
