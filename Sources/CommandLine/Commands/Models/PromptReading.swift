import BlobStore
package import ChatTemplates
import Comd
package import Domain
package import Formats
import Foundation
package import Transformer

/// The chat template with this name, or the model's own if the name is nil.
package func chatTemplate(named name: String?, for model: Model, at path: String) throws
  -> ChatTemplate
{
  try ChatTemplate(named: name, model.tokenizer, model.config, of: path)
}

/// Loads an image file as model input, with its digest.
package func modelImage(_ file: String, for model: Model) throws -> (
  digest: Digest, image: ModelImage
) {
  guard let processor = model.imageProcessor, model.imageToken != nil else { throw missingVision }
  let bytes = [UInt8](try Data(contentsOf: URL(fileURLWithPath: file)))
  let digest = Digest(hashing: bytes)
  let pixels = try processor.pixelValues(bytes, name: file)
  return (digest, ModelImage(pixels, key: digest.hex))
}

/// The tokenizer of a model; throws if it has none.
package func requireTokenizer(of model: Model, at path: String) throws -> Tokenizer {
  guard let tokenizer = model.tokenizer else {
    throw ComdError.failed("\(path): there is no tokenizer.json; put it next to the weights")
  }
  return tokenizer
}

/// Encodes a prompt segment as tokens, or as the placeholder for the prompt's only image.
package func segments(of part: PromptPart, isFirst: Bool, _ tokenizer: Tokenizer) throws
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

func missingSpecialToken(_ name: String) -> ComdError {
  .invalidInput("--chat-template: the model's vocabulary has no \(name); choose another template")
}

let missingVision = ComdError.invalidInput(
  "--image: this model does not support images; a GGUF file needs the mmproj.gguf that "
    + "`comd model convert` wrote with it")
