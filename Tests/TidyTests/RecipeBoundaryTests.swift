import Foundation
import TestSupport
import Testing

@Suite("The boundary between the recipes and the coordinator")
struct RecipeBoundaryTests {
  private let coordinatorFiles: [TidyTests.SourceFile]

  init() throws {
    coordinatorFiles = try TidyTests.files("Sources/Coordinator", endings: [".swift"])
    try #require(coordinatorFiles.count > 50)
  }

  private func isComment(_ line: Substring) -> Bool { line.drop { $0 == " " }.hasPrefix("//") }

  @Test("leaves the paper's loop in one function of at most 30 lines, without its comments")
  func paperLoop() throws {
    let files = try TidyTests.files("Sources/Recipes", endings: ["CompetitiveRecipe.swift"])
    let lines = try #require(files.first).lines
    let start = try #require(lines.firstIndex { $0.hasPrefix("func competitiveDistillation(") })
    let end = try #require(lines[start...].firstIndex(of: "}"))
    #expect(lines[start...end].count { !isComment($0) } <= 30)
  }

  @Test("lets no code outside of labeling's own files name it, or ask whether a run is labeling")
  func labeling() throws {
    let own = [
      "Sources/Recipes/Labeling", "Sources/Comd/Label/",
      "Sources/CommandLine/Commands/Data/Label.swift", "Sources/Recipes/Shared/Steps/Migrations/",
    ]
    let pattern =
      /\b(?!ComdLabeling\b)\w*Labeling\w*|\.labeling\b|LabelSummary|\.goal\b|"comd label"/
    for file in try TidyTests.files("Sources", endings: [".swift"])
    where !own.contains(where: file.path.hasPrefix) {
      for (number, line) in file.lines.enumerated() where !isComment(line) {
        if line.contains(pattern) { Issue.record("\(file.path):\(number + 1): \(line)") }
      }
    }
  }

  @Test("keeps the names of the methods' models and recipes out of the coordinator's code")
  func names() throws {
    // `JudgeScores` is a field of every result, which the store has to encode. The status has a
    // count `judged`, which a recipe sets and the coordinator only passes on.
    let pattern = try NSRegularExpression(
      pattern: "judg(?!eScores|ed)|augment|classifier|competitive|distill|TaskRecipe",
      options: .caseInsensitive)
    for file in coordinatorFiles {
      for (number, line) in file.lines.enumerated() where !isComment(line) {
        let range = NSRange(0..<line.utf16.count)
        if pattern.firstMatch(in: String(line), range: range) != nil {
          Issue.record("\(file.path):\(number + 1): \(line)")
        }
      }
    }
  }
}
