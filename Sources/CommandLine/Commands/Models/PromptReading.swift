package import ChatTemplates
package import Domain
package import Formats
import Foundation
import BlobStore
import PromptEncoding
package import Transformer

/// The model's own chat template or, if it has none, a built-in one that fits its vocabulary.
func ownChatTemplate(
  _ tokenizer: Tokenizer, _ config: ModelConfig, of path: String,
  otherwise fallback: ChatTemplate
) throws -> ChatTemplate {
  try OwnTemplate(tokenizer, config).chatTemplate(of: path)
    ?? (tokenizer.specialToken("<|im_end|>") == nil ? fallback : .chatML).bound(to: tokenizer)
}

extension ChatTemplate {
  /// A built-in template, with the tokens that this tokenizer prepends to every text.
  func bound(to tokenizer: Tokenizer?) -> ChatTemplate {
    beginning(with: tokenizer.map { $0.prefixTokens.compactMap($0.name) } ?? [])
  }
}

/// The chat template with this name, or the model's own if the name is nil.
package func chatTemplate(named name: String?, for model: Model, at path: String) throws
  -> ChatTemplate
{
  guard let name, name != ChatTemplate.ownName else {
    return try ownChatTemplate(
      requireTokenizer(of: model, at: path), model.config, of: path, otherwise: .vicunaV1)
  }
  guard let template = ChatTemplate.named(name) else {
    let names = ([ChatTemplate.ownName] + ChatTemplate.names).joined(
      separator: ", ")
    throw CommandError.usage("--chat-template takes one of: \(names); '\(name)' given")
  }
  return template.bound(to: model.tokenizer)
}

/// Loads an image file as model input, with its digest.
package func modelImage(_ file: String, for model: Model) throws -> (
  digest: Digest, image: ModelImage
) {
  guard let processor = model.imageProcessor, model.imageToken != nil else {
    throw CommandError.usage(
      "--image: this model does not support images; a GGUF file needs the mmproj.gguf that "
        + "`comd model convert` wrote with it")
  }
  let bytes = [UInt8](try Data(contentsOf: URL(fileURLWithPath: file)))
  let digest = Digest(hashing: bytes)
  let pixels = try processor.pixelValues(bytes, name: file)
  return (digest, ModelImage(pixels, key: digest.hex))
}

/// The tokenizer of a model; throws if it has none.
package func requireTokenizer(of model: Model, at path: String) throws -> Tokenizer {
  guard let tokenizer = model.tokenizer else {
    throw CommandError.failed("\(path): there is no tokenizer.json; put it next to the weights")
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

func missingSpecialToken(_ name: String) -> CommandError {
  .usage("--chat-template: the model's vocabulary has no \(name); choose another template")
}
