public import ComdMessages

extension ChatTemplate {
  /// A prompt whose answer already starts with `prefix`, such as `Answer:`.
  ///
  /// - Returns: the prompt unchanged if `prefix` is nil, or if a server applies the chat template.
  public func prefilling(_ prompt: Prompt, with prefix: String?) -> Prompt {
    guard let prefix, self != .messages else { return prompt }
    var parts = prompt.parts
    // Adjacent texts are joined, so that they are tokenized together.
    if case .text(let text)? = parts.last {
      parts[parts.count - 1] = .text(text + answerLead + prefix)
    } else {
      parts.append(.text(answerLead + prefix))
    }
    return Prompt(parts)
  }

  /// A reply to `prefilling(_:with:)` that must be one of these texts.
  public func choice(of texts: [String], after prefix: String?) -> ReplyForm {
    prefix == nil || self == .messages ? choice(of: texts) : .choice(texts, lead: " ")
  }
}
