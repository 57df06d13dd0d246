import ComdMessages

/// Iterates over the data rows of a CSV file, returning only the requested columns: the required
/// ones in their order, then the optional ones, which are empty if missing.
///
/// The header is the first row that names the required columns; titles and notes may precede it.
/// The separator is the one that Excel's line `sep=;` declares, or else the first comma, semicolon,
/// bar or tab in the header. Rows whose fields are all blank are skipped.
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
  /// The names of all columns, in lower case.
  private var header: [String] = []
  private var number = 0
  private var ended = false
  /// The current row's fields, concatenated, and the end of each.
  private var row: [UInt8] = []
  private var ends: [Int] = []
  /// The accepted formats, for error messages.
  private let expected: String

  private let rowLimit: RecordLimit

  /// The header has to be among this many rows that are not blank.
  private static let headerRowsMax = 100

  /// - Parameter rowLimit: larger if rows contain images.
  init(
    _ bytes: BufferedFile, columns: [[String]], optional: [String] = [], expected: String,
    rowLimit: RecordLimit = .rowBytes
  ) {
    self.bytes = bytes
    self.expected = expected
    self.optional = optional
    self.rowLimit = rowLimit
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
      guard ends.count == header.count else {
        throw problem(line, .columns(ends.count, expected: header.count))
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

  /// The same, each with the name of its column.
  ///
  /// - Parameter line: where the row begins.
  func namedFields(line: Int) -> Result<[(name: String, text: String)], DataProblem> {
    Result { () throws(DataProblem) in
      var fields: [(name: String, text: String)] = []
      for (place, name) in header.enumerated() {
        fields.append((name, try text(place, line: line)))
      }
      return fields
    }
  }

  private func problem(_ line: Int, _ kind: DataProblem.Kind) -> DataProblem {
    DataProblem(file: bytes.file, record: places == nil ? nil : number, line: line, kind)
  }

  private func field(_ place: Int) -> ArraySlice<UInt8> {
    row[(place == 0 ? 0 : ends[place - 1])..<ends[place]]
  }

  private func text(_ place: Int, line: Int) throws(DataProblem) -> String {
    let field = field(place)
    if let text = String(validating: field, as: UTF8.self), !field.contains(0) {
      if text.hasTooManyMarks { throw problem(line, .overLimit(.marks)) }
      return text
    }
    let before = lineEnds(in: row[..<field.startIndex])
    throw bytes.notText(field, record: number, line: line + before)
      ?? problem(line + before, .unexpected("field \(place + 1)", "text without NUL"))
  }

  private mutating func readHeader() throws(DataProblem) {
    var declared: UInt8?
    // What is wrong with the first row, which most likely was meant as the header.
    var failure: DataProblem?
    var lineOfData: Int?
    for _ in 0..<Self.headerRowsMax {
      separator = declared
      let line: Int
      do throws(DataProblem) {
        guard let next = try readRow() else { break }
        line = next
      } catch {
        // A title need not be valid CSV.
        guard error.kind == .afterQuote else { throw failure ?? error }
        failure = failure ?? error
        continue
      }
      if let separator = declaredSeparator {
        declared = separator
        continue
      }
      let names = ends.indices.map(columnName)
      let found = wanted.map { $0.lazy.compactMap(names.firstIndex(of:)).first }
      if !found.contains(nil) {
        if let lineOfData { throw problem(lineOfData, .rowAboveHeader) }
        header = names
        // A table of one column has no separator, and its fields may contain any.
        separator = separator ?? UInt8(ascii: "\n")
        places = found + optional.map { names.firstIndex(of: $0) }
        return
      }
      if names.count(where: { !$0.isEmpty }) > 1, names.contains(where: hasImageExtension) {
        lineOfData = lineOfData ?? line
      }
      let format = "\(expected); the header must be among the first \(Self.headerRowsMax) rows"
      failure = failure ?? problem(line, .unknownFormat(format))
    }
    throw failure ?? DataProblem(file: bytes.file, .noRecords)
  }

  /// A field as the name of a column. No name is long, so only its end is read.
  private func columnName(_ place: Int) -> String {
    trimmed(String(decoding: field(place).suffix(256), as: UTF8.self)).lowercased()
  }

  /// The separator that the current row declares, if it is a line such as `sep=;`.
  private var declaredSeparator: UInt8? {
    guard row.count <= 5, String(decoding: row.prefix(4), as: UTF8.self).lowercased() == "sep="
    else { return nil }
    return row.count == 5 ? row[4] : separator
  }

  /// Reads the next row that is not blank and returns the line in which it begins; nil at the end.
  private mutating func readRow() throws(DataProblem) -> Int? {
    let known = separator
    while let line = try readAnyRow() {
      if row.contains(where: { $0 > 0x20 }) { return line }
      separator = known
    }
    return nil
  }

  private mutating func readAnyRow() throws(DataProblem) -> Int? {
    row.removeAll(keepingCapacity: true)
    ends.removeAll(keepingCapacity: true)
    let line = bytes.line
    var isQuoted = false
    var wasQuoted = false
    while let byte = try bytes.next() {
      if row.count > rowLimit.most || ends.count >= RecordLimit.columns.most { break }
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
    // These end the file, since it is unknown where the next row begins.
    func fatal(_ kind: DataProblem.Kind) -> DataProblem {
      DataProblem(file: bytes.file, line: line, kind)
    }
    if row.count > rowLimit.most { throw fatal(.overLimit(rowLimit)) }
    if ends.count >= RecordLimit.columns.most { throw fatal(.overLimit(.columns)) }
    if isQuoted { throw fatal(.unclosedQuote) }
    if row.isEmpty, ends.isEmpty { return nil }
    ends.append(row.count)
    return line
  }

  private func isSeparator(_ byte: UInt8) -> Bool {
    if let separator { return byte == separator }
    return ",;|\t".utf8.contains(byte)
  }
}
