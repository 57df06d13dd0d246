import ArgumentParser
import Comd
import CommandLineTool
import ComdFormats
import ComdKernels
import ModelTools
import ComdTransformer

struct BenchPrefill: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "prefill",
    abstract: "Prefill throughput, in tokens per second.",
    discussion: """
      Example:
        comd-dev bench prefill --model smollm2.gguf --length 512
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "Prompt length in tokens.")
  var length = 512
  @Option(help: "An image before the prompt; the rate still counts only the text tokens.")
  var image: String?
  @OptionGroup var options: BenchOptions

  func validate() throws { try require("--length", length, in: 1...1_000_000) }

  func run() throws {
    let (loaded, compute) = try options.computing.generating(model)
    let generator = Generator(
      model: loaded, compute: compute, limits: GenerationLimits(batchMax: 1, prefixBytesMax: 0))
    let images = try benchImages(image, loaded)
    var run = 0
    try measure(
      "prefill", unit: "tok/s", amount: Double(length),
      operations: image == nil ? loaded.text.forwardOperations(length: length, logits: 1) : 0,
      options
    ) {
      // A different prompt each time, to avoid prefix cache hits.
      run += 1
      let prompt = benchTokens(length, vocabulary: loaded.text.vocabularySize, seed: run)
      let input = ModelInput(
        segments: images.map { _ in .image(0) } + prompt.map(Segment.token), images: images)
      _ = try generator.run([GenerationInput(input, maxTokens: 1)])
    }
  }
}

struct BenchDecode: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "decode",
    abstract: "Batched decode throughput, in generated tokens per second.",
    discussion: """
      The time includes prefill; the rate without it is shown, too.

      Example:
        comd-dev bench decode --model smollm2.gguf --requests 32 --prompt 128 --generate 48
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "Requests in the batch.")
  var requests = 32
  @Option(help: "Length of each prompt in tokens.")
  var prompt = 128
  @Option(help: "Tokens to generate for each request.")
  var generate = 48
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try require("--requests", requests, in: 1...4_096)
    try require("--prompt", prompt, in: 1...1_000_000)
    try require("--generate", generate, in: 2...1_000_000)
  }

  func run() throws {
    let (loaded, compute) = try options.computing.generating(model)
    let generator = Generator(
      model: loaded, compute: compute,
      limits: GenerationLimits(batchMax: requests, keyValueBytesMax: 1 << 40, prefixBytesMax: 0))
    let text = loaded.text
    var seed = 0
    func seconds(generating count: Int) throws -> Double {
      // Different prompts each time, to avoid prefix cache hits.
      let inputs = (0..<requests).map { _ in
        seed += 1
        let tokens = benchTokens(prompt, vocabulary: text.vocabularySize, seed: seed)
        return GenerationInput(ModelInput(tokens: tokens), maxTokens: count)
      }
      return try ContinuousClock().measure { _ = try generator.run(inputs) } / .seconds(1)
    }
    _ = try seconds(generating: 1)
    let progress = terminal.progress("bench decode", unit: "runs", total: options.runs)
    var (whole, apart): ([Double], [Double]) = ([], [])
    for run in 0..<options.runs {
      // Prefill and the first token cost the same in both; the difference is the decode time.
      let first = try seconds(generating: 1)
      let all = try seconds(generating: generate)
      whole.append(Double(requests * generate) / all)
      apart.append(Double(requests * (generate - 1)) / (all - first))
      progress.update(run + 1)
    }
    let operations =
      text.forwardOperations(length: prompt + generate, logits: generate) / Double(generate)
    try tell(
      "decode", unit: "tok/s", values: whole, generating: apart, operations: operations, options)
  }
}
