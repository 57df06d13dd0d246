import ArgumentParser
import ComdData
import ComdTask
import ComdTaskRules
import ComdWire
import Foundation
import TestSupport
import Testing

@testable import CommandLineTool

@Suite("Class names")
struct ClassNameTests {
  private func names(_ arguments: String...) throws -> [String]? {
    try TaskOptions.parse(arguments).choiceNames
  }

  @Test(
    "are read from --choices as from a line of CSV",
    arguments: [
      ("sand, water ,grass", ["sand", "water", "grass"]),
      (#"sand, "snow, ice" ,"say ""hi""""#, ["sand", "snow, ice", #"say "hi""#]),
      (#"5" nail,6" nail"#, [#"5" nail"#, #"6" nail"#]), ("-1,0,+1", ["-1", "0", "+1"]),
      ("--,-,+", ["--", "-", "+"]), ("a,\u{301}b,", ["a", "\u{301}b", ""]),
    ])
  func line(line: String, expected: [String]) throws {
    #expect(try names("--choices", line) == expected)
  }

  @Test("are refused if their quotes do not match", arguments: [#"a,"b"#, #""a" b,c"#])
  func quotes(line: String) {
    #expect(throws: Choices.Invalid.self) { try Choices.names(inLine: line) }
  }

  @Test("are read from a file in UTF-8 or UTF-16, and refused in an unknown encoding")
  func file() throws {
    let folder = try TemporaryFolder()
    let text = "\u{FEFF}snow, ice\r\n\r\n café \r\"x\"\n"
    let utf16 = text.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
    for bytes in [Array(text.utf8), utf16] {
      let path = try folder.write("classes.txt", bytes)
      #expect(try names("--choices-file", path) == ["snow, ice", "café", "\"x\""])
      #expect(throws: (any Error).self) { try names("--choices-file", path, "--choices", "a,b") }
    }
    let latin1 = try folder.write("latin-1.txt", Array("tea\ncaf".utf8) + [0xe9, 0x0a])
    #expect(throws: NameFileError.self) { try readNames(inFile: latin1) }
  }

  @Test("may be a thousand, whose spellings fit into a message to a worker")
  func thousand() throws {
    let choices = try Choices((1...1_000).map { "species \($0)" })
    #expect(choices.spellings.count == 2_000 && choices.spellings.count <= WireLimits.choicesMax)
    #expect(throws: Choices.Invalid.self) { try Choices(choices.names + ["another"]) }
  }

  @Test("are changed in CSV only if they could be formulas, and are read back as labels")
  func csv() throws {
    let plain = ["-1", "+0.5", "-1e3", "-5%", "+", "-", "--", "+/-", "A-", "snow, ice"]
    let formulas = ["=1", "-A1", "+SUM(1)", "@x", "-1+cmd|'/C x'!A0"]
    for name in plain { #expect(csvCell(name) == "\"\(name)\"") }
    for name in formulas { #expect(csvCell(name) == "\" \(name)\"") }

    let all = plain + formulas
    let task = ImageTask(prompt: "Which?", answer: .choice(try Choices(all)))
    let folder = try TemporaryFolder()
    let rows = all.map { "a.png," + csvCell($0) + "\n" }
    let path = try folder.write("labels.csv", "image,answer\n" + rows.joined())
    #expect(try readLabels(path).map { try task.canonical($0.get().label) } == all)
  }
}
