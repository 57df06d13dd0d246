package import ComdMessages
package import ComdSharedRules
package import Foundation

/// An answer to train on, with its context, as a line of JSON for other trainers. Images are paths.
///
/// No list of messages suits both TRL and LLaMA-Factory: one marks an image with a part of its own,
/// and the other with a placeholder in the text. So each has its own fields, and ignores the
/// other's. `InstructionFile` reads those of TRL.
package struct ChatRecord: Encodable {
  /// A message in the format of `transformers`.
  struct Entry: Encodable {
    enum Content: Encodable {
      case parts([[String: String]])
      case text(String)

      func encode(to encoder: any Encoder) throws {
        switch self {
        case .parts(let parts): try parts.encode(to: encoder)
        case .text(let text): try text.encode(to: encoder)
        }
      }
    }

    var role: String
    var content: Content

    /// - Parameter asText: for the chat templates of text models, which take no list of parts.
    init(_ message: Message<String>, asText: Bool = false) {
      role = message.role.rawValue
      let parts = message.parts.map { part in
        switch part {
        case .text(let text): ["type": "text", "text": text]
        case .image(let path): ["type": "image", "path": path]
        }
      }
      content = asText ? .text(message.text) : .parts(parts)
    }
  }

  /// LLaMA-Factory counts these in all messages, and fails unless each has a file.
  private static let placeholders = ["<image>", "<video>", "<audio>"]

  var type: String
  var replayed: Bool
  /// Absent in a dataset without any image, which TRL would otherwise refuse for a text model.
  var images: [String]?
  /// For TRL, which computes the loss on the completion only.
  var prompt: [Entry]
  var completion: [Entry]
  /// For LLaMA-Factory. Under the usual name `conversations`, TRL and comd would read it too.
  var sharegpt: [[String: String]]

  /// - Parameters:
  ///   - isMultimodal: whether any record of the dataset has an image.
  ///   - path: that of an image's file.
  package init(_ answered: AnsweredInstruction, isMultimodal: Bool, path: (Digest) -> String) {
    let turn = answered.turn.mapImages(path)
    type = answered.instruction.type.name
    replayed = answered.isReplayed
    images = isMultimodal ? turn.images : nil
    prompt = turn.prompt.map { Entry($0, asText: !isMultimodal) }
    completion = [Entry(.assistant(turn.answer), asText: !isMultimodal)]
    sharegpt = (turn.prompt + [.assistant(turn.answer)]).map(Self.shareGPTMessage)
  }

  /// Whether a text contains a word that `sharegpt` writes with a space, as in `< image>`.
  package static func hasPlaceholder(_ answered: AnsweredInstruction) -> Bool {
    let texts = answered.instruction.messages.flatMap(\.texts) + [answered.answer]
    return texts.contains { withoutPlaceholders($0) != $0 }
  }

  /// The `dataset_info.json` that describes a file of records to LLaMA-Factory.
  package static func datasetInfo(name: String, file: String, isMultimodal: Bool) throws -> Data {
    struct Dataset: Encodable {
      var fileName: String
      var formatting = "sharegpt"
      var columns = ["messages": "sharegpt"]
    }
    var dataset = Dataset(fileName: file)
    if isMultimodal { dataset.columns["images"] = "images" }
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.prettyPrinted, .sortedKeys]
    encoder.keyEncodingStrategy = .convertToSnakeCase
    return try encoder.encode([name: dataset]) + [UInt8(ascii: "\n")]
  }

  private static func shareGPTMessage(_ message: Message<String>) -> [String: String] {
    let speaker =
      switch message.role {
      case .system: "system"
      case .user: "human"
      case .assistant: "gpt"
      }
    var value = ""
    var followsText = false
    for part in message.parts {
      if case .text(let text) = part {
        value += (followsText ? "\n" : "") + withoutPlaceholders(text)
        followsText = true
      } else {
        value += "<image>"
        followsText = false
      }
    }
    return ["from": speaker, "value": value]
  }

  /// It compares bytes, as Python does: a `Character` can hide a `>` before a combining mark.
  private static func withoutPlaceholders(_ text: String) -> String {
    guard text.utf8.contains(UInt8(ascii: "<")) else { return text }
    let replaced = placeholders.reduce(Array(text.utf8)) { bytes, word in
      bytes.replacing(word.utf8, with: ("< " + word.dropFirst()).utf8)
    }
    return String(decoding: replaced, as: UTF8.self)
  }
}
