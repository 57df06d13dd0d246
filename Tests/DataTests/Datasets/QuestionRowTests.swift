import ComdData
import ComdMessages
import TestSupport
import Testing

@Suite("Questions in a spreadsheet or a text file")
struct QuestionRowTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func read(_ name: String, _ text: String) throws -> [Result<
    InstructionRecord, DataProblem
  >] {
    try Array(InstructionFile(folder.write(name, text)))
  }

  /// The opening and the follow-ups of each record.
  private func turns(_ name: String, _ text: String) throws -> [[String]] {
    try read(name, text).map { result in
      let record = try result.get()
      let followUps = record.questions.compactMap { $0.asFollowUp(record.images)?.text }
      return [record.questions[0].withContext(record.images)[0].text] + followUps
    }
  }

  @Test("have an image, none or every one, and follow-ups in further columns")
  func table() throws {
    let text =
      "\u{feff}Image;Question;Follow-up;notes;follow up 2\r\n*;Alt text, please;;;\r\n"
      + ";Who?;Why?;x;Where?\r\na.jpg;What?;;;And?\r\n"
    let records = try read("a.CSV", text).map { try $0.get() }
    #expect(records.map(\.images) == [[], [], ["a.jpg"]])
    #expect(records.map(\.isForEveryImage) == [true, false, false])
    #expect(
      try turns("a.CSV", text) == [
        ["Alt text, please"], ["Who?", "Why?", "Where?"], ["What?", "And?"],
      ])
  }

  @Test(
    "keep their commas in a single column, and on lines",
    arguments: [
      ("a.csv", "question\nRed, or blue?\n\nA; b\n"), ("a.txt", " Red, or blue? \r\rA; b"),
      ("a.txt", "id\tQuestion\n1\tRed, or blue?\n2\tA; b\n"),
    ])
  func single(name: String, text: String) throws {
    #expect(try turns(name, text) == [["Red, or blue?"], ["A; b"]])
  }

  @Test(
    "are reported if the header, a question or the image's column is missing",
    arguments: [
      ("a.csv", "Who?\nWhy?\n", "a column named `question`"),
      ("a.txt", "a.png\tWho?\n", "a column named `question`"),
      ("a.csv", "image,question\na.png,\n", "line 2: has an empty question"),
      ("a.csv", "foto,question\na.png,Who?\n", "line 2: has an unexpected foto"),
    ])
  func mistakes(name: String, text: String, reason: String) throws {
    let found = try read(name, text).map { result in
      if case .failure(let problem) = result { problem.description } else { "" }
    }
    #expect(found.count == 1 && found[0].contains(reason), "\(found)")
  }

  @Test("are read back unchanged, whatever their punctuation")
  func roundTrip() throws {
    var random = SeededRandom(seed: 1)
    let pieces = ["a", "é", ",", ";", "\"", "|", "\t", " ", "?", "*", "{"]
    for separator in [",", ";", "\t"] {
      let rows = (0..<40).map { _ in
        (0..<3).map { _ in
          "Q" + (0..<8).map { _ in pieces[random.below(pieces.count)] }.joined() + "?"
        }
      }
      let quoted = rows.map { $0.map { "\"\($0.replacing("\"", with: "\"\""))\"" } }
      let table = ([["question", "follow-up", "follow-up"]] + quoted).map {
        $0.joined(separator: separator)
      }
      #expect(try turns("a.csv", table.joined(separator: "\n")) == rows)
      #expect(
        try turns("a.txt", rows.map { $0[0] }.joined(separator: "\r\n")) == rows.map { [$0[0]] })
    }
  }

  @Test("are follow-ups in JSON only after the last answer")
  func json() throws {
    let messages = ["user A?", "user B?", "assistant b", "user C?", "user D?"].map { turn in
      let fields = turn.split(separator: " ")
      return #"{"role": "\#(fields[0])", "content": "\#(fields[1])"}"#
    }
    let text = #"{"messages": [\#(messages.joined(separator: ","))]}"#
    #expect(try turns("a.txt", text) == [["A?", "D?"]])
  }
}
