import ArgumentParser
import Comd
import ComdBasics
import ComdFormats
import ComdKernels
import ComdTransformer
import CommandLineTool
import ModelTools

struct BenchTrain: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "train",
    abstract: "Forward and backward pass of a model with random weights, in tokens per second.",
    discussion: """
      Example:
        comd-dev bench train --shape smollm2-135m --batch 2 --length 512
      """)

  @Option(help: "The shape of the model.")
  var shape = BenchShape.smolLM2
  @Option(help: "A model to use instead of the shape.")
  var model: String?
  @Flag(help: "Train the vision tower of --model, too.")
  var trainVision = false
  @Option(help: "An image before each sequence; the rate still counts the sequence's tokens only.")
  var image: String?
  @Option(help: "Train LoRA adapters of this rank for --model.")
  var lora: Int?
  @Option(help: "Sequences in a step.")
  var batch = 2
  @Option(help: "Tokens in a sequence.")
  var length = 512
  @Flag(help: "Store only each layer's input, and recompute activations in the backward pass.")
  var gradientCheckpointing = false
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try require("--batch", batch, in: 1...1_024)
    if let lora { try require("--lora", lora, in: 1...4_096) }
    if model == nil, lora != nil { throw ValidationError("--lora needs --model.") }
    if trainVision, lora != nil { throw ValidationError("--train-vision excludes --lora.") }
    try require("--length", length, in: 2...shape.config.contextLength)
  }

  func run() throws {
    let computing = options.computing
    let hasIntegers = computing.precision.needsFrozenLanguageModel && lora != nil
    let matmulFormat = try hasIntegers ? .f32 : computing.matmulFormat
    let compute = try Compute(threads: computing.threads, isPinned: computing.pinsThreads)
    let adapters = lora.map { LoRAConfig(rank: $0, alpha: Double($0)) }
    let model = try
      (model.map {
        try Model.load(
          ModelSource.path(of: $0, terminal), adapters: adapters, seed: 1,
          frozenDecoder: hasIntegers ? (computing.precision, compute) : nil)
      }
      ?? Model.random(.decoder(shape.config), RandomInitialisation(seed: 1)))
      .with(matmul: matmulFormat)
    let images = try benchImages(image, model)
    let trainer = Trainer(
      model: model,
      trained: trainVision ? .all : .projectorAndLanguage,
      compute: compute, gradientCheckpointing: gradientCheckpointing)
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    let samples = (0..<batch).map { sequence in
      TrainingInput(
        images: images,
        prefix: images.map { _ in TrainingSegment(.image(0), trained: false) }
          + benchTokens(length, vocabulary: model.text.vocabularySize, seed: sequence)
          .map { TrainingSegment(.token($0), trained: true) })
    }
    let tokens = Double(batch * length)
    // The usual count: two FLOPs per parameter forward and four backward, without attention.
    let operations = image == nil && lora == nil ? 6 * Double(gradient.count) * tokens : 0
    try measure("train", unit: "tok/s", amount: tokens, operations: operations, options) {
      _ = try trainer.gradient(of: samples, into: gradient)
    }
  }
}
