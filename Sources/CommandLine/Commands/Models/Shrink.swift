import ArgumentParser
import Comd
import Formats
import Transformer

struct Shrink: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Make a faster student: a lower image resolution, or fewer decoder layers.",
    discussion: """
      Writes a Hugging Face folder. With --resolution, the model sees each image as one tile of \
      that size; half the resolution needs about a quarter of the work. SmolVLM, Gemma 3, \
      InternVL and LLaVA are supported.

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
    try shrunkModel(model, resolution: resolution ?? 0, terminal)
      .save(folder: out, precision: precision.precision)
    printFact(out)
  }
}
