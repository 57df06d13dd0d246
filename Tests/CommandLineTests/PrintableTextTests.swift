import ComdSharedSteps
import Foundation
import Testing

@testable import Comd
@testable import ComdTask
@testable import CommandLineTool

@Suite("Untrusted text")
struct PrintableTextTests {
  @Test(
    "cannot control a terminal or reorder the surrounding text",
    arguments: [
      "\u{1b}[2J", "\u{1b}]0;title\u{7}", "\u{9b}2J", "\u{85}", "\r", "\u{8}", "\u{7f}", "\u{0}",
      "\u{202e}", "\u{2066}", "\u{2028}", "\u{2029}",
    ])
  func specialTokens(text: String) throws {
    let shown = "a\(text)b".printable
    #expect(!shown.unicodeScalars.contains { text.unicodeScalars.first == $0 })
    #expect(shown.hasPrefix("a\u{fffd}") && shown.hasSuffix("b"))
    // Programs receive the original text, but a terminal does not.
    let json = try jsonLine(["text": "a\(text)b"])
    #expect(!json.unicodeScalars.contains { text.unicodeScalars.first == $0 })
    let read = try JSONDecoder().decode([String: String].self, from: Data(json.utf8))
    #expect(read == ["text": "a\(text)b"])
  }

  @Test(
    "is preserved in any writing system",
    arguments: [
      "plain\n\ttext", "größer → 漢字 🏳️‍🌈 👩‍👩‍👧", "می‌خواهم", "שלום\u{200f}!", "क्‍ष", "a\u{301}",
    ])
  func others(text: String) throws {
    #expect(text.printable == text)
    #expect(text.escapedJSON == text)
  }

  @Test("has its line endings normalized, or is put on one line")
  func lines() {
    #expect("a\r\nb\r\n".printable == "a\nb\n")
    #expect("a\r\nb\rc".printableLine == "a b\u{fffd}c")
  }

  @Test("in an error cannot forge a log line")
  func forgedLine() {
    #expect(
      logLine("comd: it says x\n12:00:00 info done") == "comd: it says x\n  12:00:00 info done")
  }
}

@Test("A disagreement between long answers is shown where they differ")
func excerptsOfLongAnswers() {
  let start = String(repeating: "a", count: 70)
  #expect(
    excerpts(whereDiffering: start + "12.80", start + "13.00").map { $0.suffix(5) } == [
      "12.80", "13.00",
    ])
  #expect(excerpts(whereDiffering: "cat", "car") == ["cat", "car"])
}
