import ComdJSON
import ComdDomain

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

  /// Empty if the record has no system prompt.
  private(set) var system: [Message<String>] = []
  /// The user and assistant messages, in order.
  private(set) var entries: [Entry] = []
  private(set) var listName = "the record"

  var images: [String] { entries.flatMap(\.message.images) }

  /// Other tools' names for the field `image`.
  private static let imageNames = [
    "image_path", "image_file", "image_url", "img", "img_path", "picture", "photo", "file_name",
    "filename",
  ]

  /// - Throws: a problem if the record is invalid, or has an image placeholder but no image.
  init(_ record: JSONValue) throws(DataProblem.Kind) {
    var listed: [String] = []
    for name in ["images", "image"] + Self.imageNames where name == "image" || listed.isEmpty {
      listed = try imagePaths(in: record[name], name).filter { !listed.contains($0) } + listed
    }
    for name in ["video", "videos"] {
      if let value = record[name], value.list?.isEmpty != true, value.text != "" {
        throw .unexpected(name, "an image instead")
      }
    }
    if let name = ["conversations", "messages"].first(where: { record[$0] != nil }) {
      try addList(record, name, listed: &listed)
    } else if let prompt = record["prompt"]?.list, prompt.first?.text == nil {
      try addList(record, "prompt", listed: &listed)
      if entries.last?.message.role == .assistant {
        throw .unexpected("assistant message at the end of prompt", "a user message there")
      }
      for index in entries.indices { entries[index].isContext = true }
      if let text = record["completion"]?.name {
        entries.append(Entry(message: .assistant(text)))
      } else if record["completion"] != nil {
        try addList(record, "completion", listed: &listed)
      }
    }
    if entries.isEmpty { try addFlat(record) }
    if system.isEmpty, let prompt = record["system"] ?? record["system_prompt"] {
      for part in prompt.list ?? [prompt] {
        guard let words = part.text ?? part["text"]?.text else {
          throw .unexpected("system", "text")
        }
        addSystem(words)
      }
    }
    var messages = entries.map(\.message)
    try place(listed, in: &messages)
    for index in entries.indices { entries[index].message = messages[index] }
    if images.isEmpty { try checkForImages(record) }
  }

  /// Rejects a record with an image in an unknown field, so that it is not treated as text-only.
  private func checkForImages(_ record: JSONValue) throws(DataProblem.Kind) {
    guard case .object(let members) = record else { return }
    if record["image_id"] != nil { throw .missing("image (an image_id is not a path)") }
    for member in members {
      guard let text = member.value.text?.lowercased() else { continue }
      if hasImageExtension(text), !text.contains("\n"), text.utf8.count < 1_000 {
        throw .unexpected(member.name, "the image in a field named `image`")
      }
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
    if !message.images.isEmpty && (index > 0 || !system.isEmpty) { return }
    throw .emptyQuestion(turn: entries[...index].count { $0.message.role == .user })
  }

  private mutating func addSystem(_ text: String) {
    if trimmed(text).isEmpty { return }
    system = [.system((system.map(\.text) + [trimmed(text)]).joined(separator: "\n"))]
  }

  private mutating func addList(
    _ record: JSONValue, _ name: String, listed: inout [String]
  ) throws(DataProblem.Kind) {
    guard let list = record[name]?.list else { throw .unexpected(name, "a list of messages") }
    listName = name
    for (place, message) in list.enumerated() {
      try add(message, "\(name)[\(place)]", listed: &listed)
    }
  }

  private mutating func add(
    _ value: JSONValue, _ field: String, listed: inout [String]
  ) throws(DataProblem.Kind) {
    let isShareGPT = value["role"] == nil
    let roleName = isShareGPT ? "from" : "role"
    let textName = isShareGPT ? "value" : "content"
    guard let written = value[roleName]?.text else { throw .missing("\(field).\(roleName)") }
    guard let role = knownRole(written) else {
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
      for part in parts { message.parts += try Self.parts(of: part, content) }
    } else if role == .user {
      // Otherwise it is an empty answer; callers that need answers check for it.
      throw value[textName] == nil ? .missing(content) : .unexpected(content, "text")
    }
    // Ollama lists a message's images beside its text.
    let own = try imagePaths(in: value["images"], "\(field).images")
    if role == .user, withStandardPlaceholders(message.text).utf8.contains("<image>".utf8) {
      listed += own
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
    guard ["image", "image_url", "input_image"].contains(part["type"]?.text) else {
      guard let text = part.text ?? part["text"]?.text else {
        throw .unexpected("part of \(field)", "text or an image")
      }
      return [.text(text)]
    }
    var names: [String] = []
    for name in ["image", "image_url", "source", "url", "path"] where names.isEmpty {
      names = try imagePaths(in: part[name], field)
    }
    return (names.isEmpty ? [""] : names).map { .image($0) }
  }

  private mutating func addFlat(_ record: JSONValue) throws(DataProblem.Kind) {
    listName = "the record"
    let names = ["question", "text", "instruction", "prompt", "query"]
    guard var question = names.lazy.compactMap({ record[$0]?.text }).first else {
      let plurals = ["questions", "texts", "instructions", "prompts", "queries"]
      guard let name = (names + plurals).first(where: { record[$0]?.list != nil }) else { return }
      throw .unexpected("list in `\(name)`", "one `question`, so write a record for each of them")
    }
    if let input = record["input"]?.text, !input.isEmpty { question += "\n" + input }
    if let hint = (record["hint"] ?? record["context"])?.text, !trimmed(hint).isEmpty {
      question = "Context: \(hint)\n\(question)"
    }
    let choices = try choices(of: record)
    if !choices.isEmpty { question = withChoices(question, choices) }
    // Alpaca's earlier turns.
    for pair in record["history"]?.list ?? [] {
      guard let texts = pair.list?.compactMap(\.text), texts.count == 2 else {
        throw .unexpected("history", "a list of [question, answer] pairs")
      }
      entries.append(Entry(message: .user(texts[0])))
      entries.append(Entry(message: .assistant(trimmedAnswer(texts[1])), isContext: true))
    }
    entries.append(Entry(message: .user(question)))
    if let answer = try reference(of: record, choices: choices) {
      entries.append(Entry(message: .assistant(trimmedAnswer(answer))))
    }
  }
}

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
  let fields = ["answer", "output", "completion", "response", "answers"]
  guard let field = fields.first(where: { record[$0] != nil }), let value = record[field] else {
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
  /// The image path in the first of these fields that is present.
  func image(in fields: [String]) throws(DataProblem.Kind) -> String? {
    var names: [String] = []
    for field in fields where names.isEmpty { names = try imagePaths(in: self[field], field) }
    guard Set(names).count <= 1 else { throw .severalImages(names.count) }
    return names.first
  }
}

/// The images in a field: a path, a list of paths, or an object that contains one.
private func imagePaths(in value: JSONValue?, _ field: String) throws(DataProblem.Kind) -> [String]
{
  switch value {
  case nil, .null: return []
  case .string(let name): return name.isEmpty ? [] : [name]
  case .array(let values):
    return try values.map { value throws(DataProblem.Kind) in try imagePaths(in: value, field) }
      .flatMap(\.self)
  case .object:
    if let data = value?["data"]?.text {
      return ["data:\(value?["media_type"]?.text ?? "image/png");base64,\(data)"]
    }
    guard let name = value?["url"] ?? value?["path"] else { throw .missing("\(field).path") }
    return try imagePaths(in: name, field)
  case .literal, .bool, .integer, .number: throw .unexpected(field, "an image path")
  }
}
