public import ComdChat
public import ComdMessages

/// A task's prompt and the format of its answer, as one model is asked them.
///
/// Runs, previews, `comd predict` and `comd serve` all make their requests here, so a model gives
/// the same answer to each of them, and a stored answer is found again.
public struct TaskPrompt: Hashable, Sendable {
  public var text: String
  public var form: ReplyForm
  public var maxTokens: Int
  /// Nil for a classifier, which reads no text.
  public var template: ChatTemplate?
  public var precision: Precision

  public init(
    text: String, form: ReplyForm, maxTokens: Int, template: ChatTemplate?, precision: Precision
  ) {
    self.text = text
    self.form = form
    self.maxTokens = maxTokens
    self.template = template
    self.precision = precision
  }

  /// The request about one image: greedy, and without a system prompt.
  public func request(about image: Digest, to model: Digest) -> GenerationRequest {
    guard let template else {
      return GenerationRequest(ServedModel(model, precision), image: image, form: form)
    }
    // The native engine does not sample choices: it computes their distribution.
    let isScored = form.allowedCount > 0 && template != .messages
    return GenerationRequest(
      model: model, prompt: template.prompt([.user(text, images: [image])]),
      sampling: Sampling(
        temperature: isScored ? 1 : 0, maxTokens: maxTokens, seed: 0, stops: template.stops),
      precision: precision, form: form)
  }
}
