/// A message of a conversation: a role, and text and images in order.
///
/// A prompt is a list of messages, as in the OpenAI API and in transformers. `Image` is a path in a
/// dataset, and a `Digest` once the file has been read.
public struct Message<Image: Hashable & Codable & Sendable>: Hashable, Codable, Sendable {
  public typealias Role = MessageRole

  public enum Part: Hashable, Codable, Sendable {
    case text(String)
    case image(Image)
  }

  public var role: Role
  public var parts: [Part]

  public init(role: Role, parts: [Part]) {
    self.role = role
    self.parts = parts
  }

  public static func system(_ text: String) -> Self { Self(role: .system, parts: [.text(text)]) }

  public static func assistant(_ text: String) -> Self {
    Self(role: .assistant, parts: [.text(text)])
  }

  /// A user message with all its images on one side of the text: `[V, Q]` or `[Q, V]` of eq. 2.
  public static func user(
    _ text: String, images: [Image] = [], placement: ImagePlacement = .beforeQuestion
  ) -> Self {
    let text = [Part.text(text)]
    let images = images.map(Part.image)
    return Self(role: .user, parts: placement == .beforeQuestion ? images + text : text + images)
  }

  public var images: [Image] {
    parts.compactMap { part in if case .image(let image) = part { image } else { nil } }
  }

  public var texts: [String] {
    parts.compactMap { part in if case .text(let text) = part { text } else { nil } }
  }

  /// The text parts, one per line.
  public var text: String { texts.joined(separator: "\n") }

  /// The same message with other references to its images.
  public func mapImages<Other>(_ transform: (Image) throws -> Other) rethrows -> Message<Other> {
    Message<Other>(
      role: role,
      parts: try parts.map { part in
        switch part {
        case .text(let text): .text(text)
        case .image(let image): .image(try transform(image))
        }
      })
  }
}

public enum MessageRole: String, Hashable, Codable, Sendable { case system, user, assistant }

/// Whether the images come before or after the question: the two cases of eq. 2.
public enum ImagePlacement: Hashable, Sendable { case beforeQuestion, afterQuestion }

/// An answer to train on, and the messages that lead to it: `(Q_t, A_t)` of eq. 1.
///
/// A conversation is a list of turns.
public struct Turn<Image: Hashable & Codable & Sendable>: Hashable, Sendable {
  /// The messages since the previous turn; the last one is the user's. Assistant messages among
  /// them are context, and do not count towards the loss.
  public var prompt: [Message<Image>]
  public var answer: String
  /// The answer was truncated: generation stopped before its natural end.
  public var isTruncated: Bool

  public init(prompt: [Message<Image>], answer: String, isTruncated: Bool = false) {
    self.prompt = prompt
    self.answer = answer
    self.isTruncated = isTruncated
  }

  public var images: [Image] { prompt.flatMap(\.images) }

  /// The same turn with other references to its images.
  public func mapImages<Other>(_ transform: (Image) throws -> Other) rethrows -> Turn<Other> {
    Turn<Other>(
      prompt: try prompt.map { try $0.mapImages(transform) }, answer: answer,
      isTruncated: isTruncated)
  }
}

extension Message where Image == Digest {
  /// Recovers the messages from parts in the chat template `messages`, whose special tokens name
  /// the roles. Endpoints and external trainers apply their own chat template to them.
  ///
  /// - Returns: each message, and whether it counts towards the loss.
  public static func list(from parts: [SamplePart]) -> [(message: Self, trained: Bool)] {
    var list: [(message: Self, trained: Bool)] = []
    func append(_ part: Part, trained: Bool) {
      if list.last?.trained != trained {
        list.append((Self(role: trained ? .assistant : .user, parts: []), trained))
      }
      list[list.count - 1].message.parts.append(part)
    }
    for part in parts {
      switch part.part {
      case .special(let name):
        if let role = Role(rawValue: name) { list.append((Self(role: role, parts: []), false)) }
      case .text(let text): append(.text(text), trained: part.trained)
      case .image(let digest): append(.image(digest), trained: false)
      }
    }
    return list.filter { !$0.message.parts.isEmpty }
  }
}

extension ByteWriter {
  /// Writes messages for `ByteReader.messages`.
  public mutating func messages(_ messages: [Message<Digest>]) {
    count(messages.count)
    for message in messages {
      text(message.role.rawValue)
      count(message.parts.count)
      for one in message.parts {
        switch one {
        case .text(let text): part(.text(text))
        case .image(let digest): part(.image(digest))
        }
      }
    }
  }
}

extension ByteReader {
  /// - Throws: `MalformedBytes` if the bytes are not from `ByteWriter.messages`.
  public mutating func messages() throws -> [Message<Digest>] {
    try list { reader in
      guard let role = Message<Digest>.Role(rawValue: try reader.text()) else {
        throw MalformedBytes("a message has an unknown role")
      }
      return Message(
        role: role,
        parts: try reader.list { reader in
          switch try reader.part() {
          case .text(let text): .text(text)
          case .image(let digest): .image(digest)
          case .special: throw MalformedBytes("a message contains a special token")
          }
        })
    }
  }
}
