import ArgumentParser
import Formats
import Transformer

struct Shrink: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Make a faster student: a lower image resolution, or fewer decoder layers.",
    discussion: """
      Writes a Hugging Face folder. With --resolution, the model sees each image as one tile of \
      that size; half the resolution needs about a quarter of the work. The model's tiles must \
      have a fixed size: docs/models.md lists the families.

      The result is inaccurate until its vision encoder is trained: by `pretrain.encoder_teacher`, \
      or with `finetune.trainable: all`. `comd run --resolution` shrinks and trains a student.

      Example:
        comd model shrink HuggingFaceTB/SmolVLM-256M-Instruct --resolution 256 --out models/small
        comd model shrink models/smolvlm --resolution 256 --decoder-layers 20 --out models/smaller
      """)

  @Argument(help: "A Hugging Face folder, a PEFT adapter, a GGUF file, or a Hub model ID.")
  var model: String
  @Option(help: ArgumentHelp("The side of the vision encoder's input.", valueName: "pixels"))
  var resolution: Int?
  @Option(help: ArgumentHelp("Keep only the first layers of the decoder.", valueName: "count"))
  var decoderLayers: Int?
  @Option(help: "The folder to write.")
  var out: String
  @Option(help: "The dtype of the stored weights.")
  var precision = StoredAs.f32

  func validate() throws {
    try requireModel("model", model)
    guard resolution != nil || decoderLayers != nil else {
      throw ValidationError("Give --resolution, --decoder-layers or both.")
    }
    try requireNew("--out", folder: out) { isModelFile($0) }
  }

  func run() throws {
    try shrunkModel(model, resolution: resolution, decoderLayers: decoderLayers)
      .save(folder: out, precision: precision.precision)
    printFact(out)
  }
}

/// Loads and shrinks a model. The options are checked before its weights are downloaded.
func shrunkModel(_ name: String, resolution: Int?, decoderLayers: Int?) throws -> Model {
  let before = try ModelOutline(modelPath(name, weights: false))
  if let decoderLayers, !(1...before.text.layerCount).contains(decoderLayers) {
    throw CommandError.usage("--decoder-layers: the model has \(before.text.layerCount) layers")
  }
  do throws(ShrinkError) {
    if let resolution {
      guard let vlm = before.vlm else { throw .noVision }
      _ = try vlm.shrunk(toResolution: resolution)
    }
  } catch {
    throw CommandError.usage("--resolution: \(error)")
  }
  var model = try Model.load(modelPath(name))
  if let resolution { model = try model.shrunk(toResolution: resolution) }
  if let decoderLayers { model = model.cut(layers: decoderLayers) }
  if let old = before.imageOperations,
    let new = ModelOutline(model.config, model.imageProcessor).imageOperations
  {
    log("comd: \(short(new.total / 1e9)) GFLOP per image, instead of \(short(old.total / 1e9))")
  }
  return model
}
