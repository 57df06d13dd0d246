import ArgumentParser
import Comd
import CommandLineTool
import ComdFormats
import ComdKernels
import ModelTools
import ComdTransformer

struct BenchVision: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "vision",
    abstract: "Images through vision tower, projector and language model, in images per second.",
    discussion: """
      Each image is a separate prompt. With --tower, the weights are random and the language \
      model is tiny, so that the time is that of the tower.

      Example:
        comd-dev bench vision --model models/llava-7b --batch 8
        comd-dev bench vision --tower models/dinov2-vit-s14 --side 224 --batch 8
      """)

  @Option(help: "A vision-language model's folder.")
  var model: String?
  @Option(help: "A vision tower's folder; only its config.json is read.")
  var tower: String?
  @Option(help: "Image side length in pixels, with --tower (default: the tower's own size).")
  var side: Int?
  @Option(help: "Images per run.")
  var batch = 8
  @OptionGroup var options: BenchOptions

  func validate() throws {
    guard (model == nil) != (tower == nil) else {
      throw ValidationError("Give either --model or --tower.")
    }
    if side != nil && tower == nil { throw ValidationError("--side requires --tower.") }
    try require("--batch", batch, in: 1...1_024)
    if let model { try requireFile("--model", model) }
    if let tower { try requireFile("--tower", tower) }
    if let side { try require("--side", side, in: 1...4_096) }
  }

  func run() throws {
    let compute = try options.computing.compute()
    let matmulFormat = try options.computing.matmulFormat
    let loaded =
      try tower.map { try lone(tower: $0, side: side).with(matmul: matmulFormat) }
      ?? Model.load(model ?? "", for: .generation(options.computing.precision, on: compute))
    guard let vlm = loaded.vlm else {
      throw ComdError.invalidInput("--model: \(model ?? "") has no vision tower")
    }
    let edge = Int(Double(vlm.imageTokenCount).squareRoot()) * vlm.tower.patchSize
    let requests = (0..<batch).map { index in
      GenerationInput(
        ModelInput(segments: [.image(0)], images: [ModelImage(gradientImage(edge, index))]),
        maxTokens: 1)
    }
    let operations =
      vlm.tower.forwardOperations(patches: vlm.imageTokenCount, layers: vlm.visionLayersUsed)
      + vlm.decoder.forwardOperations(length: vlm.imageTokenCount, logits: 1)
    let generator = Generator(
      model: loaded, compute: compute, limits: GenerationLimits(batchMax: batch))
    try measure(
      "vision", unit: "img/s", amount: Double(batch), operations: operations * Double(batch),
      options
    ) {
      _ = try generator.run(requests)
    }
  }
}

/// A tower with this folder's sizes and random weights, with a language model of one narrow layer.
private func lone(tower folder: String, side: Int?) throws -> Model {
  guard case .vision(let vision) = try ModelConfig(folder: folder) else {
    throw ComdError.invalidInput("--tower: \(folder) is not a vision tower")
  }
  let patches = (side ?? vision.imageSize) / vision.patchSize
  guard patches > 0 else {
    throw ComdError.invalidInput("--side: a patch has \(vision.patchSize) pixels")
  }
  let reader = DecoderConfig(
    architecture: .llama, vocabularySize: 2, hiddenSize: 32, intermediateSize: 32, layerCount: 1,
    headCount: 1, keyValueHeadCount: 1, headSize: 32, contextLength: patches * patches + 1,
    normEpsilon: 1e-5, ropeBase: 1e4, queryKeyValueBias: false, tiedEmbedding: true)
  let vlm = VisionLanguageConfig(
    tower: vision, projector: ProjectorConfig(.linear), decoder: reader, imageToken: 1,
    imageTokenCount: patches * patches)
  return Model.random(.visionLanguage(vlm), RandomInitialisation(seed: 1))
}

/// A diagonal color gradient, different for each index.
private func gradientImage(_ side: Int, _ index: Int) -> PixelValues {
  let count = 3 * side * side
  return PixelValues(
    channels: 3, height: side, width: side,
    values: (0..<count).map { Float(($0 + index * 31) % count) / Float(count) * 2 - 1 })
}
