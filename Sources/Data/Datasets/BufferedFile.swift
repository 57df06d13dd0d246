import ComdMessages
import Foundation

/// The bytes of a text file, converted to UTF-8. Reads a mebibyte at a time.
///
/// UTF-16 and byte order marks are detected. If an encoding is configured, the first mebibyte with
/// a non-ASCII byte decides whether the file is in that encoding or in UTF-8, so that one setting
/// works for a folder with both kinds.
struct BufferedFile {
  let file: String
  /// The number of the current line, counted from 1.
  private(set) var line = 1
  private var handle: FileHandle?
  private var chunk: [UInt8] = []
  private var position = 0
  private var isAtStart = true
  private var named: TextEncoding?
  private var converter: TextConverter?
  /// The encoding of the file.
  private var encoding = TextEncoding.utf8
  private var failure: DataProblem?

  init(_ file: String, encoding: TextEncoding = .utf8) {
    self.file = file
    named = encoding == .utf8 ? nil : encoding
    do throws(FileFailure) {
      handle = try openFile(file)
    } catch {
      failure = DataProblem(file: file, .unreadable(error.description))
    }
  }

  /// The next byte, without consuming it; nil at the end.
  mutating func peek() throws(DataProblem) -> UInt8? {
    if position == chunk.count { try refill() }
    return position < chunk.count ? chunk[position] : nil
  }

  /// The next byte that is not white space, without consuming it; nil at the end.
  mutating func peekVisible() throws(DataProblem) -> UInt8? {
    while let byte = try peek() {
      guard byte == 0x20 || (0x09...0x0d).contains(byte) else { return byte }
      _ = try next()
    }
    return nil
  }

