public import ComdMessages

extension Turn {
  /// A turn whose prompt is one user message.
  public init(
    question: String, answer: String, images: [Image] = [],
    placement: ImagePlacement = .beforeQuestion, isTruncated: Bool = false
  ) {
    self.init(
      prompt: [.user(question, images: images, placement: placement)], answer: answer,
      isTruncated: isTruncated)
  }

  /// The text of the last message of the prompt.
  public var question: String { prompt.last?.text ?? "" }
}

extension [Message<String>] {
  /// The messages on one line, like `system: Be brief. | user: [a.jpg]What?`.
  public var written: String {
    map { message in
      let parts = message.parts.map { part in
        switch part {
        case .text(let text): text
        case .image(let name): "[\(name)]"
        }
      }
      return "\(message.role.rawValue): \(parts.joined())"
    }.joined(separator: " | ")
  }
}
