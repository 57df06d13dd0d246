import ComdDomain

/// Iterates over the data rows of a CSV file, returning only the requested columns: the required
/// ones in their order, then the optional ones, which are empty if missing.
///
/// The separator is the first comma, semicolon, bar or tab in the header.
///
/// - Source: RFC 4180: fields may be quoted, quotes in them are doubled, and quoted fields may
///   contain commas and line ends.
struct CSVRecords: Sequence, IteratorProtocol {
  /// The accepted names of each column.
  private let wanted: [[String]]
  /// Columns that may be absent.
  private let optional: [String]
  private var bytes: BufferedFile
  private var places: [Int?]?
  private var separator: UInt8?
  private var width = 0
  private var number = 0
  private var ended = false
  /// The current row's fields, concatenated, and the end of each.
  private var row: [UInt8] = []
  private var ends: [Int] = []
  /// The accepted formats, for error messages.
  private let expected: String

  /// A longer row is reported as a quotation mark that is never closed.
  private let rowBytesMax: Int

  /// - Parameter rowBytesMax: larger if rows contain images.
  init(
    _ bytes: BufferedFile, columns: [[String]], optional: [String] = [], expected: String,
    rowBytesMax: Int = 1 << 20
  ) {
    self.bytes = bytes
    self.expected = expected
    self.optional = optional
    self.rowBytesMax = rowBytesMax
    wanted = columns
  }

  mutating func next() -> Result<Numbered<[String]>, DataProblem>? {
    guard !ended else { return nil }
    do throws(DataProblem) {
      if places == nil { try readHeader() }
      number += 1
      guard let line = try readRow(), let places else {
        ended = true
        if number == 1 { throw DataProblem(file: bytes.file, .noRecords) }
        return nil
      }
      guard ends.count == width else {
        throw problem(line, .columns(ends.count, expected: width))
      }
      var fields: [String] = []
      for place in places {
        let field = if let place { try text(place, line: line) } else { "" }
        fields.append(field)
      }
      return .success(Numbered(file: bytes.file, number: number, line: line, value: fields))
    } catch {
      if !error.isRecordProblem { ended = true }
      return .failure(error)
    }
  }

  /// All fields of the row that `next` has returned last, whether they were requested or not.
  var allFields: [String] { ends.indices.map { String(decoding: field($0), as: UTF8.self) } }

  private func problem(_ line: Int, _ kind: DataProblem.Kind) -> DataProblem {
    DataProblem(file: bytes.file, record: places == nil ? nil : number, line: line, kind)
  }

  private func field(_ place: Int) -> ArraySlice<UInt8> {
    row[(place == 0 ? 0 : ends[place - 1])..<ends[place]]
  }

  private func text(_ place: Int, line: Int) throws(DataProblem) -> String {
    let field = field(place)
    if let text = String(validating: field, as: UTF8.self), !field.contains(0) { return text }
    let before = lineEnds(in: row[..<field.startIndex])
    throw bytes.notText(field, record: number, line: line + before)
      ?? problem(line + before, .unexpected("field \(place + 1)", "text without NUL"))
  }

  private mutating func readHeader() throws(DataProblem) {
    guard let line = try readRow() else { throw DataProblem(file: bytes.file, .noRecords) }
    width = ends.count
    let header = ends.indices.map {
      trimmed(String(decoding: field($0), as: UTF8.self)).lowercased()
    }
    places = try wanted.map { names throws(DataProblem) in
      guard let place = names.lazy.compactMap(header.firstIndex(of:)).first else {
        throw DataProblem(file: bytes.file, line: line, .unknownFormat(expected))
      }
      return place
    }
    places? += optional.map { header.firstIndex(of: $0) }
  }

  /// Reads the next row that is not blank and returns the line in which it begins; nil at the end.
  private mutating func readRow() throws(DataProblem) -> Int? {
    row.removeAll(keepingCapacity: true)
    ends.removeAll(keepingCapacity: true)
    var line = bytes.line
    var isQuoted = false
    var wasQuoted = false
    while let byte = try bytes.next() {
      if row.count + ends.count > rowBytesMax { break }
      if isQuoted {
        if byte != UInt8(ascii: "\"") {
          row.append(byte)
        } else if try bytes.peek() == UInt8(ascii: "\"") {
          _ = try bytes.next()
          row.append(byte)
        } else {
          isQuoted = false
          wasQuoted = true
        }
        continue
      }
      switch byte {
      case UInt8(ascii: "\n"), UInt8(ascii: "\r"):
        if byte == UInt8(ascii: "\r"), try bytes.peek() == UInt8(ascii: "\n") { continue }
        if row.isEmpty, ends.isEmpty {
          line = bytes.line
          continue
        }
        ends.append(row.count)
        return line
      case _ where isSeparator(byte):
        separator = byte
        ends.append(row.count)
        wasQuoted = false
      case UInt8(ascii: "\"") where row.count == ends.last ?? 0 && !wasQuoted: isQuoted = true
      case _ where wasQuoted && byte != 0x20:
        let place = bytes.line
        while let byte = try bytes.next(), !"\r\n".utf8.contains(byte) {}
        throw problem(place, .afterQuote)
      default: row.append(byte)
      }
    }
    if isQuoted || row.count + ends.count > rowBytesMax {
      throw DataProblem(
        file: bytes.file, line: line, isQuoted ? .unclosedQuote : .rowTooLong(rowBytesMax))
    }
    if row.isEmpty, ends.isEmpty { return nil }
    ends.append(row.count)
    return line
  }

  private func isSeparator(_ byte: UInt8) -> Bool {
    if let separator { return byte == separator }
    return ",;|\t".utf8.contains(byte)
  }
}
