import Comd
import ComdBlobStore
import ComdChat
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import CommandLineTool
import Foundation

extension ComputeOptions {
  /// In benchmarks and parity checks, auto means f32.
  var precision: Precision { options.precision ?? .f32 }

  /// For work that cannot be done in int8.
  func compute() throws -> Compute {
    _ = try matmulFormat
    return try Compute(threads: threads, isPinned: pinsThreads)
  }

  /// For work that cannot be done in int8.
  var matmulFormat: FloatFormat {
    get throws {
      switch precision {
      case .f32: .f32
      case .bf16: .bf16
      case .int8, .w8a8, .w16a16:
        throw ComdError.invalidInput("--precision \(precision.rawValue) is for generation only")
      }
    }
  }

  /// Loads a model for a benchmark or a parity check.
  func generating(_ model: ModelOptions) throws -> (model: Model, compute: Compute) {
    let compute = try Compute(threads: threads, isPinned: pinsThreads)
    return (try Model.load(model.path, for: .generation(precision, on: compute)), compute)
  }
}

/// Loads an image file as model input, with its digest.
func modelImage(_ file: String, for model: Model) throws -> (
  digest: Digest, image: ModelImage
) {
  guard let processor = model.imageProcessor, model.imageToken != nil else { throw missingVision }
  let bytes = [UInt8](try Data(contentsOf: URL(fileURLWithPath: file)))
  let digest = Digest(hashing: bytes)
  let pixels = try processor.pixelValues(bytes, name: file)
  return (digest, ModelImage(pixels, key: digest.hex))
}

/// The chat template with this name, or the model's own if the name is nil.
func chatTemplate(named name: String?, for model: Model, at path: String) throws -> ChatTemplate {
  try ChatTemplate(named: name, model.tokenizer, model.config, of: path)
}

/// The tokenizer of a model; throws if it has none.
func requireTokenizer(of model: Model, at path: String) throws -> Tokenizer {
  guard let tokenizer = model.tokenizer else {
    throw ComdError.failed("\(path): there is no tokenizer.json; put it next to the weights")
  }
  return tokenizer
}

/// Encodes a prompt segment as tokens, or as the placeholder for the prompt's only image.
func segments(of part: PromptPart, isFirst: Bool, _ tokenizer: Tokenizer) throws
  -> [Segment]
{
  switch part {
  case .text(let text):
    return tokenizer.encode(text, continuesText: !isFirst).map { .token($0) }
  case .special(let name):
    guard let token = tokenizer.specialToken(name) else { throw missingSpecialToken(name) }
    return [.token(token)]
  case .image: return [.image(0)]
  }
}
