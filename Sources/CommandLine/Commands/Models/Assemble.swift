import ArgumentParser
import Comd
import ComdBasics
import ComdFormats
import ComdTransformer

struct Assemble: ParsableCommand {
  enum Projection: String, CaseIterable, ExpressibleByArgument {
    case linear
    case mlp2xGELU = "mlp2x_gelu"

    var kind: ProjectorKind { self == .linear ? .linear : .mlp(.gelu) }
  }

  static let configuration = CommandConfiguration(
    abstract: "Combine a language model and a vision tower with a new projector.",
    discussion: """
      The projector is randomly initialized; a run trains it during projector pretraining.

      Example:
        comd model assemble --language smollm2.gguf --vision models/dinov2-s \\
          --image-token "<|endoftext|>" --layers 12 --out models/student
      """)

  @Option(help: "The language model: a folder, a GGUF file, or a Hugging Face Hub ID.")
  var language: String
  @Option(help: "The vision tower: a CLIP, SigLIP or DINOv2 model.")
  var vision: String
  @Option(help: "The projector type.")
  var projector = Projection.mlp2xGELU
  @Option(help: "Keep only the first N layers of the language model (default: all).")
  var layers: Int?
  @Option(
    help: "The input image size in pixels (default: from the tower's folder, else 224).")
  var imageSize: Int?
  @Option(help: "The vision tower layer to take features from, counted from the end.")
  var featureLayer = -2
  @Option(help: "The special token to use as the image placeholder.")
  var imageToken: String
  @Option(help: "Seed for the projector's initial weights.")
  var seed: UInt64 = 1
  @Option(help: "The dtype of the saved weights.")
  var precision = StoredAs.f32
  @Option(help: "The output folder.")
  var out: String

  func validate() throws {
    try requireModel("--language", language)
    try requireModel("--vision", vision)
    try validating { try requireNew("--out", folder: out, isModelFile) }
    try require("--layers", layers, in: 1...10_000)
    try require("--image-size", imageSize, in: 1...4_096)
  }

  mutating func run() throws {
    vision = try ModelSource.path(of: vision, terminal)
    var text = try Model.load(ModelSource.path(of: language, terminal))
    if let layers { text = text.cut(layers: min(layers, text.text.layerCount)) }
    let processor = try self.imageProcessor()
    let model = try Model.assemble(
      language: text, tower: vision, projector: projector.kind, imageToken: imageToken,
      imageProcessor: processor, imageTokenCount: try imageTokenCount(processor),
      featureLayer: featureLayer, seed: seed)
    try model.save(folder: out, precision: precision.precision)
    printFact(out)
  }

  /// The preprocessing from the tower's folder or, if it has none, that of its model family, at the
  /// requested size.
  private func imageProcessor() throws -> ImageProcessor {
    if let own = try ImageProcessor.find(in: vision) { return imageSize.map(own.square) ?? own }
    guard let usual = try towerConfig().family.imageProcessor else {
      throw AssemblyError.noImageProcessor(folder: vision)
    }
    return usual.square(side: imageSize ?? 224)
  }

  /// Embeddings per image after preprocessing; nil if images keep different sizes.
  private func imageTokenCount(_ processor: ImageProcessor) throws -> Int? {
    let patch = try towerConfig().patchSize
    var size = processor.crop
    if size == nil, case .exact(let exact) = processor.resize { size = exact }
    return size.map { ($0.height / patch) * ($0.width / patch) }
  }

  private func towerConfig() throws -> VisionConfig {
    switch try ModelConfig(folder: vision) {
    case .vision(let tower): return tower
    case .decoder, .visionLanguage, .classifier:
      throw ComdError.invalidInput("--vision: \(vision) is not a standalone vision tower")
    }
  }
}
