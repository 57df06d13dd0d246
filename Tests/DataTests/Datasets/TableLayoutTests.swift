import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("A table as spreadsheets save it")
struct TableLayoutTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private static let titles = [
    "Labels", "Export of May 3, 2024; final|v2", "[draft] images", #""Best" shots"#, "",
    "Photos/*.png", "\"two\nlines\"",
  ]

  @Test(
    "gives the same rows with any titles, separator, blank rows and line ends", arguments: 0..<60)
  func layouts(seed: Int) throws {
    var random = SeededRandom(seed: UInt64(seed), "table")
    func pick<Value>(_ values: [Value]) -> Value { random.shuffled(values)[0] }
    let separator = pick([",", ";", "\t", "|", ":"])
    let isDeclared = separator == ":" || pick([true, false])
    var lines = isDeclared ? [pick(["sep=\(separator)", "\"SEP=\(separator)\""])] : []
    for _ in 0..<pick([0, 1, 3]) { lines.append(pick(Self.titles) + pick(["", separator])) }
    // pandas writes its index in a column without a name.
    let rows = [["", "image", "text"], ["0", "a.png", "\"a, b; c\""], ["1", "b.png", "d"]]
    for row in rows {
      if pick([true, false]) { lines.append(separator + separator) }
      lines.append(row.joined(separator: separator))
    }
    let text = pick(["", "\u{feff}"]) + lines.joined(separator: pick(["\n", "\r\n", "\r"]))
    let file = try folder.write("table.csv", text)
    let expected = ["a.png a, b; c", "b.png d"]
    #expect(try readLabels(file).map { try $0.get() }.map { "\($0.image) \($0.label)" } == expected)
    #expect(
      try CaptionFile(file).map { try $0.get() }.map { "\($0.image) \($0.caption)" } == expected)
  }

  @Test("may be a benchmark with a title")
  func benchmark() throws {
    let file = try folder.write("a.tsv", "My set, v2\n\nindex\tquestion\tanswer\n1\tWhy?\tyes\n")
    #expect(try readBenchmarkTable(at: file).items.map(\.name) == ["1"])
  }

  private func problems(_ text: String) throws -> [DataProblem] {
    try readLabels(folder.write("labels.csv", text)).compactMap {
      if case .failure(let problem) = $0 { problem } else { nil }
    }
  }

  @Test("loses no rows above its header in silence")
  func sortedHeader() throws {
    let found = try problems("Labels\na.png,cat\nimage,label\nz.png,dog\n")
    #expect(found.map(\.kind) == [.rowAboveHeader] && found.map(\.line) == [2])
  }

  @Test("has its header among the first 100 rows")
  func lateHeader() throws {
    let table = "image,label\na.png,cat\n"
    #expect(try problems(String(repeating: "note\n", count: 99) + table).isEmpty)
    let found = try problems(String(repeating: "note\n", count: 100) + table)
    #expect(found.first?.description.contains("first 100 rows") == true)
  }
}
