import ComdBasics
import ComdMessages

/// The messages of a record, in any of the known formats.
///
/// - `conversations` of `{"from", "value"}`: LLaVA and ShareGPT.
/// - `messages` of `{"role", "content"}`, where the content is a string or a list of parts: OpenAI
///   and most trainers.
/// - `prompt` and `completion`, each a string or such a list: TRL.
/// - One question in the record itself, with its answer if there is one.
struct MessageList {
  struct Entry {
    var message: Message<String>
    /// An assistant message that is given as context, and is not an answer to train on.
    var isContext = false
    /// The message's position in the record, such as `messages[2]`.
    var field = "the record"
    /// The name of the role as in the file.
    var writtenRole = ""
  }

  /// The user and assistant messages, in order.
  private(set) var entries: [Entry] = []
  private(set) var listName = "the record"
  private var systemTexts: [String] = []
  /// The images that the record lists beside its messages.
  private var listed: ListedImages
  private var budget = TextBudget()
  private var partCount = 0

  /// Empty if the record has no system prompt.
  var system: [Message<String>] {
    systemTexts.isEmpty ? [] : [.system(systemTexts.joined(separator: "\n"))]
  }

  var images: [String] { entries.flatMap { $0.message.images } }

  private static let questionNames = [
    "question", "text", "instruction", "prompt", "query", "problem",
  ]

  /// - Parameter followUps: further user messages, after those of the record.
  /// - Throws: a problem if the record is invalid or beyond a limit, or has a placeholder that
  ///   cannot be filled.
  init(_ record: JSONValue, followUps: [String] = []) throws(DataProblem.Kind) {
    listed = try ListedImages(record)
    for name in ["video", "videos"] where record.has(name) {
      throw .unexpected(name, "an image instead")
    }
    if let name = ["conversations", "messages"].first(where: { record[$0] != nil }) {
      try addList(record, name)
    } else if let prompt = record["prompt"]?.list, prompt.first?.text == nil {
      try addList(record, "prompt")
      if entries.last?.message.role == .assistant {
        throw .unexpected("assistant message at the end of prompt", "a user message there")
      }
      for index in entries.indices { entries[index].isContext = true }
      if let text = record["completion"]?.name {
        entries.append(Entry(message: .assistant(try budget.spend(text))))
      } else if record["completion"] != nil {
        try addList(record, "completion")
      }
    }
    if entries.isEmpty { try addFlat(record) }
    // The caller says that the question is missing, which is the cause of any other problem.
    if entries.isEmpty { return }
    for text in followUps { entries.append(Entry(message: .user(try budget.spend(text)))) }
    try RecordLimit.messages.check(entries.count)
    if systemTexts.isEmpty, let prompt = record["system"] ?? record["system_prompt"] {
      for part in prompt.list ?? [prompt] {
        guard let words = part.text ?? part["text"]?.text else {
          throw .unexpected("system", "text")
        }
        addSystem(try budget.spend(words))
      }
    }
    try fillPlaceholders(from: record)
  }

  private mutating func fillPlaceholders(from record: JSONValue) throws(DataProblem.Kind) {
    var messages = entries.map(\.message)
    try refuseOtherMedia(in: messages, of: record)
    try fillObjects(of: record, in: &messages, budget: &budget)
    try RecordLimit.images.check(images.count)
    do throws(DataProblem.Kind) {
      try place(listed, in: &messages)
    } catch {
      if error == .placeholderWithoutImage { try checkForImages(record) }
      throw error
    }
    for index in entries.indices { entries[index].message = messages[index] }
    try RecordLimit.images.check(images.count)
    if images.isEmpty { try checkForImages(record) }
  }

  /// Rejects a record with an image in an unknown field, so that it is not treated as text-only.
  private func checkForImages(_ record: JSONValue) throws(DataProblem.Kind) {
    guard case .object(let members) = record else { return }
    if record["image_id"] != nil { throw .missing("image (an image_id is not a path)") }
    for member in members {
      guard let text = (member.value.list?.first ?? member.value).text else { continue }
      let isPath = text.utf8.count < 1_000 && hasImageExtension(text) && !text.contains("\n")
      guard isPath || isInlineImage(text) else { continue }
      // A question or an answer may end with the name of a file.
      if (Self.questionNames + answerNames + ["choices", "options"]).contains(member.name) {
        continue
      }
      throw .unexpected(member.name, "the image in a field named `image`")
    }
  }

