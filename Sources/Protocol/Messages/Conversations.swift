/// A task type. LLaVA defines conversation, detail and complex; others are allowed.
public struct InstructionType: Hashable, Comparable, Codable, Sendable, CustomStringConvertible {
  public var name: String
  public init(_ name: String) { self.name = name }
  public static let conversation = InstructionType("conversation")
  public static let detail = InstructionType("detail")
  public static let complexReasoning = InstructionType("complex")
  public static func < (a: InstructionType, b: InstructionType) -> Bool { a.name < b.name }
  public var description: String { name }
}

/// Where an instruction came from.
public enum Lineage: Hashable, Codable, Sendable {
  /// From the imported pool: the record's id in its file and the turn, counted from 0.
  case imported(record: String, turn: Int)
  /// Written by the augmentor from another instruction, in an iteration (from 1).
  case augmented(from: InstructionID, iteration: Int)
}

/// An item of the pools: a prompt about an image (eq. 4).
public struct Instruction: Hashable, Codable, Sendable {
  public var id: InstructionID
  /// All images of the prompt, in order; empty for a text-only instruction.
  public var images: [Digest]
  /// The text of the last user message, or the system prompt if that message has only images.
  public var text: String
  public var type: InstructionType
  public var lineage: Lineage
  /// The prompt, unless it is a single user message with `images` before `text`. Most are, and a
  /// pool may have millions.
  public var explicitMessages: [Message<Digest>]?
  /// The answer in the user's dataset, if it has one.
  public var reference: String?

  /// An instruction that is a single user message, with the images before the text.
  public init(
    id: InstructionID, images: [Digest], text: String, type: InstructionType, lineage: Lineage
  ) {
    self.id = id
    self.images = images
    self.text = text
    self.type = type
    self.lineage = lineage
  }

  /// - Parameter messages: an optional system message, earlier turns, and the user message to
  ///   answer.
  public init(
    id: InstructionID, messages: [Message<Digest>], type: InstructionType, lineage: Lineage
  ) {
    self.init(
      id: id, images: messages.flatMap(\.images), text: messages.question, type: type,
      lineage: lineage)
    if messages != self.messages { explicitMessages = messages }
  }

  /// The name of the record or image that it was read from; nil if the augmentor wrote it.
  public var record: String? { if case .imported(let name, _) = lineage { name } else { nil } }

  /// The prompt that teacher and student answer.
  public var messages: [Message<Digest>] { explicitMessages ?? [.user(text, images: images)] }

  /// The prompt as one text, for a judge or a person who sees `images` beside it. Several images
  /// are referred to as `[image 1]`, `[image 2]`, …
  public var transcript: String {
    guard let messages = explicitMessages else { return text }
    var number = 0
    return messages.map { message in
      let content = message.parts.compactMap { part -> String? in
        if case .text(let text) = part { return trimmed(text) }
        number += 1
        return images.count > 1 || message.parts.count == 1 ? "[image \(number)]" : nil
      }.joined(separator: " ")
      return messages.count > 1 ? "\(message.role.rawValue): \(content)" : content
    }.joined(separator: "\n")
  }
}

extension [Message<Digest>] {
  /// The text of the last message, or the system prompt if that message has only images.
  public var question: String {
    let asked = last?.text ?? ""
    return asked.isEmpty ? first { $0.role == .system }?.text ?? "" : asked
  }
}

/// An image and its caption: training data for projector pretraining.
public struct CaptionPair: Hashable, Sendable {
  public var image: Digest
  public var caption: String
  public init(image: Digest, caption: String) {
    self.image = image
    self.caption = caption
  }
}
