import ArgumentParser
import CoordinatorRuntime
import Datasets
import Domain
import Evaluation
import Foundation
import Settings
import Transformer

struct Evaluate: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "eval",
    abstract: "Evaluate models on a benchmark.",
    discussion: """
      Supported formats: VLMEvalKit tables (.tsv), ScienceQA, SEED-Bench, LLaVA's test set, and \
      JSON Lines with question and answer fields. Multiple-choice questions are scored twice: by \
      the letter in the generated reply, and by the most likely letter. Answers are saved \
      incrementally; after an interruption, rerun the same command to resume.

      --predictions scores existing answers: JSON Lines with id (or question_id) and answer (or \
      text). To evaluate during a run, list benchmarks under `evaluate` in its config file.

      Example:
        comd eval MMStar.tsv --model runs/first/student --model models/teacher
        comd eval data/scienceqa --predictions answers.jsonl
      """)

  @Argument(
    help: """
      The benchmark's file or folder; with --data, its format: \
      \(EvaluationFormat.allCases.map(\.rawValue).joined(separator: ", ")).
      """)
  var questions: String
  @Option(help: "The benchmark's file or folder, if its format cannot be inferred from the name.")
  var data: String?
  @Option(help: "A model to evaluate. Repeat the option to compare other models with the first.")
  var model: [String] = []
  @Option(help: "A file of existing answers to score.")
  var predictions: String?
  @Option(help: "The label for --predictions in the results.")
  var method = "predictions"
  @Option(help: "Evaluate only the first N questions.")
  var limit: Int?
  @Option(name: .customLong("max-new-tokens"), help: "Maximum number of tokens to generate.")
  var maxTokens = 32
  @Option(name: .customLong("chat-template"), help: "The chat template (default: the model's own).")
  var conversation: String?
  @Option(help: "The folder in which answers are saved.")
  var answers = "."
  @OptionGroup var computing: ComputeOptions
  @OptionGroup var facts: FactOptions

  func validate() throws {
    if let limit { try require("--limit", limit, in: 1...1_000_000_000) }
    try require("--max-new-tokens", maxTokens, in: 1...100_000)
    for model in model { try requireModel("--model", model) }
    if let predictions { try requireFile("--predictions", predictions) }
    if let data {
      try requireFile("--data", data)
      if EvaluationFormat(rawValue: questions) == nil {
        throw ValidationError("With --data, the argument is the benchmark's format, not a file.")
      }
    } else {
      try requireFile("the argument", questions)
    }
    if model.isEmpty == (predictions == nil) {
      throw ValidationError("Pass either --model or --predictions.")
    }
  }

  func run() throws {
    let path = data ?? questions
    let form = data == nil ? EvaluationFormat(of: path) : EvaluationFormat(rawValue: questions)
    guard let form else { return }
    var set = try readEvaluation(form, at: path)
    if let limit { set.items = Array(set.items.prefix(limit)) }
    let rows =
      if let predictions {
        [try scored(set.items, predictions)]
      } else {
        try model.flatMap { try ask($0, set, path) }
      }
    if rows.allSatisfy({ $0.tally.all.items == 0 }) {
      throw CommandError.failed("\(path): only a judge can score these questions")
    }
    if facts.json {
      let name = data == nil ? form.rawValue : questions
      for row in rows { try printJSON(EvaluationFacts(row, name: name, questions: path)) }
    } else {
      printFact(evaluationText(rows, set.items, columns: paperColumns(of: form)))
    }
  }

  private func scored(_ items: [EvaluationItem], _ file: String) throws -> ScoredAnswers {
    let known = try readPredictions(file)
    let replies = items.map { known[$0.name] }
    let missing = replies.count { $0 == nil }
    if missing > 0 { log("comd: \(missing) questions have no prediction and count as wrong") }
    return ScoredAnswers(model: method, source: .reply, replies, to: items)
  }

  private func ask(
    _ path: String, _ set: Datasets.EvaluationSet, _ questions: String
  ) throws -> [ScoredAnswers] {
    let name = hubName(path)?.name ?? URL(filePath: path).deletingPathExtension().lastPathComponent
    let kind = URL(filePath: questions).deletingPathExtension().lastPathComponent
    let path = try modelPath(path)
    let model = try LocalModel(path, conversation: conversation, computing)
    var kept = try ReplyFile("\(answers)/\(kind)-\(name).answers.jsonl", key: \EvaluationAnswer.key)
    let given = try kept.complete(
      set.items, in: ImageFolder(set.imageFolder), by: model, named: name,
      identity: try identity(ofModel: path), maxTokens: maxTokens)
    log("comd: all answers: \(kept.path)")
    let unanswered = given.count { $0.answer == nil }
    if unanswered > 0 {
      log(
        "comd: \(unanswered) questions have no answer and count as wrong: they exceed the context "
          + "length of \(name), or their image cannot be read")
    }
    let replies = ScoredAnswers(model: name, source: .reply, given.map(\.answer), to: set.items)
    guard given.contains(where: { $0.choice != nil }) else { return [replies] }
    return [
      replies,
      ScoredAnswers(model: name, source: .likelihood, given.map(\.choice), to: set.items),
    ]
  }
}

/// Identifies a model's files by their sizes and dates.
private func identity(ofModel path: String) throws -> String {
  try ModelFiles(path).paths.map { file in
    let found = try FileManager.default.attributesOfItem(
      atPath: URL(filePath: file).resolvingSymlinksInPath().path)
    return "\(file) \(found[.size] ?? "") \(found[.modificationDate] ?? "")"
  }.joined(separator: "\n")
}

/// Reads answers, keyed by question name.
///
/// - Throws: `CommandError` with the line of the first invalid record.
func readPredictions(_ file: String) throws -> [String: String] {
  struct Record: Decodable {
    enum Name: Decodable {
      case text(String)
      case number(Int)
      init(from decoder: any Decoder) throws {
        let value = try decoder.singleValueContainer()
        if let number = try? value.decode(Int.self) {
          self = .number(number)
        } else {
          self = .text(try value.decode(String.self))
        }
      }
      var text: String {
        switch self {
        case .text(let text): text
        case .number(let number): "\(number)"
        }
      }
    }
    var id: Name?
    var questionID: Name?
    var answer: String?
    var text: String?
    enum CodingKeys: String, CodingKey {
      case id, answer, text
      case questionID = "question_id"
    }
  }
  var answers: [String: String] = [:]
  let text = String(decoding: try Data(contentsOf: URL(filePath: file)), as: UTF8.self)
  let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
  for (index, line) in lines.enumerated() where line.contains(where: { !$0.isWhitespace }) {
    guard let record = try? JSONDecoder().decode(Record.self, from: Data(line.utf8)),
      let name = record.id ?? record.questionID, let answer = record.answer ?? record.text
    else {
      throw CommandError.failed(
        "\(file), line \(index + 1): id (or question_id) and answer (or text) expected"
      )
    }
    answers[name.text] = answer
  }
  return answers
}
