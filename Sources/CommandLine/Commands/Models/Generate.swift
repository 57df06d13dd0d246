import ChatTemplates
import ArgumentParser
import Domain
import Formats
import Kernels
import Logging
import ModelTypes
import PromptEncoding
import Transformer

struct Generate: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Generate text from a prompt and an optional image.",
    discussion: """
      Example:
        comd generate --model HuggingFaceTB/SmolVLM-256M-Instruct --image cat.jpg --prompt "Who?"
        comd generate --model smollm2.gguf --prompt "Once upon a time" --raw --max-new-tokens 64
        comd generate --model student --image cat.jpg --prompt "Describe it." --schema animal.json
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "An image file.")
  var image: String?
  @Option(help: "The text prompt.")
  var prompt: String
  @Option(help: ArgumentHelp("A JSON Schema that the output must match.", valueName: "file"))
  var schema: String?
  @Option(name: .customLong("max-new-tokens"), help: "Maximum number of tokens to generate.")
  var maxTokens = 256
  @Option(help: "The sampling temperature; 0 means greedy decoding.")
  var temperature = 0.0
  @Option(help: "Nucleus sampling: keep the most likely tokens up to this total probability.")
  var topP = 1.0
  @Option(help: "Seed for sampling.")
  var seed: UInt64 = 1
  @Option(name: .customLong("chat-template"), help: "The chat template (default: the model's own).")
  var conversation: String?
  @Flag(help: "Continue the prompt as plain text, without a chat template.")
  var raw = false
  @OptionGroup var computing: ComputeOptions
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--max-new-tokens", maxTokens, in: 1...1_000_000)
    try require("--temperature", temperature, in: 0...100)
    if !(topP > 0 && topP <= 1) {
      throw ValidationError("--top-p takes a number above 0, up to 1.")
    }
    if let image { try requireFile("--image", image) }
    if let schema { try requireFile("--schema", schema) }
  }

  func run() throws {
    let schema = try schema.map(readSchema)
    let (loaded, compute, limits, _) = try computing.load(
      model.path, limits: GenerationLimits(batchMax: 1))
    let tokenizer = try requireTokenizer(of: loaded, at: model.model)
    let template =
      raw ? .plain : try chatTemplate(named: conversation, for: loaded, at: model.model)
    let shown = try image.map { try modelImage($0, for: loaded) }
    let parts =
      raw
      ? (shown.map { [.image($0.digest)] } ?? []) + [.text(prompt)]
      : template.prompt([.user(prompt, images: shown.map { [$0.digest] } ?? [])]).parts
    let stops = raw ? [] : template.stops.compactMap { tokenizer.specialToken($0) }
    let encoder = try PromptEncoder(loaded)
    var request: GenerationInput
    do {
      request = try encoder.input(
        Prompt(parts),
        Sampling(temperature: temperature, topP: topP, maxTokens: maxTokens, seed: seed),
        endTokens: loaded.endTokens + stops
      ) { _ in
        guard let shown else { preconditionFailure("the prompt has no image") }
        return shown.image
      }
    } catch PromptEncoder.Mismatch.unknownControl(let name) {
      throw missingSpecialToken(name)
    }
    if raw {
      request.input.segments.insert(contentsOf: tokenizer.prefixTokens.map { .token($0) }, at: 0)
    }
    request.schema = try schema.map { try encoder.constraint($0) }
    let generator = Generator(
      model: loaded, compute: compute, limits: limits)
    guard let answer = try generator.run([request]).first else { return }
    let text = tokenizer.decode(answer.tokens)
    if schema != nil, answer.stop != .stopToken {
      log("comd: the token limit was reached, so comd completed the document", .warning)
    }
    if facts.json {
      try printJSON(
        Answer(
          text: text, promptTokens: answer.promptTokens, tokens: answer.tokens,
          logprobs: encoder.result(of: answer).logprobs, stop: "\(answer.stop)"))
    } else {
      printAnswer(text)
    }
  }

  private struct Answer: Encodable {
    var text: String
    var promptTokens: Int
    var tokens: [Int32]
    var logprobs: [Float]
    var stop: String
  }
}
