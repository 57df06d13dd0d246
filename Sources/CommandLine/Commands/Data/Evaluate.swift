import ArgumentParser
import Comd
import ComdData
import ComdMessages
import Foundation

struct Evaluate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "eval",
    abstract: "Evaluate models on a benchmark.",
    discussion: """
      Supported formats: VLMEvalKit tables (.tsv), ScienceQA, SEED-Bench, LLaVA's test set, and \
      JSON Lines with question and answer fields. Prompts and metrics are VLMEvalKit's, selected \
      by the model family and the table's file name; the output lists any difference. \
      Multiple-choice questions are scored twice: by the letter in the generated reply, and by \
      the most likely letter. Each answer is saved as soon as it arrives; after an \
      interruption, rerun the same command to resume.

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
  @Option(help: "Evaluate only the first N questions, with all their rotations.")
  var limit: Int?
  @Option(name: .customLong("max-new-tokens"), help: "Maximum number of tokens to generate.")
  var maxTokens = 512
  @Option(help: "The system prompt (default: the one in the model's chat template, if any).")
  var systemPrompt = ""
  @Option(name: .customLong("chat-template"), help: "The chat template (default: the model's own).")
  var conversation: String?
  @Option(help: "The folder in which answers are saved.")
  var answers = "."
  @Option(
    help: ArgumentHelp(
      "Cache image features in this folder, which may take a quarter of the free disk space.",
      discussion: "Models with the same vision tower, such as students, encode each image once.",
      valueName: "folder"))
  var features: String?
  @OptionGroup var computing: InferenceFlags
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--limit", limit, in: 1...1_000_000_000)
    try require("--max-new-tokens", maxTokens, in: 1...100_000)
    for model in model { try requireModel("--model", model) }
    try requireFile("--predictions", predictions)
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

  func run() async throws {
    let path = data ?? questions
    let form = data == nil ? EvaluationFormat(of: path) : EvaluationFormat(rawValue: questions)
    guard let form else { return }
    var set = try readEvaluation(form, at: path)
    set.items = set.places(limit: limit).map { set.items[$0] }
    if set.items.isEmpty { throw ComdError.failed("\(path) has no questions") }
    var rows = try predictions.map { [try scored(set.items, $0)] } ?? []
    for (model, name) in zip(model, distinctNames(ofModels: model)) {
      rows += try await ask(model, named: name, set, path)
    }
    if facts.json {
      let name = form.rawValue
      for row in rows { try printJSON(EvaluationFacts(row, set, name: name, questions: path)) }
    } else {
      printFact(evaluationText(rows, set, columns: paperColumns(of: form)))
    }
  }

  private func scored(_ items: [EvaluationItem], _ file: String) throws -> ScoredAnswers {
    let known = try readAnswers(file)
    let replies = items.map { known[$0.name] }
    let missing = replies.count { $0 == nil }
    if missing > 0 { log("comd: \(missing) questions have no prediction and count as wrong") }
    let unused = Set(known.keys).subtracting(items.map(\.name)).sorted()
    if let first = unused.first {
      log("comd: \(unused.count) predictions are for no scored question, such as \(first)")
    }
    return ScoredAnswers(model: method, source: .reply, replies, to: items)
  }

  private func ask(
    _ path: String, named name: String, _ set: ComdData.EvaluationSet, _ questions: String
  ) async throws -> [ScoredAnswers] {
    let kind = URL(filePath: questions).deletingPathExtension().lastPathComponent
    let model = try EvaluatedModel(
      path, beside: self.model, template: conversation, features: features, computing.options,
      terminal)
    let file = "\(answers)/\(kind)-\(name.replacing("/", with: "-")).answers.jsonl"
    let given = try await model.answer(
      set, as: name, system: systemPrompt, maxTokens: maxTokens, to: file)
    log("comd: all answers: \(file)")
    let unanswered = given.count { $0.answer == nil }
    if unanswered > 0 {
      log(
        "comd: \(unanswered) questions have no answer and count as wrong: they exceed the context "
          + "length of \(name), or their image cannot be read")
    }
    var replies = ScoredAnswers(model: name, source: .reply, given.map(\.answer), to: set.items)
    replies.prompt = set.items.first?.prompt(PromptStyle(modelType: model.modelType))
    replies.notes += set.promptNotes(modelType: model.modelType)
    replies.truncated = given.count { $0.truncated == true }
    if replies.truncated > 0 {
      replies.notes.append(
        "\(replies.truncated) of \(given.count) replies were truncated at \(maxTokens) tokens or "
          + "at the context length, and are scored as they are: see --max-new-tokens")
    }
    guard given.contains(where: { $0.choice != nil }) else { return [replies] }
    // Questions without choices have no likelihood score, and count by their reply.
    var likelihood = ScoredAnswers(
      model: name, source: .likelihood, given.map { $0.choice ?? $0.answer }, to: set.items)
    likelihood.notes += [likelihoodNote(given, set.items)].compactMap(\.self)
    return [replies, likelihood]
  }
}

/// A warning if the model usually writes other text before its letter: the probabilities of the
/// first token then say little about its choice.
func likelihoodNote(_ answers: [EvaluationAnswer], _ items: [EvaluationItem]) -> String? {
  let startsWithLetter = zip(answers, items).compactMap { answer, item -> Bool? in
    guard case .choice(_, let choices) = item.expected, let reply = answer.answer,
      let letter = chosenLetter(in: reply, choices: choices)
    else { return nil }
    return reply.drop(while: \.isWhitespace).prefix(while: \.isLetter) == letter
  }
  let late = startsWithLetter.count { !$0 }
  guard 2 * late > startsWithLetter.count else { return nil }
  return "\(late) replies do not start with their letter, so this score, which looks at the first "
    + "token only, underrates the model: use the score by reply"
}

/// A different name for each model: the end of its path, as short as possible.
func distinctNames(ofModels models: [String]) -> [String] {
  let paths = models.map { model -> [String] in
    var url = URL(filePath: model).absoluteURL.standardized
    if url.pathExtension == "gguf" { url.deletePathExtension() }
    return url.pathComponents.filter { $0 != "/" }
  }
  let names = paths.map { path in
    let others = paths.filter { $0 != path }
    let length = (1...max(1, path.count)).first { length in
      others.allSatisfy { $0.suffix(length) != path.suffix(length) }
    }
    return path.suffix(length ?? path.count).joined(separator: "/")
  }
  return names.indices.map { place in
    let earlier = names[..<place].count { $0 == names[place] }
    return earlier == 0 ? names[place] : "\(names[place]) (\(earlier + 1))"
  }
}
