import ComdData
import Foundation
import TestSupport
import Testing

@Suite("A JSON file of records")
struct JSONFileTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func read(_ text: String) throws -> (questions: [String], problems: [DataProblem]) {
    var questions: [String] = []
    var problems: [DataProblem] = []
    for next in InstructionFile(try folder.write("a.json", text)) {
      switch next {
      case .success(let record): questions += record.texts
      case .failure(let problem): problems.append(problem)
      }
    }
    return (questions, problems)
  }

  @Test("may contain Python's extensions, and any value in unused fields")
  func python() throws {
    let found = try read(
      """
      {"question": "A?", "score": NaN, "low": -Infinity, "high": [Infinity, 1e999, -0.5E+3]}

      {"question": "B?", "id": null, "image": null, "type": 3, "task": {"a": [true, false]}}\r
      {"question": "caf\\u00e9 \\ud83d\\ude00 \\/", "id": 1.5}
      """)
    #expect(found.questions == ["A?", "B?", "café 😀 /"])
    #expect(found.problems == [])
  }

  @Test(
    "in JSON Lines skips only the invalid lines",
    arguments: [
      #"{"question": "X?"#, #"{"question": "X?", "#, #"{"question": X}"#, #"{"question": "X?"}}"#,
      "<<<<<<< HEAD", #"{"question": "X?"]}"#, #"{"question": "\ud83d"}"#, #"["X?"]"#, "nul\0",
    ])
  func brokenLine(line: String) throws {
    // A file that starts with anything else is in a different format.
    for before in ["{\"question\": \"A?\"}\n"] + (line.hasPrefix("{") ? [""] : []) {
      let found = try read(before + line + "\n{\"question\": \"B?\"}\n{\"question\": \"C?\"}\n")
      #expect(
        found.questions.filter { $0 != "X?" } == (before.isEmpty ? [] : ["A?"]) + ["B?", "C?"])
      #expect(found.problems.count == 1 && found.problems.allSatisfy { $0.isRecordProblem })
      #expect(found.problems.first?.line == (before.isEmpty ? 1 : 2))
    }
  }

  @Test("may contain consecutive multi-line objects")
  func pretty() throws {
    let found = try read("{\n  \"question\":\n  \"A?\"\n}\n{\n  \"question\": \"B?\"\n}\n")
    #expect(found.questions == ["A?", "B?"] && found.problems == [])
  }

  @Test("may hold its array within an object")
  func within() throws {
    let found = try read(
      "{\"version\": 1, \"list\": [1],\n\"data\": [\n{\"question\": \"A?\"},\n"
        + "{\"question\": \"B?\"}], \"end\": {}}")
    #expect(found.questions == ["A?", "B?"] && found.problems == [])
  }

  @Test(
    "with a malformed array yields the earlier records, then an error with the line",
    arguments: [
      "{\"question\": \"C?", "{\"question\": \"C?\",", "{\"question\": \"C?\"}", "\"C?\"]", "",
      "{\"question\": \"C?\"} {\"question\": \"D?\"}]", "{\"question\": \"C?\"}] [",
    ])
  func brokenArray(end: String) throws {
    let found = try read("[{\"question\": \"A?\"},\n{\"question\": \"B?\"},\n" + end)
    #expect(found.questions.filter { $0 != "C?" } == ["A?", "B?"])
    #expect(found.problems.count == 1)
    let problem = try #require(found.problems.first)
    #expect(!problem.isRecordProblem && problem.line == 3)
    #expect(problem.description.contains("expected"))
  }

  @Test("that is nested too deeply is rejected without a crash")
  func deep() throws {
    let brackets = String(repeating: "[", count: 300_000)
    let closed = brackets + String(repeating: "]", count: 300_000)
    let found = try read(
      "{\"question\": \"A?\", \"x\": \(closed)}\n{\"question\": \"B?\"}\n{\"x\": \(brackets)\n")
    #expect(found.questions == ["B?"])
    #expect(found.problems.count == 2)
  }

  @Test("in an unknown format gets an error with an example of a record")
  func unsupportedFormat() throws {
    for text in ["{\"frage\": \"A?\"}", "question,answer\nA?,B\n"] {
      let found = try read(text)
      #expect(found.problems.count == 1)
      let text = found.problems.first?.description ?? ""
      #expect(text.contains(#"{"image": "1.jpg", "question": "#), "\(text)")
    }
  }
}
