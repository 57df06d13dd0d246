import ArgumentParser
import Comd
import ComdFormats
import ComdSharedSteps
import ComdTaskRules
import ComdTransformer
import Foundation

/// The dtype of stored weights.
enum StoredAs: String, CaseIterable, ExpressibleByArgument {
  case f32, f16, bf16

  var precision: TensorEncoding {
    switch self {
    case .f32: .f32
    case .f16: .f16
    case .bf16: .bf16
    }
  }
}

struct Convert: ParsableCommand {
  enum Target: String, CaseIterable, ExpressibleByArgument { case hf, gguf, peft }

  static let configuration = CommandConfiguration(
    abstract: "Convert a model to a Hugging Face folder, to GGUF or to a PEFT adapter.",
    discussion: """
      With --gguf, writes model.gguf for llama.cpp and, for a VLM, mmproj.gguf. With --to peft, \
      writes the LoRA adapter that turns the --base model into a student that was trained with \
      LoRA. A PEFT adapter as the source is merged into its base model.

      Example:
        comd model convert smollm2.gguf --to hf --out models/smollm2
        comd model convert runs/first/student --gguf --precision f16 --out for-llama
        comd model convert runs/first/student --to peft --base models/student \\
          --out adapter
        comd model convert HuggingFaceTB/SmolVLM-256M-Instruct --image-side 512 \\
          --out models/quick
      """)

  @Argument(help: "A Hugging Face folder, a PEFT adapter, a GGUF file, or a Hub model ID.")
  var source: String
  @Option(help: "The format to write.")
  var to = Target.hf
  @Flag(help: "Short for --to gguf.")
  var gguf = false
  @Option(help: "With --to peft: the model that the run started from.")
  var base: String?
  @Option(help: "The folder to write.")
  var out: String
  @Option(help: "The dtype of the stored weights.")
  var precision = StoredAs.f32
  @Option(
    help: ArgumentHelp(
      "Limit the model's input to the area of a square with this side. The minimum is one tile.",
      valueName: "pixels"))
  var imageSide: Int?

  mutating func validate() throws {
    if gguf { to = .gguf }
    try requireModel("model", source)
    guard (to == .peft) == (base != nil) else {
      throw ValidationError("--to peft and --base must be given together.")
    }
    if let base { try requireModel("--base", base) }
    try validating {
      try requireNew("--out", folder: out) { to == .gguf ? $0.hasSuffix(".gguf") : isModelFile($0) }
    }
    try require("--image-side", imageSide, in: 1...16_384)
  }

  func run() throws {
    var model = try Model.load(ModelSource.path(of: source, terminal))
    guard model.config.classifier == nil || to == .hf else {
      throw ComdError.invalidInput("\(source) is a classifier; `comd export` writes it as ONNX")
    }
    if let imageSide {
      guard let limited = model.imageProcessor?.limited(toSide: imageSide) else {
        throw ComdError.invalidInput(
          "--image-side needs a model with dynamic resolution: see docs/models.md")
      }
      model.imageProcessor = limited
    }
    switch to {
    case .hf: try model.save(folder: out, precision: precision.precision)
    case .peft:
      let base = try ModelSource(base ?? "", terminal)
      try base.saveAdapter(of: model, to: out, precision: precision.precision, terminal)
      // The card's evaluation does not hold for another resolution.
      if imageSide == nil {
        try ExportedCard(model, ofStudentAt: source)?.save(in: out, isAdapter: true, terminal)
      }
    case .gguf:
      if let mapping = model.imageProcessor?.pixelMapping, mapping != .standard {
        terminal.warning(
          "a GGUF file does not keep how this student's images are read; convert them as its "
            + "README.md says")
      }
      try FileManager.default.createDirectory(atPath: out, withIntermediateDirectories: true)
      try model.save(
        gguf: out + "/model.gguf", mmproj: out + "/mmproj.gguf", precision: precision.precision)
    }
    if to != .gguf { try keepStudentFiles() }
    printFact(out)
  }

  /// A student keeps its task, and the list of its training images.
  private func keepStudentFiles() throws {
    let folder = try ModelSource.path(of: source, terminal)
    for name in [TaskCard.fileName, TrainedImages.idFileName] {
      guard let content = FileManager.default.contents(atPath: folder + "/" + name) else {
        continue
      }
      try write(content, toFile: out + "/" + name)
    }
    // The source may have found its list in its own folder or in its run's.
    let images = try TrainedImages.read(ofModelAt: folder)
    if try TrainedImages.read(ofModelAt: out) == images { return }
    if let warning = try TrainedImages.attach(images, toModelAt: out) { terminal.warning(warning) }
  }
}
