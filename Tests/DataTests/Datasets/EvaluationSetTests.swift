import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdData

@Suite("An evaluation set")
struct EvaluationSetTests {
  let folder: TemporaryFolder
  private let ending = "\nAnswer with the option's letter from the given choices directly."

  init() throws { folder = try TemporaryFolder() }

  @Test("of short answers is JSON Lines")
  func exactMatch() throws {
    let file = try folder.write(
      "set.jsonl",
      """
      {"image": "1.png", "question": "<image>\\nHow many?", "answer": "3", "category": "counting"}
      {"id": "b", "question": "Why?", "answer": "so"}
      """)
    let set = try readEvaluation(.exactMatch, at: file)
    #expect(
      set
        == EvaluationSet(
          imageFolder: folder.path,
          items: [
            EvaluationItem(
              name: "1", image: "1.png", question: "How many?", expected: .exact(["3"]),
              categories: ["counting"]),
            EvaluationItem(
              name: "b", image: nil, question: "Why?", expected: .exact(["so"]), categories: []),
          ]))
    #expect(try readEvaluation(.exactMatch, at: file, images: "/p").imageFolder == "/p")
    let bad = try folder.write("bad.jsonl", "{\"question\": \"a\", \"answer\": \" \"}")
    #expect(
      throws: DataProblem(file: bad, record: 1, line: 1, .missing("answer"))
    ) { try readExactMatch(at: bad) }
  }

  @Test("of follow-ups has their earlier turns, with the image in the first")
  func history() throws {
    let file = try folder.write(
      "chat.jsonl",
      #"{"image": "1.jpg", "history": [["Who?", "A dog."]], "question": "Where?", "answer": "x"}"#)
    let item = try #require(try readExactMatch(at: file).items.first)
    let image = Digest(words: (1, 2, 3, 4))
    #expect(
      item.messages(asking: item.question, images: [image]) == [
        .user("Who?", images: [image]), .assistant("A dog."), .user("Where?"),
      ])
  }

  @Test("of ScienceQA in JSON Lines takes its columns from meta, or from problems.json beside it")
  func scienceQALines() throws {
    try folder.write(
      "test_3.jsonl",
      """
      {"id": "1", "question": "<image>\\nContext: It is big.\\nWhich?\\nA. a\\nB. b",\
       "answer": "B", "image": "images/1.jpg", "meta": {"subject": "natural science", "grade": "grade8"}}
      {"id": "2", "question": "Which?\\nA. a\\nB. b,\\nc\\nC. d", "answer": "A"}
      {"id": "3", "question": "Context: N/A\\nWhich?\\nA. a\\nB. b", "answer": "A"}
      """)
    try folder.write(
      "problems.json",
      """
      {"2": {"question": "Which?", "choices": ["a", "b", "c"], "answer": 0, "hint": "",
        "image": null, "grade": "grade6", "subject": "language science", "split": "test"}}
      """)
    let items = try readEvaluation(.scienceQA, at: folder.path).items
    #expect(
      items.map(\.categories) == [["NAT", "TXT", "IMG", "G7-12"], ["LAN", "NO", "G1-6"], ["NO"]])
    #expect(items[0].expected == .choice(letter: "B", choices: ["a", "b"]))
    #expect(items[0].question == "Context: It is big.\nWhich?\nA. a\nB. b" + ending)
    #expect(items.map(\.source?.hint) == ["It is big.", "", ""])
    #expect(items.allSatisfy { $0.source?.question == "Which?" })
    #expect(try readScienceQA(at: folder.path).notes.last?.contains("only 2 of 3") == true)
    #expect(items[1].expected == .choice(letter: "A", choices: ["a", "b,\nc", "d"]))
    let bad = try folder.write(
      "b.jsonl", "{\"id\": \"1\", \"question\": \"Which?\\nA. a\\nB. b\", \"answer\": \"C\"}")
    #expect(throws: DataProblem.self) { try readScienceQA(at: bad) }
  }

  @Test("of ScienceQA in its own layout is the test split, sorted by id")
  func scienceQAProblems() throws {
    func problem(_ split: String, hint: String = "", image: String = "null") -> String {
      """
      {"question": "Which?", "choices": ["a", "b"], "answer": 1, "hint": "\(hint)",
       "image": \(image), "grade": "grade2", "subject": "social science", "split": "\(split)"}
      """
    }
    try folder.write(
      "problems.json",
      "{\"10\": \(problem("test")), \"3\": \(problem("train")), "
        + "\"9\": \(problem("test", hint: "Look.", image: "\"image.png\""))}")
    let items = try readEvaluation(.scienceQA, at: folder.path).items
    #expect(items.map(\.name) == ["9", "10"])
    #expect(items[0].question == "Context: Look.\nWhich?\nA. a\nB. b" + ending)
    #expect(items[0].images == ["test/9/image.png"])
    #expect(items[0].categories == ["SOC", "TXT", "IMG", "G1-6"])
    #expect(items[1].categories == ["SOC", "NO", "G1-6"])
    #expect(items[1].expected == .choice(letter: "B", choices: ["a", "b"]))
  }

  @Test("of ScienceQA with more choices than letters is refused")
  func manyChoices() throws {
    let choices = (0...26).map(String.init)
    try folder.write(
      "problems.json",
      #"{"1": {"question": "?", "choices": \#(choices), "answer": 0, "split": "test"}}"#)
    let problem = #expect(throws: DataProblem.self) { try readScienceQA(at: folder.path) }
    #expect(problem?.description.contains("at most 26 choices") == true)
  }

  @Test("of SEED-Bench is its image questions, with the paper's columns")
  func seedBench() throws {
    func question(_ id: Int, _ type: Int, data: String = "image", answer: String = "C") -> String {
      """
      {"question_id": "\(id)", "data_type": "\(data)", "data_id": "1_2", "question": "Which?",
       "choice_a": "a", "choice_b": "b", "choice_c": "c", "choice_d": "d", "answer": "\(answer)",
       "question_type_id": \(type)}
      """
    }
    let file = try folder.write(
      "SEED-Bench.json",
      "{\"questions\": [\(question(1, 1)), \(question(2, 10, data: "video")), \(question(3, 9))]}")
    let set = try readEvaluation(.seedBench, at: folder.path)
    #expect(set.items.map(\.categories) == [["SUG"], ["TRN"]])
    #expect(set.items[0].question.hasPrefix("Which?\nA. a\nB. b\nC. c\nD. d\n"))
    #expect(set.items[0].expected == .choice(letter: "C", choices: ["a", "b", "c", "d"]))
    #expect(set.items[0].images == ["1_2"])
    #expect(set.imageFolder == folder.path + "/SEED-Bench-image")
    try folder.write("SEED-Bench.json", "{\"questions\": [\(question(1, 1, answer: "E"))]}")
    #expect(throws: DataProblem.self) { try readSEEDBench(at: file) }
  }

  @Test("of ScienceQA's test split has 4,241 questions", .needs(.data))
  func realScienceQA() throws {
    let set = try readEvaluation(.scienceQA, at: Provision.data.path("scienceqa"))
    #expect(set.items.count == 4241)
    #expect(set.items.filter { $0.categories.contains("IMG") }.count == 2017)
    #expect(set.items.filter { $0.categories.contains("NAT") }.count == 186)
    #expect(
      set.items.allSatisfy { item in
        if case .choice(_, let choices) = item.expected { choices.count >= 2 } else { false }
      })
  }

  @Test("of LLaVA's test set has 90 questions, scored against their references", .needs(.data))
  func realLLaVA() throws {
    let set = try readEvaluation(.llavaTest, at: Provision.data.path("llava_text"))
    #expect(set.items.count { if case .like = $0.expected { true } else { false } } == 90)
    for column in ["Con", "CR", "DD"] {
      #expect(set.items.filter { $0.categories == [column] }.count == 30)
    }
  }
}
