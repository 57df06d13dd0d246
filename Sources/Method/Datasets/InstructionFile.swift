import JSON
public import Domain

/// The instructions of one record of an instruction file. Its answers are not used for training
/// (eq. 4), only to test a judge.
public struct InstructionRecord: Hashable, Sendable {
  /// From 1, in the order of the file.
  public var number: Int
  public var line: Int
  /// The record's id, or its number if it has none.
  public var name: String
  /// Each is a path relative to the image folder, or the image itself as a data URL
  /// (`inlineImage`).
  public var images: [String]
  public var task: TaskType
  /// One per turn, without the image placeholder; never empty, none of them blank.
  public var questions: [String]
  /// One per question; nil if the file has none.
  public var answers: [String?]
}

/// Reads instructions from a JSON array or JSON Lines, in LLaVA's format: `{"id", "image",
/// "conversations": [{"from": "human", "value": "<image>\n…"}, {"from": "gpt",
/// …}]}`, or with `messages` of `{"role",
/// "content"}`, or with one `question` (`text`, `instruction`) in the record.
///
/// A multi-turn record becomes several single-turn instructions, each with all of the record's
/// images. The `<image>` placeholder at the start or end of the first one is removed, because its
/// position is resampled for every training run. The task type is the record's `type`, `task` or
/// `category`, else the prefix of its id, else conversation.
///
/// Only one record is in memory at a time. An invalid one yields a `DataProblem` with file, record
/// and line.
public struct InstructionFile: Sequence, IteratorProtocol {
  private static let expected =
    #"JSON such as {"image": "1.jpg", "conversations": "#
    + #"[{"from": "human", "value": "What is this?"}]}"#

  private let file: String
  private var records: JSONRecords

  /// - Parameter encoding: used if the file is neither UTF-8 nor UTF-16.
  public init(_ file: String, encoding: TextEncoding = .utf8) {
    self.file = file
    records = JSONRecords(BufferedFile(file, encoding: encoding), expected: Self.expected)
  }

  public mutating func next() -> Result<InstructionRecord, DataProblem>? {
    guard let next = records.next() else { return nil }
    return next.flatMap { numbered in
      do throws(DataProblem.Kind) {
        return .success(try instructions(numbered))
      } catch {
        return .failure(
          DataProblem(file: file, record: numbered.number, line: numbered.line, error))
      }
    }
  }

  private func instructions(
    _ numbered: JSONRecords.Numbered
  ) throws(DataProblem.Kind) -> InstructionRecord {
    let record = numbered.value
    let messageList = try MessageList(record)
    var questions: [String] = []
    var answers: [String?] = []
    for message in messageList.messages {
      guard message.role == .person else {
        if let last = answers.indices.last, answers[last] == nil { answers[last] = message.text }
        continue
      }
      let question = trimmed(message.text)
      guard !question.isEmpty, question != "<image>" else {
        throw .emptyQuestion(turn: questions.count + 1)
      }
      questions.append(question)
      answers.append(nil)
    }
    guard !questions.isEmpty else {
      throw messageList.messages.isEmpty
        ? .unknownFormat(Self.expected) : .missing("a question in \(messageList.listName)")
    }
    let name = (record["id"] ?? record["question_id"])?.name
    return InstructionRecord(
      number: numbered.number, line: numbered.line, name: name ?? String(numbered.number),
      images: messageList.images, task: taskType(of: record, name: name), questions: questions,
      answers: answers)
  }
}

private func taskType(of record: JSONValue, name: String?) -> TaskType {
  let named = ["type", "task", "category"].lazy.compactMap { record[$0]?.text }.first
  if let named, !named.isEmpty { return knownTask(startingWith: named) ?? TaskType(named) }
  return name.flatMap(knownTask(startingWith:)) ?? .conversation
}

/// LLaVA's three task types by the names in its files: `conv`, `detail_23k`, `complex_…`.
private func knownTask(startingWith name: String) -> TaskType? {
  let name = name.lowercased()
  if name == "conv" || name.hasPrefix("conversation") { return .conversation }
  if name.hasPrefix("detail") { return .detail }
  if name.hasPrefix("complex") { return .complexReasoning }
  return nil
}
