public import ComdChat
public import ComdFormats
import ComdMessages

extension OwnTemplate {
  /// The chat template in a model's tokenizer files.
  public init(_ tokenizer: Tokenizer, _ config: ModelConfig) {
    self.init { tokenizer.splitAtSpecialTokens($0).map { $1 ? .special($0) : .text($0) } }
    source = tokenizer.chatTemplate
    tokenVariables = [
      "bos_token": tokenizer.beginToken, "eos_token": tokenizer.endToken,
      "pad_token": tokenizer.padToken,
    ].compactMapValues { $0.flatMap(tokenizer.name) }
    prefix = tokenizer.prefixTokens.compactMap(tokenizer.name).joined()
    guard case .visionLanguage(let vlm) = config else { return }
    isVisionLanguage = true
    placeholder = vlm.traits.placeholder ?? tokenizer.name(of: vlm.imageToken)
    textAroundImage = vlm.traits.textAroundImage
    mayLackStopToken = vlm.traits.mayLackStopToken
  }

  /// Calls `extracted()`, and turns its error into one that names the model at `path` and the
  /// remedy.
  public func chatTemplate(of path: String) throws(FormatError) -> ChatTemplate? {
    do {
      return try extracted()
    } catch {
      throw FormatError(
        file: path, subject: "the chat template", problem: .unsupported(found: "\"\(error)\""),
        expected: "one that renders alternating user and assistant messages",
        remedy: "choose a built-in one with `chat_template:` in the config or with "
          + "--chat-template: " + ChatTemplate.names.joined(separator: ", "))
    }
  }
}