  /// The name of this role in the record's format: `human` or `user`, `gpt` or `assistant`.
  func expected(_ role: Message<String>.Role) -> String {
    guard listName == "conversations" else { return role.rawValue }
    return role == .user ? "human" : "gpt"
  }

  /// - Throws: `emptyQuestion` unless the user message at this index asks something. An image
  ///   alone does if a system prompt or an earlier turn says what to do with it.
  func requireQuestion(at index: Int) throws(DataProblem.Kind) {
    let message = entries[index].message
    if !message.texts.isEmpty && message.text != "<image>" { return }
    if !message.images.isEmpty && (index > 0 || !systemTexts.isEmpty) { return }
    throw .emptyQuestion(turn: entries[...index].count { $0.message.role == .user })
  }

  private mutating func addSystem(_ text: String) {
    if !trimmed(text).isEmpty { systemTexts.append(trimmed(text)) }
  }

  private mutating func addList(_ record: JSONValue, _ name: String) throws(DataProblem.Kind) {
    guard let list = record[name]?.list else { throw .unexpected(name, "a list of messages") }
    try RecordLimit.messages.check(list.count)
    listName = name
    for (place, message) in list.enumerated() { try add(message, "\(name)[\(place)]") }
  }

  private mutating func add(_ value: JSONValue, _ field: String) throws(DataProblem.Kind) {
    guard case .object = value else { throw .unexpected(field, "a message with a role and a text") }
    let isShareGPT = value["role"] == nil && (value["from"] != nil || listName == "conversations")
    let roleName = isShareGPT ? "from" : "role"
    let textName = isShareGPT ? "value" : "content"
    guard let written = value[roleName]?.text else { throw .missing("\(field).\(roleName)") }
    guard let role = knownRole(try budget.spend(written)) else {
      throw .unexpected(
        "\(field).\(roleName) \"\(written)\"", "\(expected(.user)) or \(expected(.assistant))")
    }
    for name in ["tool_calls", "function_call"] where value[name] != nil {
      if value[name]?.list?.isEmpty != true { throw .unexpected("\(field).\(name)", "no tool use") }
    }
    let content = "\(field).\(textName)"
    var message = Message<String>(role: role, parts: [])
    if let text = role == .assistant ? value[textName]?.name : value[textName]?.text {
      message.parts = [.text(text)]
    } else if let parts = value[textName]?.list {
      partCount += parts.count
      try RecordLimit.parts.check(partCount)
      for part in parts { message.parts += try Self.parts(of: part, content) }
    } else if role == .user {
      // Otherwise it is an empty answer; callers that need answers check for it.
      throw value[textName] == nil ? .missing(content) : .unexpected(content, "text")
    }
    for text in message.texts { try budget.spend(text) }
    // Ollama lists a message's images beside its text.
    let own = try imagePaths(in: value["images"], "\(field).images")
    if role == .user, withStandardPlaceholders(message.text).occurrences(of: "<image>") > 0 {
      try listed.add(own)
    } else {
      message.parts = own.map { .image($0) } + message.parts
    }
    if role != .user, !message.images.isEmpty {
      throw .unexpected("image in \(field)", "images in user messages only")
    }
    switch role {
    case .system:
      guard entries.isEmpty else {
        throw .unexpected("system message in \(field)", "it before all other messages")
      }
      return addSystem(message.text)
    case .assistant: message = .assistant(trimmedAnswer(message.texts.joined()))
    case .user: break
    }
    // OpenAI's fine-tuning format excludes an answer from the loss with a weight of 0.
    let isContext = ["0", "0.0"].contains(value["weight"]?.name)
    entries.append(
      Entry(message: message, isContext: isContext, field: field, writtenRole: written))
  }

  /// An image part without a path refers to one of the record's `images`; it gets an empty name.
  private static func parts(
    of part: JSONValue, _ field: String
  ) throws(DataProblem.Kind) -> [Message<String>.Part] {
    let type = part["type"]?.text
    if !["image", "image_url", "input_image"].contains(type) {
      if let text = part.text ?? part["text"]?.text { return [.text(text)] }
      guard type == nil, part["image"] != nil else {
        let kind = type.map { "part of type \"\($0)\" in" } ?? "part of"
        throw .unexpected("\(kind) \(field)", "text or an image")
      }
    }
    var names: [String] = []
    for name in ["image", "image_url", "source", "url", "path"] where names.isEmpty {
      names = try imagePaths(in: part[name], field)
    }
    return (names.isEmpty ? [""] : names).map { .image($0) }
  }

