import ComdData
import ComdMessages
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
        .choice(letter: "B", choices: ["dog", "cat"]), .yesNo(true),
        .answers(["nokia", "it's"], .anyNear),
        .answers(["3.5"], .anyNear),
      ])
    #expect(items.map(\.categories) == [["scene", "coarse"], ["colour"], ["ocr"], []])
    #expect(items[0].images == ["data:image/jpeg;base64," + image])
    #expect(items[1].images == items[0].images && items[3].images.isEmpty)
  }

  @Test("names the row of a missing image, and is rejected if a choice is missing")
  func refused() throws {
    let noImage = try folder.write(
      "a.tsv", "index\timage\tquestion\tanswer\n0\t5\tWhich?\tyes\n")
    #expect(try readBenchmarkTable(at: noImage).items.map(\.images) == [["row 5"]])
    let noChoice = try folder.write(
      "b.tsv", "index\tquestion\tA\tB\tanswer\n0\tWhich?\tx\ty\tC\n")
    let error = #expect(throws: DataProblem.self) { try readBenchmarkTable(at: noChoice) }
    #expect(error?.record == 1 && error?.line == 2)
    let other = try folder.write("c.tsv", "a\tb\n1\t2\n")
    #expect(throws: DataProblem.self) { try readBenchmarkTable(at: other) }
  }

  @Test("takes images from a later row, from a list, and from `image_path`")
  func images() throws {
    let url = "data:image/jpeg;base64," + image
    let embedded = try folder.write(
      "a.tsv",
      "index\timage\tquestion\tanswer\n0\t1\tQ\tx\n1\t['\(image)', '\(image)']\tQ\tx\n")
    #expect(try readBenchmarkTable(at: embedded).items.map(\.images) == [[url, url], [url, url]])
    try FileManager.default.createDirectory(
      atPath: folder.path("images/AI2D_TEST"), withIntermediateDirectories: true)
    try folder.write("images/AI2D_TEST/1.png", "")
    try folder.write("2.png", "")
    let paths = try folder.write(
      "AI2D_TEST_local.tsv",
      "index\timage_path\tquestion\tanswer\n0\t['1.png', '2.png']\tQ\tx\n1\t/a/3.png\tQ\tx\n")
    #expect(
      try readBenchmarkTable(at: paths).items.map(\.images)
        == [["images/AI2D_TEST/1.png", "2.png"], ["/a/3.png"]])
  }

  @Test(
    "reads a list of answers as Python does, and anything else as one answer",
    arguments: [
      (#"['a\nb', 'caf\xe9', 'it\'s']"#, ["a\nb", "café", "it's"]),
      ("[2014, 2.5]", ["2014", "2.5"]), ("[Red, Blue]", ["[Red, Blue]"]), ("['a]", ["['a]"]),
      ("Yes", ["Yes"]),
    ])
  func lists(cell: String, answers: [String]) throws {
    let file = try folder.write("ChartQA_TEST.tsv", "index\tquestion\tanswer\n0\tQ\t\(cell)\n")
    #expect(
      try readBenchmarkTable(at: file).items[0].expected == .answers(answers, .relaxedAccuracy))
  }

  @Test("keeps the rotations of a question together, also under a limit")
  func rotations() throws {
    let file = try folder.write(
      "own.tsv",
      """
      index\tquestion\tA\tB\tanswer
      1\tOne?\tx\ty\tA
      2\tTwo?\tx\ty\tA
      1000001\tOne?\ty\tx\tB
      1000002\tAnother?\ty\tx\tB
      """)
    let set = try readBenchmarkTable(at: file)
    #expect(set.items.map(\.rotationOf) == [nil, nil, "1", nil])
    #expect(set.places(limit: 1) == [0, 2] && set.places(limit: nil) == [0, 1, 2, 3])
  }

  @Test("has a note for each difference from VLMEvalKit, and none otherwise")
  func notes() throws {
    func notes(_ name: String, _ rows: String) throws -> [String] {
      try readBenchmarkTable(at: folder.write(name, "index\tquestion\tA\tB\tanswer\n" + rows)).notes
    }
    #expect(try notes("MMStar.tsv", "0\tQ\tx\ty\tA") == [])
    #expect(try notes("DocVQA_VAL.tsv", "0\tQ\t\t\t['a']") == [])
    #expect(try notes("letters.tsv", "0\tQ\t\t\t['a']").first?.contains("file's name") == true)
    #expect(try notes("MMStar.tsv", "0\tQ\tx\tNone\tA").first?.contains("`None`") == true)
    #expect(try notes("MMBench.tsv", "0\tQ\tx\ty\tA").first?.contains("circular") == true)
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
