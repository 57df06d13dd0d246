public import ComdMessages

/// A conversation, including its answers.
public struct ConversationRecord: Hashable, Sendable {
  /// From 1, in the order of the file.
  public var number: Int
  public var line: Int
  /// Never empty; no question or answer is blank. Each image is a path relative to the image
  /// folder, or the image itself as a data URL (`inlineImage`).
  public var turns: [Turn<String>]

  public var images: [String] { turns.flatMap(\.images) }
}

/// Reads conversations from a JSON array or JSON Lines, one record at a time, in the formats of
/// `InstructionFile`: `{"image", "conversations": [{"from": "human", "value": "<image>\n…"},
/// {"from": "gpt", …}, …]}`, or with `messages` of `{"role", "content"}`.
///
/// After an optional system message, user and assistant messages must alternate, starting with the
/// user. Images keep their positions.
public struct ConversationFile: Sequence, IteratorProtocol {
  private static let expected =
    #"JSON such as {"image": "1.jpg", "conversations": "#
    + #"[{"from": "human", "value": "What is this?"}, {"from": "gpt", "value": "A dog."}]}"#

  private var records: JSONRecords

  /// - Parameter encoding: used if the file is neither UTF-8 nor UTF-16.
  public init(_ file: String, encoding: TextEncoding = .utf8) {
    records = JSONRecords(BufferedFile(file, encoding: encoding), expected: Self.expected)
  }

  public mutating func next() -> Result<ConversationRecord, DataProblem>? {
    records.next()?.read { record throws(DataProblem.Kind) in
      ConversationRecord(
        number: record.number, line: record.line, turns: try turns(of: MessageList(record.value)))
    }
  }

  private func turns(of list: MessageList) throws(DataProblem.Kind) -> [Turn<String>] {
    var turns: [Turn<String>] = []
    var prompt = list.system
    for (index, entry) in list.entries.enumerated() {
      let message = entry.message
      let role: MessageRole = index % 2 == 0 ? .user : .assistant
      guard message.role == role else {
        throw .unexpected("\"\(entry.writtenRole)\" in \(entry.field)", list.expected(role))
      }
      if role == .user {
        try list.requireQuestion(at: index)
      } else if message.text.isEmpty {
        throw .emptyAnswer(turn: index / 2 + 1)
      }
      if role == .user || entry.isContext {
        prompt.append(message)
      } else {
        turns.append(Turn(prompt: prompt, answer: message.text))
        prompt = []
      }
    }
    if list.entries.isEmpty { throw .unknownFormat(Self.expected) }
    if list.entries.count % 2 == 1 || turns.isEmpty {
      throw .missing("the last answer in \(list.listName)")
    }
    return turns
  }
}
