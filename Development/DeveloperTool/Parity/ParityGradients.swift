import ArgumentParser
import Comd
import ComdChat
import ComdData
import ComdKernels
import ComdMessages
import ComdTransformer
import CommandLineTool
import Foundation
import Measurements
import ModelTools

struct ParityGradients: ParsableCommand {
  enum Trained: String, CaseIterable, ExpressibleByArgument {
    case projector
    case projectorAndLanguage = "projector-and-language"
    case all

    var parts: Trainable {
      switch self {
      case .projector: .projector
      case .projectorAndLanguage: .projectorAndLanguage
      case .all: .all
      }
    }
  }

  static let configuration = CommandConfiguration(
    commandName: "gradients",
    abstract: "The loss and the gradient of every trained tensor under its Hugging Face name.",
    discussion: """
      The loss is the mean over the tokens whose mask is 1. Conversations are in LLaVA's JSON \
      format; several conversations form one batch.

      Example:
        comd-dev parity gradients --model tiny --tokens 1,2,3 --mask 0,1,1 --out g.safetensors
        comd-dev parity gradients --model models/tiny-llava --conversations c.json --image cat.png \
      --train projector --out g.safetensors --json
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "Conversations in LLaVA's JSON format.")
  var conversations: String?
  @Option(help: "Token ids, instead of conversations.")
  var tokens: NumberList?
  @Option(help: "For each token, 1 if it counts for the loss, else 0.")
  var mask: NumberList?
  @Option(help: "An image, JPEG or PNG.")
  var image: String?
  @Option(name: .customLong("chat-template"), help: "The chat template (default: the model's own).")
  var conversation: String?
  @Option(help: "Which parts get a gradient.")
  var train = Trained.all
  @Option(help: "The file to write.")
  var out: String
  @OptionGroup var computing: ComputeOptions
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try validating { try requireNew("--out", file: out) }
    if (conversations == nil) == (tokens == nil) {
      throw ValidationError("Give either --conversations or --tokens with --mask.")
    }
    if let tokens, mask?.numbers.count != tokens.numbers.count {
      throw ValidationError(
        "--mask takes one 0 or 1 for each of the \(tokens.numbers.count) tokens.")
    }
    if let mask, !mask.numbers.allSatisfy({ $0 == 0 || $0 == 1 }) {
      throw ValidationError("--mask takes 0 and 1 only.")
    }
    if let image { try requireFile("--image", image) }
    if let conversations { try requireFile("--conversations", conversations) }
  }

  func run() throws {
    let loaded = try Model.load(model.path).with(matmul: try computing.matmulFormat)
    let shown = try image.map { try modelImage($0, for: loaded) }
    let samples = try self.samples(for: loaded, shown)
    let found = try loaded.gradients(
      of: samples, trained: train.parts, on: try computing.compute())
    guard found.tokens > 0 else {
      throw ComdError.invalidInput("no token counts toward the loss: the mask is all 0")
    }
    try writeTensors(
      [("loss", [], [Float(found.loss)])]
        + found.gradients.map { ($0.name, $0.shape, $0.values.array) }, to: out)
    if facts.json {
      try printJSON(
        Facts(
          loss: found.loss,
          tokens: samples.map { $0.prefix.map { id(of: $0.segment, in: loaded) } },
          mask: samples.map { $0.prefix.map { $0.trained ? 1 : 0 } }))
    } else {
      printFact("loss \(found.loss)")
    }
  }

  private struct Facts: Encodable {
    var loss: Double
    var tokens: [[Int32]]
    var mask: [[Int]]
  }

  /// The token id; an image is represented by a single image token.
  private func id(of segment: Segment, in model: Model) -> Int32 {
    switch segment {
    case .token(let token): token
    case .image: model.imageToken ?? -1
    }
  }

  private func samples(
    for model: Model, _ shown: (digest: Digest, image: ModelImage)?
  ) throws -> [TrainingInput] {
    let images = shown.map { [$0.image] } ?? []
    if let tokens, let mask {
      let mask = mask.numbers.map { $0 == 1 }
      return [try model.trainingInput(tokens: tokens.numbers, mask: mask, images: images)]
    }
    guard let conversations else { return [] }
    let tokenizer = try requireTokenizer(of: model, at: self.model.model)
    let template =
      try chatTemplate(named: conversation, for: model, at: self.model.model)
    return try readConversations(conversations, image: shown?.digest).map { conversation in
      let sample = template.trainingSample(conversation, system: "")
      let read = try sample.parts.enumerated().flatMap { place, part in
        try segments(of: part.part, isFirst: place == 0, tokenizer)
          .map { TrainingSegment($0, trained: part.trained) }
      }
      return TrainingInput(
        images: conversation.allSatisfy(\.images.isEmpty) ? [] : images, prefix: read)
    }
  }
}

/// Reads conversations with their answers from LLaVA's JSON format. Those with an image use
/// `image`.
///
/// - Throws: `ComdError` that names the first invalid record.
func readConversations(_ file: String, image: Digest?) throws -> [[Turn<Digest>]] {
  try ConversationFile(file).map { record in
    switch record {
    case .success(let record):
      record.turns.map { turn in
        Turn(
          prompt: turn.prompt.map { message in
            var shown = message
            if image == nil { shown.parts = message.texts.map { .text($0) } }
            return shown.mapImages { _ in image ?? Digest(words: (0, 0, 0, 0)) }
          }, answer: turn.answer)
      }
    case .failure(let problem): throw ComdError.failed("\(problem)")
    }
  }
}
