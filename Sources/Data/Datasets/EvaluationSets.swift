import ComdBasics
import ComdMessages
import Foundation

/// The ground truth that an answer is compared with.
public enum ExpectedAnswer: Hashable, Sendable {
  /// An answer with which a reply has to agree, in any words.
  case exact(String)
  /// Multiple choice: the correct letter, and all choices starting from A.
  case choice(letter: String, choices: [String])
  case yesNo(Bool)
  /// A benchmark's reference answers, with its metric.
  case answers([String], AnswerMetric)
  /// Another model's answer, compared by ROUGE-L.
  case like(String)
}

/// One question of an evaluation set.
public struct EvaluationItem: Hashable, Sendable {
  /// The record's id, or its number if it has none.
  public var name: String
  /// Paths relative to the set's image folder, or data URLs; empty for a text-only question.
  public var images: [String]
  /// The question with its hint and choices, in LLaVA's wording. Models are asked `prompt(_:)`.
  public var question: String
  /// The parts of a benchmark's question; nil for a question that is asked as it is written.
  public var source: BenchmarkQuestion?
  public var expected: ExpectedAnswer
  /// The columns of the result table in which the item counts.
  public var categories: [String]
  /// The name of the item that this one repeats with its choices rotated.
  public var rotationOf: String?
  /// How often the item counts in the total.
  public var weight = 1

  public init(
    name: String, image: String?, question: String, expected: ExpectedAnswer,
    categories: [String], source: BenchmarkQuestion? = nil
  ) {
    self.name = name
    images = image.map { [$0] } ?? []
    self.question = question
    self.expected = expected
    self.categories = categories
    self.source = source
  }
}

/// An evaluation set: its questions in the order of its file.
public struct EvaluationSet: Hashable, Sendable {
  /// The folder that the items' image paths are relative to.
  public var imageFolder: String
  public var items: [EvaluationItem]
  /// Where the set is read or scored differently than by VLMEvalKit, as sentences for the user.
  public var notes: [String] = []

  /// The indices of the first `limit` questions and of their rotations; of all items for nil.
  public func places(limit: Int?) -> [Int] {
    let originals = items.indices.filter { items[$0].rotationOf == nil }.prefix(limit ?? .max)
    let names = Set(originals.map { items[$0].name })
    let rotations = items.indices.filter { items[$0].rotationOf.map(names.contains) ?? false }
    return (Array(originals) + rotations).sorted()
  }
}

