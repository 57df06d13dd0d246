import ArgumentParser
import ComdChat
import ComdFormats
import ComdKernels
import ComdMessages
import ComdOpenEndedRules
import ComdTransformer
import CommandLineTool
import ModelTools

struct BenchJudge: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "judge",
    abstract: "Judgements in both orders end to end, in judgements per second.",
    discussion: """
      Each instruction is judged twice, with its two answers in either order, using the default \
      prompts. All instructions are about one image. The two judgements share the image and \
      the instruction; with --no-caches, each computes everything itself.

      Example:
        comd-dev bench judge --model llava/ --image cat.jpg --instructions 64
        comd-dev bench judge --model llava/ --image cat.jpg --instructions 64 --no-caches
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "An image, JPEG or PNG (default: none).")
  var image: String?
  @Option(help: "Instructions, each judged twice.")
  var instructions = 64
  @Option(help: "Words in each answer.")
  var words = 40
  @Option(help: "Tokens that the judge generates.")
  var generate = 8
  @Option(help: "Judgements per batch.")
  var batch = 32
  @Flag(help: "Do not cache image features and prompt prefixes.")
  var noCaches = false
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try require("--instructions", instructions, in: 1...100_000)
    try require("--words", words, in: 1...10_000)
    try require("--generate", generate, in: 1...100_000)
    try require("--batch", batch, in: 1...4_096)
    if let image { try requireFile("--image", image) }
  }

  func run() throws {
    let (loaded, compute) = try options.computing.generating(model)
    let requests = try requests(loaded)
    let limits = GenerationLimits(batchMax: batch)
    var cost = WorkCost()
    try measure(
      "judge", unit: "judgement/s", amount: Double(requests.count), operations: 0, options
    ) {
      // A new generator for each run, so that each begins with empty caches.
      let generator = Generator(
        model: loaded, compute: compute, limits: noCaches ? limits.withoutCaches : limits)
      _ = try generator.run(requests)
      cost = generator.cost
    }
    log(
      "comd: \(cost.tokensCached) of \(cost.tokensRead) prompt tokens were cached, "
        + "and \(cost.imagesCached) of \(cost.images) images")
  }

  private func requests(_ loaded: Model) throws -> [GenerationInput] {
    let tokenizer = try requireTokenizer(of: loaded, at: model.model)
    let shown = try image.map { try modelImage($0, for: loaded) }
    let prompts = try PromptSet()
    let template = try chatTemplate(named: nil, for: loaded, at: model.model)
    var random = SeededRandom(seed: 1, "bench judge")
    return try (0..<instructions).flatMap { _ in
      let question = "Is it true that " + text(12, &random) + "?"
      let answers = (text(words, &random), text(words, &random))
      return try PresentationOrder.allCases.map { order in
        let prompt = prompts.judgement(
          of: question, images: shown.map { [$0.digest] } ?? [], teacher: answers.0,
          student: answers.1,
          order: order, in: template)
        var input = ModelInput(segments: [], images: shown.map { [$0.image] } ?? [])
        for (place, part) in prompt.parts.enumerated() {
          input.segments += try segments(of: part, isFirst: place == 0, tokenizer)
        }
        return GenerationInput(input, maxTokens: generate)
      }
    }
  }

  /// `count` common words in random order.
  private func text(_ count: Int, _ random: inout SeededRandom) -> String {
    let words = [
      "the", "red", "cat", "sits", "near", "a", "small", "house", "and", "two", "people", "look",
      "at", "it", "from", "left", "while", "one", "blue", "car", "stands", "behind", "them",
    ]
    return (0..<count).map { _ in words[random.below(words.count)] }.joined(separator: " ")
  }
}
