import ComdMessages

/// A record in OpenAI's fine-tuning format, with images as paths. `InstructionFile` and
/// `ConversationFile` read it back unchanged.
struct ChatRecord: Encodable {
  struct Entry: Encodable {
    var role: String
    var content: [[String: String]]
    /// 0 for an assistant message that is only context.
    var weight: Int?

    init(_ message: Message<String>, isContext: Bool = false) {
      role = message.role.rawValue
      content = message.parts.map { part in
        switch part {
        case .text(let text): ["type": "text", "text": text]
        case .image(let path): ["type": "image", "path": path]
        }
      }
      weight = isContext ? 0 : nil
    }
  }

  var type: String?
  var messages: [Entry]

  init(_ turns: [Turn<String>], type: String? = nil) {
    self.type = type
    messages = turns.flatMap { turn in
      turn.prompt.map { Entry($0, isContext: $0.role == .assistant) }
        + [Entry(.assistant(turn.answer))]
    }
  }
}