extension EvaluationFormat {
  /// Detects the format of a file or folder from its name or its first record.
  public init(of path: String) {
    let name = URL(filePath: path).lastPathComponent
    let names =
      isFolder(path) ? (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? [] : [name]
    if names.contains("SEED-Bench.json") {
      self = .seedBench
    } else if names.contains("qa90_questions.jsonl") {
      self = .llavaTest
    } else if isFolder(path) || name.hasPrefix("problems") {
      self = .scienceQA
    } else if fileExtension(name) == "tsv" {
      self = .table
    } else {
      var records = JSONRecords(BufferedFile(path), expected: "")
      let question = (try? records.next()?.get().value.text("question")) ?? ""
      self = question.contains("\nA. ") ? .scienceQA : .exactMatch
    }
  }
}

/// Reads an evaluation set in the given format.
///
/// - Parameters:
///   - path: a file, or for `scienceQA`, `seedBench` and `llavaTest` the folder that holds it.
///   - images: the image folder; nil for the format's default, in or beside the file's folder.
/// - Throws: the first problem found, with file and record.
public func readEvaluation(
  _ form: EvaluationFormat, at path: String, images: String? = nil
) throws(DataProblem) -> EvaluationSet {
  var set =
    switch form {
    case .scienceQA: try readScienceQA(at: path)
    case .seedBench: try readSEEDBench(at: path)
    case .llavaTest: try readLLaVATest(at: path)
    case .exactMatch, .shapes: try readExactMatch(at: path)
    case .table: try readBenchmarkTable(at: path)
    }
  if let images { set.imageFolder = images }
  return set
}

/// JSON Lines (or an array) of `{"image", "question", "answer",
/// "category"}`; `image`, `category` and `id` are optional.
public func readExactMatch(at file: String) throws(DataProblem) -> EvaluationSet {
  EvaluationSet(
    imageFolder: folder(of: file),
    items: try readItems(file) { record, number throws(DataProblem.Kind) in
      let question = questionText(try record.text("question"))
      guard !question.isEmpty else { throw .emptyQuestion(turn: 1) }
      let answer = try record.text("answer")
      guard !trimmed(answer).isEmpty else { throw .missing("answer") }
      return EvaluationItem(
        name: record["id"]?.name ?? String(number), image: try record.image(in: ["image"]),
        question: question, expected: .exact(answer),
        categories: record["category"]?.text.map { [$0] } ?? [])
    })
}

/// LLaVA's test set: `qa90_questions.jsonl`, and as references GPT-4's answers in
/// `qa90_gpt4_answer.jsonl`.
///
/// - Parameter path: the folder of both files.
/// - Source: Liu et al. 2023, section 5.1; the paper's Table 3.
public func readLLaVATest(at path: String) throws(DataProblem) -> EvaluationSet {
  let answersFile = path + "/qa90_gpt4_answer.jsonl"
  var references: [String: String] = [:]
  _ = try readItems(answersFile) { record, _ throws(DataProblem.Kind) in
    references[try record.text("question_id")] = try record.text("text")
    return nil
  }
  let columns = ["conv": "Con", "complex": "CR", "detail": "DD"]
  return EvaluationSet(
    imageFolder: path,
    items: try readItems(path + "/qa90_questions.jsonl") {
      record, _ throws(DataProblem.Kind) in
      let name = try record.text("question_id")
      guard let reference = references[name] else {
        throw .missing("an answer to question \(name) in \(answersFile)")
      }
      let category = try record.text("category")
      return EvaluationItem(
        name: name, image: try record.image(in: ["image"]),
        question: questionText(try record.text("text")),
        expected: .like(reference), categories: [columns[category] ?? category])
    }, notes: ["ROUGE-L against GPT-4's answers is not comparable with published scores by a judge"]
  )
}

/// Reads a model's answers to an evaluation set, by the names of their questions.
///
/// - Throws: the first problem found, with file and record.
public func readAnswers(_ file: String) throws(DataProblem) -> [String: String] {
  var answers: [String: String] = [:]
  let expected = #"JSON Lines such as {"id": "1", "answer": "3"}"#
  for next in JSONRecords(BufferedFile(file), expected: expected) {
    try next.read { numbered throws(DataProblem.Kind) in
      let record = numbered.value
      guard let id = ["id", "question_id"].first(where: { record[$0] != nil }),
        let field = ["answer", "text"].first(where: { record[$0] != nil })
      else { throw .missing("id (or question_id) or answer (or text)") }
      var name = try record.text(id)
      // pandas writes a whole number as `7.0`.
      if case .literal? = record[id], name.hasSuffix(".0") { name.removeLast(2) }
      let answer = try record.text(field)
      let earlier = answers.updateValue(answer, forKey: name)
      guard earlier == nil || earlier == answer else {
        throw .unexpected("second, different answer to question \(name)", "only one")
      }
    }.get()
  }
  return answers
}

/// Converts each record to an item, skipping those that map to nil; throws at the first problem.
func readItems(
  _ file: String, item: (JSONValue, Int) throws(DataProblem.Kind) -> EvaluationItem?
) throws(DataProblem) -> [EvaluationItem] {
  var items: [EvaluationItem] = []
  let expected = #"JSON such as {"image": "1.jpg", "question": "How many?", "answer": "3"}"#
  for next in JSONRecords(BufferedFile(file), expected: expected) {
    let result = next.read { record throws(DataProblem.Kind) in
      try item(record.value, record.number)
    }
    if let item = try result.get() { items.append(item) }
  }
  return items
}

/// Reads a whole JSON file into memory; for small files only.
func readJSON(_ file: String) throws(DataProblem) -> JSONValue {
  var bytes = BufferedFile(file)
  var text: [UInt8] = []
  _ = try bytes.take(into: &text, most: RecordLimit.bytes.most) { _ in false }
  guard try bytes.peek() == nil else { throw DataProblem(file: file, .overLimit(.bytes)) }
  let value: JSONValue
  do throws(JSONParser.Failure) {
    value = try JSONParser.parse(text, .lenient, valuesMax: JSONParser.tableValuesMax)
  } catch {
    let line = 1 + lineEnds(in: text[..<error.place])
    throw DataProblem(file: file, line: line, DataProblem.Kind(error))
  }
  if value.hasTooManyMarks { throw DataProblem(file: file, .overLimit(.marks)) }
  return value
}

func folder(of file: String) -> String {
  URL(filePath: file).deletingLastPathComponent().path
}

func isFolder(_ path: String) -> Bool {
  var isFolder: ObjCBool = false
  return FileManager.default.fileExists(atPath: path, isDirectory: &isFolder) && isFolder.boolValue
}

/// A question followed by its lettered choices, in the format that LLaVA was fine-tuned on.
func withChoices(_ question: String, _ choices: [String]) -> String {
  ([question] + zip(letters, choices).map { "\($0). \($1)" }).joined(separator: "\n")
}

/// The letters of choices, in order.
public let letters = (UInt8(ascii: "A")...UInt8(ascii: "Z")).map { String(UnicodeScalar($0)) }

/// The suffixes of multiple-choice and short-answer questions, in the wording of LLaVA 1.5, which
/// later models were also fine-tuned on.
///
/// - Source: Liu et al. 2024, "Improved baselines with visual instruction tuning", section 3.2.
let letterRequest = "\nAnswer with the option's letter from the given choices directly."
let shortRequest = "\nAnswer the question using a single word or phrase."
