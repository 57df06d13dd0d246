import CommandLineTool
import ArgumentParser
import Formats
import Kernels
import Transformer

struct BenchTrain: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "train",
    abstract: "Forward and backward pass of a model with random weights, in tokens a second.",
    discussion: """
      Example:
        comd-dev bench train --shape smollm2-135m --batch 2 --length 512
      """)

  @Option(help: "The shape of the model.")
  var shape = BenchShape.smolLM2
  @Option(help: "Sequences in a step.")
  var batch = 2
  @Option(help: "Tokens in a sequence.")
  var length = 512
  @Flag(help: "Keep only the input of each layer, and compute the rest again in the backward pass.")
  var gradientCheckpointing = false
  @OptionGroup var options: BenchOptions

  func validate() throws {
    try require("--batch", batch, in: 1...1_024)
    try require("--length", length, in: 2...shape.config.contextLength)
  }

  func run() throws {
    let compute = try options.computing.compute()
    let model = Model.random(.decoder(shape.config), RandomInitialisation(seed: 1))
      .with(matmul: try options.computing.matmulFormat)
    let trainer = Trainer(
      model: model, trained: .all, compute: compute, gradientCheckpointing: gradientCheckpointing)
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    let samples = (0..<batch).map { sequence in
      TrainingInput(
        prefix: benchTokens(length, vocabulary: shape.config.vocabularySize, seed: sequence)
          .map { TrainingPiece(.token($0), trained: true) })
    }
    let tokens = Double(batch * length)
    // The usual count: two for each parameter forward and four backward, without attention.
    let operations = 6 * Double(model.layout.count) * tokens
    try measure("train", unit: "tok/s", amount: tokens, operations: operations, options) {
      _ = try trainer.gradient(of: samples, into: gradient)
    }
  }
}
