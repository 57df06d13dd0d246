public import Domain

/// A conversation, including its answers.
public struct ConversationRecord: Hashable, Sendable {
  /// From 1, in the order of the file.
  public var number: Int
  public var line: Int
  /// Each is a path relative to the image folder, or the image itself as a data URL
  /// (`inlineImage`).
  public var images: [String]
  public var placement: ImagePlacement
  /// Never empty; no question or answer is blank.
  public var turns: [Turn]
}

/// Reads conversations from a JSON array or JSON Lines, one record at a time, in the formats of
/// `InstructionFile`: `{"image", "conversations": [{"from": "human", "value": "<image>\n…"},
/// {"from": "gpt", …}, …]}`, or with `messages` of `{"role", "content"}`.
///
/// User and assistant messages must alternate, starting with the user; `system` messages are
/// ignored. The images keep their position before or after the first question.
public struct ConversationFile: Sequence, IteratorProtocol {
  private static let expected =
    #"JSON such as {"image": "1.jpg", "conversations": "#
    + #"[{"from": "human", "value": "What is this?"}, {"from": "gpt", "value": "A dog."}]}"#

  private let file: String
  private var records: JSONRecords

  /// - Parameter encoding: used if the file is neither UTF-8 nor UTF-16.
  public init(_ file: String, encoding: TextEncoding = .utf8) {
    self.file = file
    records = JSONRecords(BufferedFile(file, encoding: encoding), expected: Self.expected)
  }

  public mutating func next() -> Result<ConversationRecord, DataProblem>? {
    guard let next = records.next() else { return nil }
    return next.flatMap { numbered in
      do throws(DataProblem.Kind) {
        let messageList = try MessageList(numbered.value)
        return .success(
          ConversationRecord(
            number: numbered.number, line: numbered.line, images: messageList.images,
            placement: messageList.placement ?? .beforeQuestion, turns: try turns(of: messageList)))
      } catch {
        return .failure(
          DataProblem(file: file, record: numbered.number, line: numbered.line, error))
      }
    }
  }

  private func turns(of messageList: MessageList) throws(DataProblem.Kind) -> [Turn] {
    var turns: [Turn] = []
    var question: String?
    for message in messageList.messages {
      let text = trimmed(message.text)
      switch (message.role, question) {
      case (.person, nil):
        if text.isEmpty || text == "<image>" { throw .emptyQuestion(turn: turns.count + 1) }
        question = text
      case (.model, let asked?):
        if text.isEmpty { throw .emptyAnswer(turn: turns.count + 1) }
        turns.append(Turn(question: asked, answer: text))
        question = nil
      default:
        throw .unexpected(
          "\"\(message.writtenRole)\" in \(messageList.listName)[\(message.place)]",
          messageList.expected(question == nil ? .person : .model))
      }
    }
    if question != nil { throw .missing("the last answer in \(messageList.listName)") }
    if turns.isEmpty { throw .unknownFormat(Self.expected) }
    return turns
  }
}
