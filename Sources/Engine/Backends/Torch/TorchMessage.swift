import ComdFormats
import ComdMessages
import Foundation

/// A message as the child takes it. An image is named by its digest, and sent once with a call.
struct TorchMessage: Encodable, Sendable {
  struct Part: Encodable {
    var type: String
    var text: String?
    var image: String?
  }

  var role: MessageRole
  var content: [Part]

  init(_ message: Message<Digest>) {
    role = message.role
    content = message.parts.map { part in
      switch part {
      case .text(let text): Part(type: "text", text: text)
      case .image(let digest): Part(type: "image", image: digest.hex)
      }
    }
  }
}

/// An answer to train on, and the messages before it.
struct TorchExample: Encodable, Sendable {
  var messages: [TorchMessage]
  var answer: String
  var isTruncated: Bool

  /// One example for each trained answer, because a template may render an earlier answer unlike
  /// the last one.
  ///
  /// - Parameter conversation: in the chat template `transformers`.
  static func examples(in conversation: [SamplePart]) -> [TorchExample] {
    conversation.indices.compactMap { index in
      guard conversation[index].trained, case .text(let answer) = conversation[index].part else {
        return nil
      }
      let context = conversation[..<index].map { SamplePart($0.part, trained: false) }
      let endsWithStop = conversation.dropFirst(index + 1).first?.trained == true
      return TorchExample(
        messages: Message.list(from: context).map { TorchMessage($0.message) }, answer: answer,
        isTruncated: !endsWithStop)
    }
  }
}

/// An image file on which Pillow and the native decoders agree.
func plainImageFile(_ bytes: [UInt8], name: String) throws(FormatError) -> Data {
  Data(try ExportedImage(bytes, name: name, within: ExportedImage.Limits()).bytes)
}
