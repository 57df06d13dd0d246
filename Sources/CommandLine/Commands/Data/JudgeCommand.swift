import ChatTemplates
import ArgumentParser
import CoordinatorRuntime
import Datasets
import Distillation
import Domain
import Evaluation
import Foundation
import Logging
import BlobStore
import Settings
import Locks

struct JudgeCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "judge", abstract: "Test a model's reliability as a judge.",
    discussion: """
      Example:
        comd judge check --config cluster.yaml
      """,
    subcommands: [CheckJudge.self])
}

struct CheckJudge: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check",
    abstract: "Test a judge on pairs of correct and incorrect answers before a long run.",
    discussion: """
      The pairs are built from labeled questions: those under `evaluate` in the config file, or \
      --questions. Each pair is judged in both orders, with the configured prompts.

      Example:
        comd judge check --config cluster.yaml
        comd judge check --model models/qwen.gguf --questions MMStar.tsv --pairs 300
      """)

  @Option(help: "The run's config file; its teacher is the judge.")
  var config: String?
  @Option(help: "Use this model as the judge instead.")
  var model: String?
  @Option(help: "Labeled questions, in any format that `comd eval` supports.")
  var questions: String?
  @Option(help: "Number of answer pairs; each is judged twice.")
  var pairs = 150
  @Option(help: "The scoring method, as in the setting `method.scores`; `all` tries all three.")
  var scores: ScoreChoice = .all
  @Option(
    name: .customLong("max-new-tokens"), help: "Maximum number of tokens in a generated verdict.")
  var maxTokens = 32
  @Option(
    name: .customLong("chat-template"),
    help: "The chat template (default: from the config file, else the model's own).")
  var conversation: String?
  @OptionGroup var computing: ComputeOptions
  @OptionGroup var facts: FactOptions

  enum ScoreChoice: String, CaseIterable, ExpressibleByArgument {
    case expected, preference, written, all
    var sources: [ScoreSource] {
      ScoreSource(rawValue: rawValue).map { [$0] } ?? [.expected, .preference, .written]
    }
  }

  func validate() throws {
    try require("--pairs", pairs, in: 1...1_000_000)
    try require("--max-new-tokens", maxTokens, in: 1...100_000)
    if let config { try requireFile("--config", config) }
    if let model { try requireModel("--model", model) }
    if let questions { try requireFile("--questions", questions) }
    if config == nil, model == nil || questions == nil {
      throw ValidationError("Pass either --config, or --model and --questions.")
    }
  }

  func run() throws {
    let settings = try config.map { try ClusterSettings.load(file: $0).withModels() }
    let sets = try knownAnswers(settings)
    let teacher = settings?.models.teacher
    var computing = computing
    // Use the precision of the run, unless another one is requested.
    if model == nil, computing.requested.precision == nil {
      computing.requested.precision = teacher?.precision
    }
    let judge = try LocalModel(
      model.map { try modelPath($0) } ?? teacher?.path ?? "",
      conversation: conversation ?? (model == nil ? teacher?.chatTemplate.name : nil), computing)
    let tried = sets.flatMap { set in
      judgePairs(of: set.items, count: pairs, seed: 1).map { (pair: $0, folder: set.imageFolder) }
    }
    if tried.isEmpty { throw CommandError.failed("no question has an answer to compare with") }
    var random = SeededRandom(seed: 1, "judge check")
    let drawn = Array(random.shuffled(tried).prefix(pairs))
    let prompts = try settings?.loadPrompts() ?? PromptSet()
    let temperature = settings?.method.temperature ?? Method().temperature
    let name = URL(filePath: model ?? teacher?.path ?? "").lastPathComponent
    for (source, replies) in try ask(judge, drawn, prompts, temperature, name) {
      try tell(source, replies, name)
    }
  }

  private func knownAnswers(_ settings: ClusterSettings?) throws -> [Datasets.EvaluationSet] {
    if let questions {
      return [try readEvaluation(EvaluationFormat(of: questions), at: questions)]
    }
    let sets = settings?.evaluate ?? []
    if sets.isEmpty {
      throw CommandError.usage(
        "the config file lists no labeled questions under `evaluate`: use --questions")
    }
    return try sets.map { try readEvaluation($0.name, at: $0.path) }
  }

  /// The replies to each pair in both orders. Prompts about the same pair are adjacent, so their
  /// shared prefix is computed only once.
  private func ask(
    _ judge: LocalModel, _ tried: [(pair: JudgePair, folder: String)], _ prompts: PromptSet,
    _ temperature: Double, _ name: String
  ) throws -> [(source: ScoreSource, replies: [[GenerationResult?]])] {
    let images = Mutex<[Digest: (name: String, folder: String)]>([:])
    let (orders, sources) = (PresentationOrder.allCases, scores.sources)
    let asked = tried.flatMap { pair, folder in
      let digest = pair.image.map { Digest(hashing: "\(folder)\n\($0)".utf8) }
      if let digest, let image = pair.image {
        images.withLock { $0[digest] = (image, folder) }
      }
      return orders.flatMap { order in
        sources.map { source in
          LocalRequest(
            prompt: prompts.judgement(
              of: pair.question, images: [digest].compactMap(\.self), teacher: pair.right,
              student: pair.wrong, order: order, scores: source, in: judge.template),
            form: judge.template.judgement(source), maxTokens: maxTokens, temperature: temperature,
            seed: 1)
        }
      }
    }
    var replies = [GenerationResult?](repeating: nil, count: asked.count)
    let progress = Progress("\(name) judges", unit: "replies", total: asked.count)
    var done = 0
    try judge.generate(asked) { digest in
      let known = images.withLock { $0[digest] }
      return try localImage(known?.name ?? "", in: ImageFolder(known?.folder ?? ""))
    } told: { place, reply in
      replies[place] = try? reply.get()
      if case .failure(.image(let problem)) = reply { log("comd: \(problem)", .warning) }
      done += 1
      progress.update(done)
    }
    progress.finish(done)
    return sources.indices.map { source in
      let own = stride(from: source, to: replies.count, by: sources.count).map { replies[$0] }
      return (
        sources[source],
        tried.indices.map { Array(own[$0 * orders.count..<($0 + 1) * orders.count]) }
      )
    }
  }

  private struct Facts: Encodable {
    var judge: String
    var scores: String
    var pairs: Int
    var agreement: Double
    var interval: [Double]
    var orderConsistent: Double
    var ties: Double
    var unread: Double
    var canJudge: Bool
  }

  private func tell(_ source: ScoreSource, _ replies: [[GenerationResult?]], _ name: String) throws
  {
    var found = JudgeCheck()
    var unread: [String] = []
    for pair in replies {
      let scores = zip(pair, PresentationOrder.allCases).map { reply, order -> ScorePair? in
        let scores = reply.flatMap { judgedScores($0.scores, text: $0.text, order: order) }
        if scores == nil { unread.append(reply?.text ?? "") }
        return scores
      }
      found.add(teacherFirst: scores[0], studentFirst: scores[1])
    }
    func share(_ count: Int) -> Double { Double(count) / Double(max(1, found.pairs)) }
    let interval = found.interval ?? 0...1
    if facts.json {
      return try printJSON(
        Facts(
          judge: name, scores: source.rawValue, pairs: found.pairs, agreement: found.agreement,
          interval: [interval.lowerBound, interval.upperBound],
          orderConsistent: share(found.consistent), ties: share(found.tied),
          unread: share(found.unread), canJudge: found.canJudge))
    }
    printFact(
      """
      \(name), \(source.rawValue) scores: accuracy \(percent(found.agreement)) on \(found.pairs) \
      pairs (95 % interval \(percent(interval.lowerBound)) – \(percent(interval.upperBound))); \
      order-consistent \(percent(share(found.consistent))), ties \(percent(share(found.tied))), \
      unparsable \(percent(share(found.unread)))
        \(found.canJudge ? "it can judge such answers" : weak)
      """)
    for reply in unread.prefix(3) { printFact("  no scores in \(quoted(reply))") }
  }

  private var weak: String {
    """
    no better than chance: try another scoring method (--scores), use a stronger teacher, or set \
    `method.scores` to agreement, which needs no judge
    """
  }
}
