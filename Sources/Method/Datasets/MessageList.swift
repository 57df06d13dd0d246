import JSON
import Domain

/// A record of questions and answers, in any of the known formats.
///
/// - `conversations` of `{"from", "value"}`: LLaVA and ShareGPT.
/// - `messages` of `{"role", "content"}`, where the content is a string or a list of parts: OpenAI
///   and most trainers.
/// - One question in the record itself, with its answer if there is one.
struct MessageList {
  enum Role { case person, model, system }

  struct Message {
    var role: Role
    var text: String
    /// Index in the list of messages.
    var place: Int
    /// The name of the role as in the file.
    var writtenRole: String
  }

  private(set) var images: [String] = []
  /// Whether the images come before or after the question; nil if unspecified.
  private(set) var placement: ImagePlacement?
  /// The user and assistant messages, in order.
  private(set) var messages: [Message] = []
  private(set) var listName = "conversations"

  /// Other tools' names for the field `image`.
  private static let imageNames = [
    "image_path", "image_file", "image_url", "img", "img_path", "picture", "photo", "file_name",
    "filename",
  ]

  /// - Throws: a problem if the record is invalid, or has an image placeholder but no image.
  init(_ record: JSONValue) throws(DataProblem.Kind) {
    var names: [String] = []
    for name in ["image", "images"] {
      if let value = record[name] { try addImages(value, name, to: &names) }
    }
    for name in Self.imageNames where names.isEmpty {
      if let value = record[name] { try addImages(value, name, to: &names) }
    }
    for name in ["video", "videos"] {
      if let value = record[name], value.list?.isEmpty != true, value.text != "" {
        throw .unexpected(name, "an image instead")
      }
    }
    for name in ["conversations", "messages"] {
      guard let value = record[name] else { continue }
      guard let list = value.list else { throw .unexpected(name, "a list of messages") }
      listName = name
      for (place, message) in list.enumerated() {
        try add(message, place, names: &names)
      }
      break
    }
    if messages.isEmpty { addFlat(record) }
    images = names
    numberMarks()
    try placeImages()
    if images.isEmpty { try checkForImages(record) }
  }

  /// Rejects a record with an image in an unknown field, so that it is not treated as text-only.
  private func checkForImages(_ record: JSONValue) throws(DataProblem.Kind) {
    guard case .object(let members) = record else { return }
    if record["image_id"] != nil { throw .missing("image (an image_id is not a path)") }
    let endings = [".jpg", ".jpeg", ".png", ".webp"]
    for member in members {
      guard let text = member.value.text?.lowercased() else { continue }
      if endings.contains(where: text.hasSuffix), !text.contains("\n"), text.utf8.count < 1_000 {
        throw .unexpected(member.name, "the image in a field named `image`")
      }
    }
  }

  /// The name of this role in the record's format: `human` or `user`, `gpt` or `assistant`.
  func expected(_ role: Role) -> String {
    switch role {
    case .person: listName == "messages" ? "user" : "human"
    case .model, .system: listName == "messages" ? "assistant" : "gpt"
    }
  }

  private mutating func add(
    _ message: JSONValue, _ place: Int, names: inout [String]
  ) throws(DataProblem.Kind) {
    let list = listName
    func field(_ name: String) -> String { "\(list)[\(place)].\(name)" }
    let (roleName, textName) =
      message["role"] == nil ? ("from", "value") : ("role", "content")
    guard let written = message[roleName]?.text else { throw .missing(field(roleName)) }
    guard let role = knownRole(written) else {
      throw .unexpected(
        "\(field(roleName)) \"\(written)\"", "\(expected(.person)) or \(expected(.model))")
    }
    guard role != .system else { return }
    if let value = message["images"] { try addImages(value, field("images"), to: &names) }
    var text = message[textName]?.text
    if role == .model {
      // Missing text is an empty answer; callers that need answers check for it.
      text = text ?? message[textName]?.list?.compactMap { $0["text"]?.text }.joined() ?? ""
    } else if let parts = message[textName]?.list {
      text = try joined(parts, names: &names, field)
    }
    guard let text else {
      throw message[textName] == nil
        ? .missing(field(textName)) : .unexpected(field(textName), "text")
    }
    messages.append(Message(role: role, text: text, place: place, writtenRole: written))
  }

