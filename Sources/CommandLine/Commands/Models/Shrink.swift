import ArgumentParser
import Comd
import Transformer

struct Shrink: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Make a faster student, with a lower image resolution.",
    discussion: """
      Writes a Hugging Face folder. The model sees each image as one tile of that size; half the \
      resolution needs about a quarter of the work. Its tiles must have a fixed size: \
      docs/models.md lists the families.

      The result is inaccurate until its vision encoder is trained: by `pretrain.encoder_teacher`, \
      or with `finetune.trainable: all`. `comd run --resolution` shrinks and trains a student.

      Example:
        comd model shrink HuggingFaceTB/SmolVLM-256M-Instruct --resolution 256 \\
          --out models/small
      """)

  @Argument(help: "A Hugging Face folder, a PEFT adapter, a GGUF file, or a Hub model ID.")
  var model: String
  @Option(help: ArgumentHelp("The side of the vision encoder's input.", valueName: "pixels"))
  var resolution: Int
  @Option(help: "The folder to write.")
  var out: String
  @Option(help: "The dtype of the stored weights.")
  var precision = StoredAs.f32

  func validate() throws {
    try requireModel("model", model)
    try validating { try requireNew("--out", folder: out) { isModelFile($0) } }
  }

  func run() throws {
    try shrunkModel(model, resolution: resolution, terminal)
      .save(folder: out, precision: precision.precision)
    printFact(out)
  }
}
