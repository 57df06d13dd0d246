import ArgumentParser
import Comd
import ComdData
import ComdMessages
import ComdSharedSteps
import Foundation

struct Evaluate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "eval",
    abstract: "Evaluate models on a benchmark.",
    discussion: """
      Supported formats: VLMEvalKit tables (.tsv), ScienceQA, SEED-Bench, LLaVA's test set, JSON \
      Lines or CSV with question and answer fields, and captions (COCO's, or CSV with the header \
      image,caption). For published benchmarks, prompts and metrics are VLMEvalKit's, \
      selected by the model family and the table's file name; the output lists any difference. \
      Multiple-choice questions are scored twice: by the letter in the generated reply, and by \
      the most likely letter. Each answer is saved as soon as it arrives; after an \
      interruption, rerun the same command to resume.

      Sentences get CIDEr and ROUGE-L, which measure their similarity to one or more references. \
      --judge has a model score each reply beside the first reference, in both orders: two \
      requests for each reply, after about 50 that test the judge. Judgments are saved like answers.

      --predictions scores existing answers: JSON Lines with id (or question_id, image_id, image) \
      and answer (or text, caption). To evaluate during a run, list benchmarks under `evaluate` \
      in its config file.

      Example:
        comd eval MMStar.tsv --model runs/first/student --model models/teacher
        comd eval data/scienceqa --predictions answers.jsonl
        comd eval captions.csv --model student --judge http://gpu-box:8000/v1
      """)

  @Argument(
    help: """
      The benchmark's file or folder; with --data, its format: \
      \(EvaluationFormat.allCases.map(\.rawValue).joined(separator: ", ")).
      """)
  var questions: String
  @Option(help: "The benchmark's file or folder, if its format cannot be inferred from the name.")
  var data: String?
  @Option(
    help: ArgumentHelp(
      "The folder of the images (default: that of the benchmark's file).", valueName: "folder"))
  var images: String?
  @Option(help: "For captions, what is asked about every image (default: \(defaultCaptionPrompt))")
  var prompt: String?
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
  @Option(help: "The folder in which answers and judgments are saved.")
  var answers = "."
  @Option(
    help: ArgumentHelp(
      "Cache image features in this folder, which may take a quarter of the free disk space.",
      discussion: "Models with the same vision tower, such as students, encode each image once.",
      valueName: "folder"))
  var features: String?
  @OptionGroup(title: "Judge") var judging: JudgeOptions
  @OptionGroup var computing: InferenceFlags
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--limit", limit, in: 1...1_000_000_000)
    try require("--max-new-tokens", maxTokens, in: 1...100_000)
    for model in model { try requireModel("--model", model) }
    try requireFile("--predictions", predictions)
    try requireFile("--images", images)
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

  private var path: String { data ?? questions }

  func run() async throws {
    let form = data == nil ? EvaluationFormat(of: path) : EvaluationFormat(rawValue: questions)
    guard let form else { return }
    let whole = try read(form)
    let places = whole.places(limit: limit)
    var set = whole
    set.items = places.map { whole.items[$0] }
    if set.items.isEmpty { throw ComdError.failed("\(path) has no questions") }
    if judging.judge != nil, set.items.allSatisfy(\.expected.references.isEmpty) {
      throw ComdError.invalidInput(
        "--judge reads answers in free text, but \(path) has choices or a metric of its own: omit "
          + "--judge")
    }
    if !model.isEmpty || judging.judge != nil { try requireImages(of: set) }
    let judge = try judging.make()
    var rows = try predictions.map { [try scored($0, at: places, of: whole)] } ?? []
    for (model, name) in zip(model, distinctNames(ofModels: model)) {
      rows += try await ask(model, named: name, set)
    }
    if let judge { try await addScores(of: judge, to: &rows, set, testedOn: whole.items) }
    if facts.json {
      let name = form.rawValue
      for row in rows { try printJSON(EvaluationFacts(row, set, name: name, questions: path)) }
    } else {
      printFact(evaluationText(rows, set, columns: paperColumns(of: form)))
    }
  }

  private func read(_ form: EvaluationFormat) throws -> ComdData.EvaluationSet {
    var set = try readEvaluation(form, at: path, images: images)
    guard let prompt else { return set }
    guard form == .captions else {
      throw ComdError.invalidInput("--prompt is for captions, but \(path) has questions: omit it")
    }
    if trimmed(prompt).isEmpty { throw ComdError.invalidInput("--prompt is empty") }
    for index in set.items.indices { set.items[index].question = prompt }
    return set
  }

  /// Throws if no question has its image, because every score would then be 0.
  private func requireImages(of set: ComdData.EvaluationSet) throws {
    let folder = ImageFolder(set.imageFolder, roots: ["/"])
    let hasNone = set.items.allSatisfy { item in
      item.images.contains { !$0.hasPrefix("data:") && (try? folder.file($0)) == nil }
    }
    guard hasNone, let first = set.items.first?.images.first else { return }
    throw ComdError.invalidInput(
      "the images of \(path), such as \(shortened(first)), are not in \(folder.path): pass their "
        + "folder as --images")
  }

  /// A file in the folder of answers, which is named after the benchmark and the model.
  private func file(_ content: String, of model: String? = nil) -> String {
    let kind = URL(filePath: path).deletingPathExtension().lastPathComponent
    let suffix = model.map { "-" + $0.replacing("/", with: "-") } ?? ""
    return "\(answers)/\(kind)\(suffix).\(content).jsonl"
  }

  private func scored(_ file: String, at places: [Int], of set: ComdData.EvaluationSet) throws
    -> ScoredAnswers
  {
    let known = try readAnswers(file)
    let all = set.keys(in: known)
    let keys = places.map { all[$0] }
    let missing = keys.count { $0 == nil }
    if missing > 0 { log("comd: \(missing) questions have no prediction and count as wrong") }
    let unused = Set(known.keys).subtracting(keys.compactMap(\.self)).sorted()
    if let first = unused.first {
      log("comd: \(unused.count) predictions are for no scored question, such as \(first)")
    }
    return ScoredAnswers(
      model: method, source: .reply, keys.map { $0.flatMap { known[$0] } },
      to: places.map { set.items[$0] })
  }

  /// - Parameter all: the questions without `--limit`, so that another limit needs no other test.
  private func addScores(
    of named: NamedJudge, to rows: inout [ScoredAnswers], _ set: ComdData.EvaluationSet,
    testedOn all: [EvaluationItem]
  ) async throws {
    let judge = try EvaluationJudge(
      named, of: model, images: set.imageFolder, maxTokens: maxTokens, ledger: file("judgments"),
      computing.options, terminal)
    let trial = try await judge.test(on: all)
    if !trial.isPassed, let note = trial.note { terminal.warning(note) }
    for (index, row) in rows.enumerated() where row.source == .reply {
      let scores = try await judge.judge(
        row.replies, of: row.model, to: set.items, after: trial,
        file: file("judgments", of: row.model))
      let result = JudgeResult(judge: named.name, trial: trial, scores: scores)
      rows[index].judged = result
      rows[index].notes += result.notes
    }
    await judge.reportCost()
  }

  private func ask(_ path: String, named name: String, _ set: ComdData.EvaluationSet) async throws
    -> [ScoredAnswers]
  {
    let model = try EvaluatedModel(
      path, beside: self.model, template: conversation, features: features, computing.options,
      terminal)
    let file = file("answers", of: name)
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