  /// Joins the text parts of a multi-part question, and adds its images to `names`.
  private mutating func joined(
    _ parts: [JSONValue], names: inout [String], _ field: (String) -> String
  ) throws(DataProblem.Kind) -> String {
    var texts: [String] = []
    for part in parts {
      if let text = part.text ?? part["text"]?.text {
        texts.append(text)
      } else if let type = part["type"]?.text, ["image", "image_url", "input_image"].contains(type)
      {
        // An image part without a path refers to one of the record's `images`.
        for name in ["image", "image_url", "source", "url", "path"] {
          if let value = part[name] { try addImages(value, field("content"), to: &names) }
        }
        if messages.isEmpty { placement = texts.isEmpty ? .beforeQuestion : .afterQuestion }
      } else {
        throw .unexpected("part of \(field("content"))", "text or an image")
      }
    }
    return texts.joined(separator: "\n")
  }

  private mutating func addFlat(_ record: JSONValue) {
    listName = "the record"
    let named = ["question", "text", "instruction"].lazy.compactMap { record[$0]?.text }.first
    guard var question = named else { return }
    if let input = record["input"]?.text, !input.isEmpty { question += "\n" + input }
    if let hint = (record["hint"] ?? record["context"])?.text, !trimmed(hint).isEmpty {
      question = "Context: \(hint)\n\(question)"
    }
    let choices = (record["choices"] ?? record["options"])?.list?.compactMap(\.name) ?? []
    if !choices.isEmpty, choices.count <= letters.count {
      question = withChoices(question, choices)
    }
    messages = [Message(role: .person, text: question, place: 0, writtenRole: "human")]
    if let answer = record["answer"]?.text ?? record["output"]?.text {
      messages.append(Message(role: .model, text: answer, place: 1, writtenRole: "gpt"))
    }
  }

  /// If a multi-image record has one placeholder per image, replaces those inside a question or in
  /// later questions with numbered references, because all images go with the first question.
  private mutating func numberMarks() {
    let asked = messages.indices.filter { messages[$0].role == .person }
    guard images.count > 1, let first = asked.first,
      asked.reduce(0, { $0 + messages[$1].text.matches(of: /<image>/).count }) == images.count
    else { return }
    var number = 0
    for place in asked {
      var text = messages[place].text
      var atEnd = 0
      while place == first, let found = takeMark(from: text),
        placement == nil || placement == found.placement
      {
        (text, placement) = found
        if found.placement == .beforeQuestion { number += 1 } else { atEnd += 1 }
      }
      // Placeholders alone are not a question.
      if trimmed(text.replacing(/<image>/, with: "")).isEmpty { text = "" }
      text.replace(/<image>/) { _ in
        number += 1
        return "picture \(number)"
      }
      number += atEnd
      messages[place].text = text
    }
  }

  /// Removes the image placeholder from the first question. If the record has no image,
  /// `<image>` is ordinary text, unless it has a line of its own.
  private mutating func placeImages() throws(DataProblem.Kind) {
    guard placement == nil, let first = messages.firstIndex(where: { $0.role == .person }) else {
      return
    }
    // Qwen-VL puts image paths in the text, in `<img>` tags.
    if images.isEmpty {
      let tag = /<img>([^<\n]+)<\/img>/
      images = messages[first].text.matches(of: tag).map { String($0.1) }
      if !images.isEmpty {
        messages[first].text = trimmed(messages[first].text.replacing(tag, with: ""))
      }
    }
    guard let (text, placement) = takeMark(from: messages[first].text, alone: images.isEmpty)
    else { return }
    if images.isEmpty { throw .placeholderWithoutImage }
    messages[first].text = text
    self.placement = placement
  }
}

private func knownRole(_ name: String) -> MessageList.Role? {
  switch name.lowercased() {
  case "human", "user": .person
  case "gpt", "assistant", "chatgpt", "bing", "bard", "model": .model
  case "system", "developer": .system
  default: nil
  }
}

extension JSONValue {
  /// The image path in the first of these fields that is present.
  func image(in fields: [String]) throws(DataProblem.Kind) -> String? {
    var names: [String] = []
    for field in fields where names.isEmpty {
      if let value = self[field] { try addImages(value, field, to: &names) }
    }
    guard names.count <= 1 else { throw .severalImages(names.count) }
    return names.first
  }
}

/// Adds the images in a field: a path, a list of paths, or an object that contains one.
private func addImages(
  _ value: JSONValue, _ field: String, to names: inout [String]
) throws(DataProblem.Kind) {
  switch value {
  case .null: return
  case .string(let name): if !name.isEmpty, !names.contains(name) { names.append(name) }
  case .array(let values): for value in values { try addImages(value, field, to: &names) }
  case .object:
    if let data = value["data"]?.text {
      let type = value["media_type"]?.text ?? "image/png"
      return try addImages(.string("data:\(type);base64,\(data)"), field, to: &names)
    }
    guard let name = value["url"] ?? value["path"] else { throw .missing("\(field).path") }
    try addImages(name, field, to: &names)
  case .literal, .bool, .integer, .number: throw .unexpected(field, "an image path")
  }
}
