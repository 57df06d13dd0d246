import ArgumentParser
import Formats
import Foundation
import Transformer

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
  enum Target: String, CaseIterable, ExpressibleByArgument { case hf, gguf }

  static let configuration = CommandConfiguration(
    abstract: "Convert a model to a Hugging Face folder or to GGUF.",
    discussion: """
      With --gguf, writes model.gguf for llama.cpp and, for a VLM, mmproj.gguf.

      Example:
        comd model convert smollm2.gguf --to hf --out models/smollm2
        comd model convert runs/first/student --gguf --precision f16 --out for-llama
        comd model convert HuggingFaceTB/SmolVLM-256M-Instruct --image-side 512 --out models/quick
      """)

  @Argument(help: "A Hugging Face folder, a GGUF file, or a Hub model ID.")
  var source: String
  @Option(help: "The format to write.")
  var to = Target.hf
  @Flag(help: "Short for --to gguf.")
  var gguf = false
  @Option(help: "The folder to write.")
  var out: String
  @Option(help: "The dtype of the stored weights.")
  var precision = StoredAs.f32
  @Option(help: "Limit images to this many pixels squared, but no less than one tile.")
  var imageSide: Int?

  mutating func validate() throws {
    if gguf { to = .gguf }
    try requireModel("model", source)
    try requireNew("--out", folder: out) { to == .hf ? isModelFile($0) : $0.hasSuffix(".gguf") }
    if let imageSide { try require("--image-side", imageSide, in: 1...16_384) }
  }

  func run() throws {
    var model = try Model.load(modelPath(source))
    if let imageSide {
      guard let limited = model.imageProcessor?.limited(toSide: imageSide) else {
        throw CommandError.usage(
          "--image-side needs a model with dynamic resolution: SmolVLM, InternVL or Qwen3-VL")
      }
      model.imageProcessor = limited
    }
    switch to {
    case .hf: try model.save(folder: out, precision: precision.precision)
    case .gguf:
      try FileManager.default.createDirectory(atPath: out, withIntermediateDirectories: true)
      try model.save(
        gguf: out + "/model.gguf", mmproj: out + "/mmproj.gguf", precision: precision.precision)
    }
    printFact(out)
  }
}
