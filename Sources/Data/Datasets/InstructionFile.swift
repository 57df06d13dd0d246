import ComdBasics
public import ComdMessages

/// The instructions of one record of an instruction file.
public struct InstructionRecord: Hashable, Sendable {
  /// A user message to answer.
  public struct Question: Hashable, Sendable {
    /// The system prompt and all answered turns of the record, which its questions share. Images
    /// are indices into the record's `images`.
    fileprivate var conversation: [Message<Int>] = []
    /// How many messages of `conversation` precede this question.
    fileprivate var contextCount: Int
    fileprivate var message: Message<Int>
    fileprivate var single: [Message<Int>]
    fileprivate var continuation: Message<Int>?
    /// The answer in the file; nil if there is none.
    public var reference: String?

    /// The system prompt, the earlier turns that have an answer, and the message itself.
    ///
    /// - Parameter images: what stands for each of the record's `images`.
    public func withContext<Image>(_ images: [Image]) -> [Message<Image>] {
      (conversation.prefix(contextCount) + [message]).map { $0.showing(images) }
    }

    /// The message, if it continues a conversation whose last answer the teacher has to give: the
    /// record has no answer to the question before it, and none after that.
    ///
    /// - Parameter images: what stands for each of the record's `images`.
    public func asFollowUp<Image>(_ images: [Image]) -> Message<Image>? {
      continuation?.showing(images)
    }

    /// The system prompt and the message, as a single-turn instruction (eq. 4). A message without
    /// images gets those of the earlier turns. Images at its end are moved to its start.
    ///
    /// - Parameter images: what stands for each of the record's `images`.
    public func alone<Image>(_ images: [Image]) -> [Message<Image>] {
      single.map { $0.showing(images) }
    }
  }

  /// From 1, in the order of the file.
  public var number: Int
  public var line: Int
  /// The record's id, or its number if it has none.
  public var name: String
  /// Each is a path relative to the image folder, or the image itself as a data URL
  /// (`inlineImage`).
  public var images: [String]
  public var type: InstructionType
  /// Never empty.
  public var questions: [Question]
  /// Whether an assistant message precedes the first question. Chat templates have no place for it.
  public var hasGreeting = false
  /// Whether the record has `*` in place of an image. Its `images` are then empty.
  public var isForEveryImage = false
}

extension Message<Int> {
  /// Without images, as in a record for every image, only the texts remain.
  fileprivate func showing<Other>(_ images: [Other]) -> Message<Other> {
    images.isEmpty
      ? Message<Other>(role: role, parts: texts.map { .text($0) }) : mapImages { images[$0] }
  }
}

/// Reads instructions from a JSON array or JSON Lines, in LLaVA's format: `{"id", "image",
/// "conversations": [{"from": "human", "value": "<image>\n…"}, {"from": "gpt", …}]}`, or with
/// `messages` of `{"role", "content"}`, TRL's `prompt` and `completion`, or one `question` (`text`,
/// `instruction`) in the record. `QuestionRows` reads CSV and text files.
///
/// Each user message is an instruction, unless its answer is given as context. The task type is the
/// record's `type`, `task` or `category`, else the prefix of its id, else conversation.
///
/// Only one record is in memory at a time. An invalid one yields a `DataProblem` with file, record
/// and line.
public struct InstructionFile: Sequence, IteratorProtocol {
  private static let expected = #"JSON such as {"image": "1.jpg", "question": "What is this?"}"#
  private static let expectedRecord =
    "the question in a field named `question`, `messages` or `conversations`, as in \(expected)"

  private static let expectedFile =
    expected + ", a .csv file with a column named `question`, or a .txt file with one on each line"

  private enum Source {
    case json(JSONRecords)
    case rows(QuestionRows)
  }

  private var source: Source

  /// False for a CSV or a text file.
  public var isJSON: Bool { if case .json = source { true } else { false } }

  /// - Parameter encoding: used if the file is neither UTF-8 nor UTF-16.
  public init(_ file: String, encoding: TextEncoding = .utf8) {
    var bytes = BufferedFile(file, encoding: encoding)
    if !bytes.isJSON(),
      let rows = QuestionRows(bytes, encoding: encoding, expected: Self.expectedFile)
    {
      source = .rows(rows)
    } else {
      source = .json(JSONRecords(bytes, expected: Self.expectedFile))
    }
  }

  public mutating func next() -> Result<InstructionRecord, DataProblem>? {
    let row: Result<Numbered<QuestionRows.Row>, DataProblem>?
    switch source {
    case .json(var records):
      row = records.next()?.map { $0.replacingValue(by: QuestionRows.Row(record: $0.value)) }
      source = .json(records)
    case .rows(var rows):
      row = rows.next()
      source = .rows(rows)
    }
    return row?.read(instructions)
  }