  /// Whether the text begins like JSON. Consumes nothing, since a table may begin with a tab. If it
  /// cannot be read, the next access reports that.
  mutating func isJSON() -> Bool {
    guard (try? peek()) != nil else { return false }
    var visible = chunk[position...].lazy.filter { $0 > 0x20 }.makeIterator()
    guard let first = visible.next() else { return true }
    // The title of a table may begin with a bracket, too: `[draft] Labels`.
    return first == UInt8(ascii: "{")
      || first == UInt8(ascii: "[") && visible.next().map(#"{["]"#.utf8.contains) ?? true
  }

  /// Consumes the next byte; nil at the end.
  mutating func next() throws(DataProblem) -> UInt8? {
    guard let byte = try peek() else { return nil }
    position += 1
    if byte == UInt8(ascii: "\n") {
      line += 1
    } else if byte == UInt8(ascii: "\r"), try peek() != UInt8(ascii: "\n") {
      line += 1
    }
    return byte
  }

  /// Appends bytes to `taken`, up to and including the first for which `isLast` is true.
  ///
  /// - Returns: whether such a byte was found before the end of the file and before `taken` reached
  ///   `most` bytes.
  @inline(__always)
  mutating func take(
    into taken: inout [UInt8], most: Int, through isLast: (UInt8) -> Bool
  ) throws(DataProblem) -> Bool {
    while taken.count < most, try peek() != nil {
      var end = position
      var found = false
      let last = min(chunk.count, position + most - taken.count)
      while !found, end < last {
        let byte = chunk[end]
        end += 1
        if byte == UInt8(ascii: "\n") { line += 1 }
        found = isLast(byte)
      }
      taken.append(contentsOf: chunk[position..<end])
      position = end
      if found { return true }
    }
    return false
  }

  /// Reports where bytes from this file are not valid text; nil if they are.
  ///
  /// - Parameters:
  ///   - record: the record that contains them, which starts at `line`.
  func notText(_ bytes: ArraySlice<UInt8>, record: Int, line: Int) -> DataProblem? {
    guard let place = firstInvalidByte(in: bytes) else { return nil }
    let kind = DataProblem.Kind.notText(
      encoding.rawValue, probably: converter == nil ? likelyEncoding(bytes, at: place) : nil)
    return DataProblem(
      file: file, record: record, line: line + lineEnds(in: bytes[..<place]), kind)
  }

  private mutating func refill() throws(DataProblem) {
    if let failure { throw failure }
    position = 0
    repeat {
      let raw: [UInt8]
      do {
        raw = [UInt8](try handle?.read(upToCount: chunkBytes) ?? Data())
      } catch {
        failure = DataProblem(file: file, .unreadable(reason(error)))
        throw DataProblem(file: file, .unreadable(reason(error)))
      }
      if isAtStart { try begin(with: raw) }
      if let named, raw.contains(where: { $0 >= 0x80 }) {
        if !isUTF8(raw) { convert(from: named, named.iconvName) }
        self.named = nil
      }
      chunk = converter?.convert(raw) ?? raw
      if isAtStart, chunk.starts(with: [0xef, 0xbb, 0xbf]) { position = 3 }
      isAtStart = false
      if raw.isEmpty { return }
    } while position == chunk.count
  }

  private mutating func begin(with raw: [UInt8]) throws(DataProblem) {
    if let other = unsupportedFormat(of: raw) {
      failure = DataProblem(file: file, .unsupportedFormat(other))
      throw DataProblem(file: file, .unsupportedFormat(other))
    }
    // Assume that a text begins with an ASCII character or the byte order mark U+FEFF.
    guard raw.count >= 2 else { return }
    switch (raw[0], raw[1]) {
    case (0xff, 0xfe), (1..., 0): convert(from: .utf16, "UTF-16LE")
    case (0xfe, 0xff), (0, 1...): convert(from: .utf16, "UTF-16BE")
    default: break
    }
  }

  private mutating func convert(from encoding: TextEncoding, _ name: String) {
    converter = TextConverter(from: name)
    self.encoding = encoding
    named = nil
  }
}

/// Bytes per read.
private let chunkBytes = 1 << 20

/// Counts the line endings in these bytes.
func lineEnds(in bytes: ArraySlice<UInt8>) -> Int {
  bytes.count { $0 == UInt8(ascii: "\n") }
}

/// Whether this is UTF-8; the last character of a full chunk may be truncated.
private func isUTF8(_ bytes: [UInt8]) -> Bool {
  guard let place = firstInvalidByte(in: bytes[...]) else { return true }
  return bytes.count == chunkBytes && place > bytes.count - 4 && bytes[place] >= 0xc0
    && bytes[(place + 1)...].allSatisfy { $0 & 0xc0 == 0x80 }
}

/// The index of the first byte that is not valid UTF-8, if any.
private func firstInvalidByte(in bytes: ArraySlice<UInt8>) -> Int? {
  var decoder = Unicode.UTF8.ForwardParser()
  var rest = bytes.makeIterator()
  var place = bytes.startIndex
  while true {
    switch decoder.parseScalar(from: &rest) {
    case .valid(let letter): place += letter.count
    case .emptyInput: return nil
    case .error: return place
    }
  }
}

/// Guesses the encoding of an invalid byte. A single one between ASCII characters suggests a
/// Western European accented letter; in other encodings, non-ASCII bytes come in runs.
private func likelyEncoding(_ bytes: ArraySlice<UInt8>, at place: Int) -> String? {
  let neighbours = [place - 1, place + 1].filter(bytes.indices.contains).map { bytes[$0] }
  return neighbours.allSatisfy { $0 < 0x80 } ? TextEncoding.windows1252.rawValue : nil
}

/// Detects an unsupported file type from its first bytes, and suggests a remedy.
private func unsupportedFormat(of start: [UInt8]) -> String? {
  let forms: [([UInt8], String)] = [
    (Array("PAR1".utf8), "a Parquet file: convert it with `scripts/from_huggingface.py`"),
    (Array("ARROW1".utf8), "an Arrow file: convert it with `scripts/from_huggingface.py`"),
    (Array("PK\u{3}\u{4}".utf8), "a ZIP archive or a spreadsheet: unpack it, or save it as CSV"),
    ([0x1f, 0x8b], "compressed: unpack it with `gunzip`"),
    ([0x28, 0xb5, 0x2f, 0xfd], "compressed: unpack it with `unzstd`"),
    (
      Array("version https://git-lfs".utf8),
      "a Git LFS pointer, not the file itself: fetch it with `git lfs pull`"
    ),
  ]
  return forms.first { start.starts(with: $0.0) }?.1
}
