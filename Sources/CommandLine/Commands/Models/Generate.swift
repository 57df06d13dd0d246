import ArgumentParser
package import Comd
import ComdBackends
import ComdBasics
import ComdBlobStore
import ComdChat
import ComdFormats
import ComdMessages
import ComdTransformer
import Foundation
import Logging

struct Generate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Generate text from a prompt and an optional image.",
    discussion: """
      Example:
        comd generate --model HuggingFaceTB/SmolVLM-256M-Instruct --image cat.jpg \\
          --prompt "Who?"
        comd generate --model smollm2.gguf --prompt "Once upon a time" --raw \\
          --max-new-tokens 64
        comd generate --model student --image cat.jpg --prompt "Describe it." \\
          --schema animal.json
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
  @OptionGroup var computing: InferenceFlags
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--max-new-tokens", maxTokens, in: 1...1_000_000)
    try require("--temperature", temperature, in: 0...100)
    if !(topP > 0 && topP <= 1) {
      throw ValidationError("--top-p takes a number above 0, up to 1.")
    }
    if computing.device.value.usesTorch, raw || schema != nil {
      throw ValidationError("--raw and --schema are only for the native engine: omit --device.")
    }
    try requireFile("--image", image)
    try requireFile("--schema", schema)
  }

  func run() async throws {
    if computing.device.value.usesTorch { return try await runInTorch() }
    let form = try schema.map { ReplyForm.json(schema: try readSchema($0)) } ?? .text
    let path = try model.path
    let options = computing.options
    let backend = try LocalBackend(
      loading: path, options.precision(of: path, terminal), on: options.compute(),
      limits: GenerationLimits(batchMax: 1), implying: raw ? .bosAndEOS : .eos)
    let tokenizer = backend.encoder.tokenizer
    let images = try [image].compactMap(\.self).map { try InputImage(file: $0) }
    var request = GenerationRequest(
      model: try Digest(ofModelAt: path),
      prompt: Prompt(images.map { .image($0.digest) } + [.text(prompt)]),
      sampling: Sampling(temperature: temperature, topP: topP, maxTokens: maxTokens, seed: seed),
      form: form)
    if !raw {
      let template = try ChatTemplate(
        named: conversation, backend.model.tokenizer, backend.model.config, of: model.model)
      request.prompt = template.prompt([.user(prompt, images: images.map(\.digest))])
      request.sampling.stops = template.stops.filter { tokenizer.specialToken($0) != nil }
    }
    let result = try await answer(request, images, on: backend)
    if schema != nil, result.stop != .stopToken {
      log("comd: the token limit was reached, so comd completed the document", .warning)
    }
    // Unlike `result.text`, this text includes the reasoning.
    try show(tokenizer.decode(result.tokens), of: result)
  }

  private func runInTorch() async throws {
    let options = computing.options
    let template = try ChatTemplate.forTorch(named: conversation)
    let path = try ModelSource.path(of: model.model, on: options.device, terminal)
    let backend = try options.torchBackend(path, options.precision(of: path, terminal), terminal)
    let images = try [image].compactMap(\.self).map { try InputImage(file: $0) }
    let request = GenerationRequest(
      model: try Digest(ofModelAt: path, on: options.device),
      prompt: template.prompt([.user(prompt, images: images.map(\.digest))]),
      sampling: Sampling(temperature: temperature, topP: topP, maxTokens: maxTokens, seed: seed))
    let result = try await answer(request, images, on: backend)
    try show(result.text, of: result)
  }

  private func show(_ text: String, of result: GenerationResult) throws {
    guard facts.json else {
      // In some chat templates, an answer's first token has the space after `Assistant:`.
      return printAnswer(raw ? text : String(text.trimmingPrefix(" ")))
    }
    try printJSON(
      Answer(
        text: text, promptTokens: result.promptTokens, tokens: result.tokens,
        logprobs: result.logprobs, stop: "\(result.stop)"))
  }

  private func answer(_ request: GenerationRequest, _ images: [InputImage], on backend: any Backend)
    async throws -> GenerationResult
  {
    do {
      switch try await backend.answer(request, images: images).outcome {
      case .success(let result): return result
      case .failure(.promptTooLong(let tokens, let limit)):
        throw InputError.tooLong(positions: tokens, limit: limit)
      case .failure(.imageUnreadable(_, let reason)): throw ComdError.failed(reason)
      case let other: throw ComdError.failed("\(other)")
      }
    } catch PromptEncoder.Mismatch.unknownControl(let name) {
      throw missingSpecialToken(name)
    } catch PromptEncoder.Mismatch.noVision {
      throw missingVision
    }
  }

  /// The text of a valid schema.
  private func readSchema(_ path: String) throws -> String {
    do {
      let (schema, document) = try JSONSchema.read(file: JSONSchema.contents(ofFile: path))
      if !schema.isEnforced {
        log(
          "comd: decoding does not enforce the patterns, formats, sets, tuples and maps of \(path)")
      }
      return String(decoding: document.encoded(indented: false), as: UTF8.self)
    } catch {
      throw ComdError.invalidInput("\(path): \(error)")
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

package func missingSpecialToken(_ name: String) -> ComdError {
  .invalidInput("--chat-template: the model's vocabulary has no \(name); choose another template")
}

package let missingVision = ComdError.invalidInput(
  "--image: this model does not support images; a GGUF file needs the mmproj.gguf that "
    + "`comd model convert` wrote with it")
