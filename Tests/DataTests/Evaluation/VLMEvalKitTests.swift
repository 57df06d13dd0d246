import ComdData
import Foundation
import TestSupport
import Testing

/// The expected results come from VLMEvalKit itself, through `scripts/compare_scorers.py`.
@Suite("A table in VLMEvalKit's format")
struct VLMEvalKitTests {
  private struct Golden: Decodable {
    var name, table: String
    var replies: [String]
    var categories: [String: Double]
    var accuracy, mme: Double?
    /// For the first rows, by the name of the style.
    var prompts: [[String: String]]
  }

  private func tables() throws -> [(Golden, [EvaluationItem])] {
    let folder = try TemporaryFolder()
    let lines = try String(contentsOfFile: fixture("Evaluation/vlmevalkit.jsonl"), encoding: .utf8)
      .split(separator: "\n").dropFirst()
    #expect(lines.count == 11)
    return try lines.map { line in
      let golden = try JSONDecoder().decode(Golden.self, from: Data(line.utf8))
      let file = try folder.write(golden.name + ".tsv", golden.table)
      return (golden, try readBenchmarkTable(at: file).items)
    }
  }

  @Test("gets VLMEvalKit's score for each row and in total, with circular evaluation for MMBench")
  func scores() throws {
    for (golden, items) in try tables() {
      let tally = Tally(golden.replies, to: items)
      for (row, credit) in golden.categories {
        #expect(abs((tally.categories[row]?.credit ?? -1) - credit) < 1e-9, "\(golden.name) \(row)")
      }
      let total =
        golden.mme == nil
        ? tally.exactMatching.accuracy ?? -1
        : YesNoScores(golden.replies, to: items)?.mmeScore ?? -1
      #expect(abs(total - (golden.mme ?? golden.accuracy ?? -2)) < 1e-9, "\(golden.name)")
    }
  }

  @Test("pairs MME's questions in order if several pairs show the same image")
  func repeatedImages() throws {
    let folder = try TemporaryFolder()
    let rows = (0..<4).map { "\($0)\tsame.png\tcolor\tIs it?\tYes\n" }
    let table = "index\timage_path\tcategory\tquestion\tanswer\n" + rows.joined()
    let items = try readBenchmarkTable(at: folder.write("MME.tsv", table)).items
    let scores = YesNoScores(["Yes", "Yes", "Yes", "No"], to: items)
    #expect(scores?.pairs == 0.5 && scores?.mmeScore == 125)
  }

  @Test("is asked in VLMEvalKit's words for each model family")
  func prompts() throws {
    for (golden, items) in try tables() {
      for (item, prompts) in zip(items, golden.prompts) {
        for (name, expected) in prompts {
          let style = try #require(PromptStyle(rawValue: name))
          let prompt = item.prompt(style)
          let inTemplate =
            "<|im_start|>User:<image>\(prompt.text)<end_of_utterance>\nAssistant:"
            + (prompt.answerPrefix.map { " " + $0 } ?? "")
          #expect((style == .smolVLM ? inTemplate : prompt.text) == expected, "\(golden.name)")
        }
      }
    }
  }
}
