import Domain
import Datasets
import Foundation
import TestSupport
import Testing

@Suite("A benchmark's table")
struct BenchmarkTableTests {
  let folder: TemporaryFolder
  let image = Data(repeating: 7, count: 60).base64EncodedString()

  init() throws { folder = try TemporaryFolder() }

  @Test("has a scorer for each row: choice, yes or no, VQA annotations, a number")
  func kinds() throws {
    let file = try folder.write(
      "MMStar.tsv",
      """
      index\timage\tquestion\thint\tA\tB\tC\tanswer\tcategory\tl2-category
      0\t\(image)\tWhich?\tLook.\tdog\tcat\t\tB\tcoarse\tscene
      1\t0\tIs it red? Please answer yes or no.\t\t\t\t\tYes\tcolour\t
      2\t0\t"What is
      ""written""?"\t\t\t\t\t['nokia', "it's"]\tocr\t
      3\t\tHow much?\t\t\t\t\t3.5\t\t
      """)
    #expect(EvaluationFormat(of: file) == .table)
    let items = try readEvaluation(.table, at: file).items
    let letters = "\nAnswer with the option's letter from the given choices directly."
    let short = "\nAnswer the question using a single word or phrase."
    #expect(
      items.map(\.question) == [
        "Look.\nWhich?\nA. dog\nB. cat" + letters, "Is it red? Please answer yes or no.",
        "What is\n\"written\"?" + short, "How much?" + short,
      ])
    #expect(
      items.map(\.expected) == [
        .choice(letter: "B", choices: ["dog", "cat"]), .yesNo(true), .answers(["nokia", "it's"]),
        .near("3.5"),
      ])
    #expect(items.map(\.categories) == [["scene", "coarse"], ["colour"], ["ocr"], []])
    #expect(items[0].image == "data:image/jpeg;base64," + image)
    #expect(items[1].image == items[0].image && items[3].image == nil)
  }

  @Test("names the row of a missing image, and is rejected if a choice is missing")
  func refused() throws {
    let noImage = try folder.write(
      "a.tsv", "index\timage\tquestion\tanswer\n0\t5\tWhich?\tyes\n")
    #expect(try readBenchmarkTable(at: noImage).items.map(\.image) == ["row 5"])
    let noChoice = try folder.write(
      "b.tsv", "index\tquestion\tA\tB\tanswer\n0\tWhich?\tx\ty\tC\n")
    let error = #expect(throws: DataProblem.self) { try readBenchmarkTable(at: noChoice) }
    #expect(error?.record == 1 && error?.line == 2)
    let other = try folder.write("c.tsv", "a\tb\n1\t2\n")
    #expect(throws: DataProblem.self) { try readBenchmarkTable(at: other) }
  }

  @Test("and the other formats are detected by file name or by the first record")
  func forms() throws {
    func format(_ name: String, _ text: String) throws -> EvaluationFormat {
      EvaluationFormat(of: try folder.write(name, text))
    }
    #expect(try format("SEED-Bench.json", "[]") == .seedBench)
    #expect(try format("problems.json", "{}") == .scienceQA)
    #expect(try format("t.jsonl", #"{"question": "Which?\nA. a\nB. b"}"#) == .scienceQA)
    #expect(try format("e.jsonl", #"{"question": "Which?"}"#) == .exactMatch)
    #expect(EvaluationFormat(of: folder.path) == .seedBench)
  }
}