  private func instructions(
    _ numbered: Numbered<QuestionRows.Row>
  ) throws(DataProblem.Kind) -> InstructionRecord {
    let record = numbered.value.record
    let messageList = try MessageList(record, followUps: numbered.value.followUps)
    let questions = try questions(of: messageList)
    guard !questions.isEmpty else {
      throw messageList.entries.isEmpty
        ? .unknownFormat(Self.expectedRecord) : .missing("a question in \(messageList.listName)")
    }
    let name = (record["id"] ?? record["question_id"])?.name
    let type = ["type", "task", "category"].lazy.compactMap { record[$0]?.text }.first
    for text in [name, type] { try RecordLimit.textBytes.check(text?.utf8.count ?? 0) }
    let isForEveryImage = messageList.images == ["*"]
    return InstructionRecord(
      number: numbered.number, line: numbered.line, name: name ?? String(numbered.number),
      images: isForEveryImage ? [] : messageList.images,
      type: instructionType(named: type, name: name),
      questions: questions,
      hasGreeting: messageList.entries.first?.message.role == .assistant,
      isForEveryImage: isForEveryImage)
  }

  private func questions(
    of list: MessageList
  ) throws(DataProblem.Kind) -> [InstructionRecord.Question] {
    var imageCount = 0
    let messages = list.entries.map { entry in
      entry.message.mapImages { _ -> Int in
        imageCount += 1
        return imageCount - 1
      }
    }
    let system = list.system.map { Message<Int>.system($0.text) }
    var questions: [InstructionRecord.Question] = []
    var context = system
    // These lists hold the images so far, those of them that are not in `context`, and those that
    // have no text yet.
    var earlier: [Int] = []
    var unseen: [Int] = []
    var pending: [Int] = []
    let lastAnswer = list.entries.lastIndex {
      $0.message.role == .assistant && !$0.message.text.isEmpty
    }
    var awaitsTeacher = false
    for (index, entry) in list.entries.enumerated() where entry.message.role == .user {
      var message = messages[index]
      var alone = message
      let next = list.entries.dropFirst(index + 1).first
      if message.texts.isEmpty, !message.images.isEmpty, next?.message.role == .user {
        // Images in a message of their own belong to the questions that follow.
        pending += message.images
        continue
      }
      try list.requireQuestion(at: index)
      if next?.message.role == .user, entry.isContext {
        throw .unexpected("second user message after \(entry.field)", "an assistant message")
      }
      let answers = list.entries.dropFirst(index + 1).prefix { $0.message.role == .assistant }
      let answer = answers.first
      let texts = answers.map(\.message.text).filter { !$0.isEmpty }
      let reference = texts.isEmpty ? nil : texts.joined(separator: "\n\n")
      // An answer was given with all images in view.
      let shown = (message.images.isEmpty || reference != nil ? unseen : []) + pending
      if alone == .user(alone.text, images: alone.images, placement: .afterQuestion) {
        alone = .user(alone.text, images: alone.images)
      }
      alone.parts =
        ((message.images.isEmpty ? earlier : []) + pending).map { .image($0) } + alone.parts
      let continuation = Message(role: .user, parts: pending.map { .image($0) } + message.parts)
      earlier += pending + message.images
      message.parts = shown.map { .image($0) } + message.parts
      pending = []
      if answer?.isContext != true {
        questions.append(
          .init(
            contextCount: context.count, message: message, single: system + [alone],
            continuation: awaitsTeacher ? continuation : nil, reference: reference)
        )
        awaitsTeacher = index > lastAnswer ?? -1
      }
      // A question without an answer cannot be context, but later ones may be about its images.
      if let reference { context += [message, .assistant(reference)] }
      unseen = reference == nil ? message.images : []
    }
    for index in questions.indices { questions[index].conversation = context }
    return questions
  }
}

private func instructionType(named: String?, name: String?) -> InstructionType {
  if let named, !named.isEmpty { return knownTask(startingWith: named) ?? InstructionType(named) }
  return name.flatMap(knownTask(startingWith:)) ?? .conversation
}

/// LLaVA's three task types by the names in its files: `conv`, `detail_23k`, `complex_…`.
private func knownTask(startingWith name: String) -> InstructionType? {
  let name = name.lowercased()
  if name == "conv" || name.hasPrefix("conversation") { return .conversation }
  if name.hasPrefix("detail") { return .detail }
  if name.hasPrefix("complex") { return .complexReasoning }
  return nil
}
