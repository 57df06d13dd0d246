import ComdBasics
import ComdMessages

/// Iterates over the questions of a CSV file, or of a text file with one on each line.
///
/// A table's columns mean what the fields of a JSON record do. Those whose name begins with
/// `follow-up` have the user's further turns, from left to right. Blank cells are skipped.
struct QuestionRows: IteratorProtocol {
  struct Row {
    var record: JSONValue
    var followUps: [String] = []
  }

  private enum Source {
    case table(CSVRecords)
    case lines(QuestionLines)
  }

  private static let questionNames = [
    "question", "questions", "instruction", "instructions", "prompt", "prompts", "query", "text",
  ]

  private var source: Source

  /// Nil unless the file's name ends in `.csv`, `.tsv` or `.txt`.
  ///
  /// - Parameter expected: the accepted formats, for error messages.
  init?(_ bytes: BufferedFile, encoding: TextEncoding, expected: String) {
    let ending = bytes.file.suffix(4).lowercased()
    guard [".csv", ".tsv", ".txt"].contains(ending) else { return nil }
    if ending == ".txt", !Self.isTable(BufferedFile(bytes.file, encoding: encoding)) {
      source = .lines(QuestionLines(bytes: bytes))
    } else {
      source = .table(CSVRecords(bytes, columns: [Self.questionNames], expected: expected))
    }
  }

  /// Spreadsheets also save tables as `.txt`. One that begins with the name of an image lacks its
  /// header, and must not be taken for a list of questions.
  private static func isTable(_ bytes: BufferedFile) -> Bool {
    var lines = QuestionLines(bytes: bytes)
    guard let first = try? lines.next()?.get() else { return false }
    let names = first.value.lowercased().split(whereSeparator: ",;|\t".contains).map {
      trimmed($0.filter { $0 != "\"" })
    }
    if names.count > 1, hasImageExtension(names[0]), !names[0].contains(" ") { return true }
    return names.contains(where: questionNames.contains)
      && (questionNames + CaptionFile.imageNames + ["id"]).contains(names[0])
  }

  mutating func next() -> Result<Numbered<Row>, DataProblem>? {
    switch source {
    case .lines(var lines):
      defer { source = .lines(lines) }
      return lines.next()?.map { line in
        line.replacingValue(by: Row(record: .members([("question", .string(line.value))])))
      }
    case .table(var table):
      defer { source = .table(table) }
      return table.next()?.flatMap { row in
        table.namedFields(line: row.line).map { fields in
          row.replacingValue(by: Self.row(asking: row.value[0], fields))
        }
      }
    }
  }

  private static func row(asking question: String, _ fields: [(name: String, text: String)]) -> Row
  {
    var members = [("question", JSONValue.string(trimmed(question)))]
    var followUps: [String] = []
    for (name, written) in fields where name != "question" {
      let text = trimmed(written)
      if text.isEmpty { continue }
      if name.filter(\.isLetter).hasPrefix("followup") {
        followUps.append(text)
      } else {
        members.append((name, .string(text)))
      }
    }
    return Row(record: .members(members), followUps: followUps)
  }
}

/// The lines of a text file that are not blank, without the white space around them.
private struct QuestionLines: IteratorProtocol {
  var bytes: BufferedFile
  var number = 0
  var hasEnded = false

  mutating func next() -> Result<Numbered<String>, DataProblem>? {
    if hasEnded { return nil }
    do throws(DataProblem) {
      return try readLine().map { .success($0) }
    } catch {
      hasEnded = !error.isRecordProblem
      return .failure(error)
    }
  }

  private mutating func readLine() throws(DataProblem) -> Numbered<String>? {
    guard try bytes.peekVisible() != nil else { return nil }
    number += 1
    let line = bytes.line
    var content: [UInt8] = []
    while let byte = try bytes.next(), !"\r\n".utf8.contains(byte) {
      guard content.count < RecordLimit.textBytes.most else {
        throw DataProblem(file: bytes.file, line: line, .overLimit(.textBytes))
      }
      content.append(byte)
    }
    guard let text = String(validating: content, as: UTF8.self), !content.contains(0) else {
      throw bytes.notText(content[...], record: number, line: line)
        ?? DataProblem(
          file: bytes.file, record: number, line: line, .unexpected("line", "text without NUL"))
    }
    if text.hasTooManyMarks {
      throw DataProblem(file: bytes.file, record: number, line: line, .overLimit(.marks))
    }
    return Numbered(file: bytes.file, number: number, line: line, value: trimmed(text))
  }
}