  private mutating func addFlat(_ record: JSONValue) throws(DataProblem.Kind) {
    listName = "the record"
    let names = Self.questionNames
    guard var question = names.lazy.compactMap({ record[$0]?.text }).first else {
      let plurals = ["questions", "texts", "instructions", "prompts", "queries"]
      if let name = (names + plurals).first(where: { record[$0]?.list != nil }) {
        throw .unexpected(
          "list in `\(name)`", "one `question`, so write a record for each of them")
      }
      guard let name = names.first(where: { record[$0] != nil }) else { return }
      throw .unexpected(name, "text")
    }
    try budget.spend(question)
    if let input = record["input"]?.text, !input.isEmpty {
      question += "\n" + (try budget.spend(input))
    }
    if let hint = (record["hint"] ?? record["context"])?.text {
      try budget.spend(hint)
      if !trimmed(hint).isEmpty { question = "Context: \(hint)\n\(question)" }
    }
    let choices = try choices(of: record)
    for choice in choices { try budget.spend(choice) }
    if !choices.isEmpty { question = withChoices(question, choices) }
    for (asked, answer) in try record.history() {
      for text in [asked, answer] { try budget.spend(text) }
      entries.append(Entry(message: .user(asked)))
      entries.append(Entry(message: .assistant(trimmedAnswer(answer)), isContext: true))
    }
    entries.append(Entry(message: .user(question)))
    if let answer = try reference(of: record, choices: choices) {
      entries.append(Entry(message: .assistant(trimmedAnswer(try budget.spend(answer)))))
    }
  }
}

private let answerNames = ["answer", "output", "completion", "response", "answers"]

/// The choices of a flat record: a list of texts or of objects with `text`, or an object whose keys
/// are the letters.
private func choices(of record: JSONValue) throws(DataProblem.Kind) -> [String] {
  let field = record["choices"] == nil ? "options" : "choices"
  guard let value = record[field], value.text != "" else { return [] }
  var list = value.list ?? value["text"]?.list
  if list == nil, case .object(let members) = value,
    members.map({ $0.name.uppercased() }).elementsEqual(letters.prefix(members.count))
  {
    list = members.map(\.value)
  }
  let texts = list?.compactMap { $0.name ?? $0["text"]?.name }
  guard let texts, texts.count == list?.count, texts.count <= letters.count else {
    throw .unexpected(field, "a list of at most \(letters.count) texts")
  }
  return texts
}

/// The answer of a flat record. Of several annotators' answers, it is the most frequent. A number
/// that is not itself a choice is the index of one, from 0, as in ScienceQA.
private func reference(of record: JSONValue, choices: [String]) throws(DataProblem.Kind) -> String?
{
  guard let field = answerNames.first(where: { record[$0] != nil }), let value = record[field]
  else {
    return nil
  }
  if case .literal(let word) = value, let index = Int(word), !choices.isEmpty,
    !choices.contains(word)
  {
    guard choices.indices.contains(index) else {
      throw .unexpected("\(field) \(index)", "the index of a choice, from 0")
    }
    return letters[index]
  }
  let given = value.list ?? [value]
  let texts = given.compactMap { $0.name ?? $0["answer"]?.name }
  guard texts.count == given.count else { throw .unexpected(field, "text, or a list of texts") }
  try RecordLimit.textBytes.check(texts.reduce(0) { $0 + $1.utf8.count })
  let votes = Dictionary(texts.map { ($0, 1) }, uniquingKeysWith: +)
  let most = votes.values.max()
  return texts.first { votes[$0] == most }
}

private func knownRole(_ name: String) -> Message<String>.Role? {
  switch name.lowercased() {
  case "human", "user": .user
  case "gpt", "assistant", "chatgpt", "bing", "bard", "model": .assistant
  case "system", "developer": .system
  default: nil
  }
}

extension JSONValue {
  /// A record's earlier turns, in Alpaca's format.
  func history() throws(DataProblem.Kind) -> [(question: String, answer: String)] {
    let pairs = self["history"]?.list ?? []
    try RecordLimit.messages.check(2 * pairs.count)
    return try pairs.map { pair throws(DataProblem.Kind) in
      guard let texts = pair.list?.compactMap(\.text), texts.count == 2 else {
        throw .unexpected("history", "a list of [question, answer] pairs")
      }
      return (texts[0], texts[1])
    }
  }
}
