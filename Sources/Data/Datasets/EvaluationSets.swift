import ComdBasics
public import ComdMessages
import Foundation

/// The ground truth that an answer is compared with.
public enum ExpectedAnswer: Hashable, Sendable {
  /// Answers with one of which a reply has to agree, in any words.
  case exact([String])
  /// Multiple choice: the correct letter, and all choices starting from A.
  case choice(letter: String, choices: [String])
  case yesNo(Bool)
  /// A benchmark's reference answers, with its metric.
  case answers([String], AnswerMetric)
  /// Captions, or another model's answer. A reply is more or less similar to them, and neither
  /// correct nor incorrect.
  case like([String])

  /// The answers in free text, for similarity and for a judge. Choices, a yes or no, and the
  /// answers of a benchmark with a metric of its own have none.
  public var references: [String] {
    switch self {
    case .exact(let texts), .like(let texts): texts
    case .answers(let texts, let metric): metric == .anyNear ? texts : []
    case .choice, .yesNo: []
    }
  }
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
  /// The earlier turns of a conversation, without the images.
  public var history: [Message<Digest>] = []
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

  /// The conversation that ends with this wording of the question. Its first turn has the images.
  public func messages(asking text: String, images: [Digest]) -> [Message<Digest>] {
    let turns = history + [.user(text)]
    return [.user(history.first?.text ?? text, images: images)] + turns.dropFirst()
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
      self.init(ofRecordsIn: path)
    }
  }

  private init(ofRecordsIn file: String) {
    var bytes = BufferedFile(file)
    guard bytes.isJSON() else {
      var questions = questionRows(in: bytes)
      var captions = CaptionFile(file)
      let hasQuestions = (try? questions.next()?.get()) != nil
      self = !hasQuestions && (try? captions.next()?.get()) != nil ? .captions : .exactMatch
      return
    }
    var records = JSONRecords(bytes, expected: "")
    let first = try? records.next()?.get().value
    if let question = first?["question"]?.text {
      self = question.contains("\nA. ") ? .scienceQA : .exactMatch
    } else {
      self = first?["caption"] == nil ? .exactMatch : .captions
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
    case .captions: try readCaptions(at: path)
    }
  if let images { set.imageFolder = images }
  return set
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
        expected: .like([reference]), categories: [columns[category] ?? category])
    }, notes: ["ROUGE-L against GPT-4's answers is not comparable with published scores by a judge"]
  )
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
