import ArgumentParser
import Comd
import ComdBasics
import ComdFormats
import ComdKernels
import ComdPlatform
import ComdTransformer
import CommandLineTool
import Foundation
import Measurements

struct ParityPrecision: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "precision",
    abstract: "How much a lower precision changes a model's predictions, compared with f32.",
    discussion: """
      At each position of a text, the two distributions of the next token are compared: their \
      Kullback-Leibler divergence in nats, whether the most likely token is the same, and how well \
      each predicts the text (perplexity). Use a text like those that the model will read.

      Example:
        comd-dev parity precision --model teacher.gguf --text "$(cat sample.txt)"
      """)

  @OptionGroup var model: ModelOptions
  @Option(help: "The text, of at least two tokens.")
  var text: String
  @Option(help: "An image before the text.")
  var image: String?
  @Option(help: "The precision to compare with f32: bf16, int8 or w8a8.")
  var precision = Precision.int8
  @Option(help: "Number of compute threads.")
  var threads = availableProcessors()
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--threads", threads, in: 1...256)
    if let image { try requireFile("--image", image) }
    if precision == .f32 { throw ValidationError("--precision: f32 is the reference") }
  }

  func run() throws {
    let compute = try Compute(threads: threads)
    let exact = try Model.load(model.path, for: .generation(.f32, on: compute))
    let other = try Model.load(model.path, for: .generation(precision, on: compute))
    guard let tokenizer = exact.tokenizer else {
      throw ComdError.invalidInput("--model: \(model.model) has no tokenizer")
    }
    let tokens = tokenizer.encodeWithSpecialTokens(text)
    guard tokens.count > 1 else {
      throw ComdError.invalidInput("--text: \(tokens.count) tokens; at least two are needed")
    }
    let loss = try PrecisionLoss(
      of: tokens, image: try image.map { try modelImage($0, for: exact).image }, exact: exact,
      other: other, on: compute)
    if facts.json { return try printJSON(loss) }
    printFact(
      """
      \(precision.rawValue) against f32 at \(loss.positions) positions
      divergence of the next token: mean \(nats(loss.divergenceMean)), maximum \
      \(nats(loss.divergenceMax)) nats
      top-1 agreement: \(String(format: "%.1f", 100 * loss.sameChoice)) %
      perplexity of the text: \(String(format: "%.3f", loss.perplexity)) in f32, \
      \(String(format: "%.3f", loss.perplexityThere)) in \(precision.rawValue)
      """)
  }

  private func nats(_ value: Double) -> String { String(format: "%.5f", value) }
}
