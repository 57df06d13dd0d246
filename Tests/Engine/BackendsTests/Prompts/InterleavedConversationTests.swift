import ComdBackends
import ComdChat
import ComdFormats
import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdTransformer

@Suite("Interleaved multi-turn conversations")
struct InterleavedConversationTests {
  static let families = ["llava-chat", "smolvlm", "gemma3-vision", "internvl", "qwen3-vl", "qwen3"]

  /// See `make_conversations.py`.
  private struct Example: Decodable {
    struct Entry: Decodable {
      struct Part: Decodable {
        var text: String?
        /// An image's height and width.
        var size: [UInt64]?
      }
      var role: Message<Digest>.Role
      var content: [Part]
    }
    var messages: [Entry]
    var ids: [Int32]
    var mask: [Int]

    /// The digest of an image holds its size.
    var list: [Message<Digest>] {
      messages.map { entry in
        Message(
          role: entry.role,
          parts: entry.content.map { part in
            part.size.map { .image(Digest(words: ($0[0], $0[1], 0, 0))) } ?? .text(part.text ?? "")
          })
      }
    }
  }

  private func load(_ name: String) throws -> (Model, OwnTemplate, [Example]) {
    struct Golden: Decodable { var conversations: [String: [Example]] }
    let data = try Data(contentsOf: URL(filePath: fixture("Transformer/conversations.json")))
    let examples = try #require(
      try JSONDecoder().decode(Golden.self, from: data).conversations[name])
    try #require(examples.count >= 8)
    let model = try Model.load(fixture("Transformer/" + name))
    return (model, OwnTemplate(try #require(model.tokenizer), model.config), examples)
  }

  /// A prompt if the last message is the user's, and a training sample otherwise.
  private func sample(_ messages: [Message<Digest>], in template: ChatTemplate) -> TrainingSample {
    if messages.last?.role == .user {
      return TrainingSample(
        template.prompt(messages).parts.map { SamplePart($0, trained: false) })
    }
    let answers = messages.indices.filter { messages[$0].role == .assistant }
    return template.trainingSample(
      zip([-1] + answers, answers).map { before, answer in
        Turn(prompt: Array(messages[(before + 1)..<answer]), answer: messages[answer].text)
      })
  }

  /// Token ids with the images expanded, and the loss mask.
  private func encode(_ sample: TrainingSample, _ model: Model) throws -> ([Int32], [Int]) {
    let encoded = try PromptEncoder(model).read(sample)
    let images = encoded.images
    var (ids, mask): ([Int32], [Int]) = ([], [])
    for segment in encoded.prefix {
      switch segment.segment {
      case .token(let token): ids.append(token)
      case .image(let index):
        let (height, width) = (Int(images[index].words.0), Int(images[index].words.1))
        let pixels = try #require(model.imageProcessor).pixelValues(
          of: Image(
            width: width, height: height, pixels: Array(repeating: 0, count: 3 * width * height)))
        for run in try model.arrange(pixels).layout.runs {
          if case .token(let token) = run {
            ids.append(token)
          } else {
            ids += Array(repeating: model.imageToken ?? -1, count: run.rows)
          }
        }
      }
      mask += Array(repeating: segment.trained ? 1 : 0, count: ids.count - mask.count)
    }
    return (ids, mask)
  }

  @Test("have the token ids and loss masks of apply_chat_template", arguments: families)
  func parity(name: String) throws {
    let (model, own, examples) = try load(name)
    let template = try #require(try own.chatTemplate(of: name))
    for (number, example) in examples.enumerated() {
      let (ids, mask) = try encode(sample(example.list, in: template), model)
      #expect(ids == example.ids, "conversation \(number)")
      #expect(mask == example.mask, "conversation \(number)")
    }
  }

  @Test(
    "have the same token ids with earlier turns as context, and no loss on those",
    arguments: families)
  func context(name: String) throws {
    let (model, own, examples) = try load(name)
    let template = try #require(try own.chatTemplate(of: name))
    let answered = examples.filter { $0.messages.last?.role == .assistant }
    try #require(answered.contains { $0.messages.count { $0.role == .assistant } > 1 })
    for example in answered {
      let turn = Turn(prompt: example.list.dropLast(), answer: example.list.last?.text ?? "")
      let (ids, mask) = try encode(template.trainingSample([turn]), model)
      let last = try #require(example.mask.lastIndex(of: 1))
      let start = example.mask[..<last].lastIndex(of: 0) ?? 0
      #expect(ids == example.ids)
      #expect(mask == Array(repeating: 0, count: start) + example.mask[start...])
    }
  }

  @Test(
    "are rendered by an exported built-in template as in fine-tuning",
    arguments: ChatTemplate.all)
  func export(template: ChatTemplate) throws {
    let jinja = try JinjaTemplate(template.jinja(system: "", placeholder: "V"))
    for example in try load("smolvlm").2 {
      let messages = example.messages.map { entry in
        let parts = entry.content.map { part -> JinjaValue in
          .mapping(
            part.text.map { ["type": .string("text"), "text": .string($0)] } ?? [
              "type": .string("image")
            ])
        }
        return JinjaValue.mapping(["role": .string(entry.role.rawValue), "content": .list(parts)])
      }
      let expected = sample(example.list, in: template).parts.map { part in
        switch part.part {
        case .text(let text), .special(let text): text
        case .image: "V"
        }
      }
      let isPrompt = example.messages.last?.role == .user
      #expect(
        try jinja.render(["messages": .list(messages), "add_generation_prompt": .bool(isPrompt)])
          == expected.joined())
    }
  }
}
