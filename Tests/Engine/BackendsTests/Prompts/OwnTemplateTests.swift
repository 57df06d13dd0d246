import ComdBackends
import ComdBlobStore
import ComdChat
import ComdFormats
import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdTransformer

@Suite("A model's own chat template and processor")
struct OwnTemplateTests {
  static let seeing = ["smolvlm", "gemma3-vision", "internvl", "qwen3-vl"]

  /// See `processors.py`.
  private struct Golden: Decodable {
    struct MessageList: Decodable {
      var system: String
      var texts: [String]
      var pictures: [[Int]]
      var last: Bool
      var ids: [Int32]
    }
    struct Pixels: Decodable {
      var size: [Int]
      var count: Int
      var squares: Double
    }
    var dialogues: [MessageList]
    var pixels: [Pixels]
  }

  private func load(_ name: String) throws -> (Model, Golden) {
    let folder = fixture("Transformer/" + name)
    let data = try Data(contentsOf: URL(filePath: folder + "/dialogues.json"))
    return (try Model.load(folder), try JSONDecoder().decode(Golden.self, from: data))
  }

  private func pixels(_ size: [Int], _ model: Model) throws -> PixelValues {
    let values = (0..<3 * size[0] * size[1]).map { (index: Int) in UInt8(index * index / 7 % 251) }
    return try #require(model.imageProcessor).pixelValues(
      of: Image(width: size[1], height: size[0], pixels: values))
  }

  private func own(_ model: Model, template: String? = nil) throws -> OwnTemplate {
    var tokenizer = try #require(model.tokenizer)
    if let template { tokenizer.chatTemplate = template }
    return OwnTemplate(tokenizer, model.config)
  }

  private func segments(_ example: Golden.MessageList, in template: ChatTemplate, _ model: Model)
    throws -> [TrainingSegment]
  {
    let (texts, encoder) = (example.texts, try PromptEncoder(model))
    let images = example.pictures.map { Digest(hashing: "\($0)".utf8) }
    let placement: ImagePlacement = example.last ? .afterQuestion : .beforeQuestion
    func question(_ index: Int) -> Message<Digest> {
      .user(texts[index], images: index == 0 ? images : [], placement: placement)
    }
    if texts.count % 2 == 0 {
      let turns = (0..<texts.count / 2).map {
        Turn(prompt: [question(2 * $0)], answer: texts[2 * $0 + 1])
      }
      return try encoder.read(template.trainingSample(turns, system: example.system)).prefix
    }
    let messages = texts.indices.map { $0 % 2 == 0 ? question($0) : .assistant(texts[$0]) }
    let prompt = template.prompt(messages, system: example.system)
    return try encoder.read(prompt).segments.map { TrainingSegment($0, trained: false) }
  }

  private func ids(_ segments: [TrainingSegment], _ example: Golden.MessageList, _ model: Model)
    throws
    -> [Int32]
  {
    try segments.flatMap { segment -> [Int32] in
      switch segment.segment {
      case .token(let token): return [token]
      case .image(let index):
        return try model.arrange(pixels(example.pictures[index], model)).layout.runs.flatMap {
          run -> [Int32] in
          if case .token(let token) = run { return [token] }
          return Array(repeating: model.imageToken ?? -1, count: run.rows)
        }
      }
    }
  }

  @Test(
    "give the ids of apply_chat_template, with the loss on the answer and its end",
    arguments: ["qwen3"] + seeing)
  func conversations(name: String) throws {
    let (model, golden) = try load(name)
    let template = try #require(try own(model).chatTemplate(of: name))
    for example in golden.dialogues {
      let segments = try segments(example, in: template, model)
      // A sample ends with its stop token, not with the newline after it.
      let isSample = example.texts.count % 2 == 0
      #expect(try ids(segments, example, model) == example.ids.dropLast(isSample ? 1 : 0))
      guard isSample else { continue }
      let trainedOn = model.tokenizer?.decode(
        try ids(segments.filter(\.trained), example, model), keepingSpecialTokens: true)
      #expect(trainedOn == (name == "smolvlm" ? " " : "") + "A dog." + template.stop)
    }
  }

  @Test("match the pixel values of transformers for images of odd sizes", arguments: seeing)
  func sizes(name: String) throws {
    let (model, golden) = try load(name)
    for expected in golden.pixels {
      let values = try pixels(expected.size, model).values
      #expect(values.count == expected.count, "\(expected.size)")
      let squares = values.reduce(0.0) { $0 + Double($1) * Double($1) }
      #expect(abs(squares / expected.squares - 1) < 1e-6, "\(expected.size)")
    }
  }

  @Test(
    "use fewer tokens per image when limited",
    arguments: ["smolvlm", "internvl", "qwen3-vl"])
  func limited(name: String) throws {
    var (model, _) = try load(name)
    let whole = try model.arrange(pixels([90, 90], model)).layout
    #expect(whole.features > 4 && whole.rows <= model.imageTokensMax)
    model.imageProcessor = model.imageProcessor?.limited(toSide: 17)
    #expect(try model.arrange(pixels([90, 90], model)).layout.features == 4)
  }

  @Test(
    "after fine-tuning use the training format, with its system prompt",
    arguments: (["qwen3"] + seeing).map { ($0, "own") } + [("internvl", "chatml")])
  func afterFineTuning(name: String, templateName: String) throws {
    let (model, golden) = try load(name)
    let template = try #require(
      try ChatTemplate.named(templateName) ?? own(model).chatTemplate(of: name))
    let system = "It's {{ a }} \\ test.\n%} Go."
    let source = try own(model).afterFineTuning(in: template, system: system)
    let after = try #require(try own(model, template: source).chatTemplate(of: name))
    for example in golden.dialogues {
      var fineTuned = example
      if fineTuned.system.isEmpty { fineTuned.system = system }
      #expect(try segments(example, in: after, model) == segments(fineTuned, in: template, model))
    }
  }

  @Test(
    "after fine-tuning with a built-in template begin with the BOS token, as in training")
  func begin() throws {
    let (model, golden) = try load("qwen3")
    let template = ChatTemplate.chatML.beginning(with: ["<think>"])
    let source = try own(model).afterFineTuning(in: template, system: "")
    let after = try #require(try own(model, template: source).chatTemplate(of: ""))
    let fineTuned = try segments(golden.dialogues[0], in: template, model)
    #expect(try segments(golden.dialogues[0], in: after, model) == fineTuned)
    #expect(fineTuned.first?.segment == model.tokenizer?.specialToken("<think>").map(Segment.token))
  }

  @Test(
    "wrap llama.cpp's media marker in the same way as an image", arguments: seeing)
  func marker(name: String) throws {
    let model = try load(name).0
    let (vlm, tokenizer) = (try #require(model.vlm), try #require(model.tokenizer))
    func rendered(_ template: String?, _ parts: [[String: String]]) throws -> String {
      let content = JinjaValue.list(parts.map { .mapping($0.mapValues(JinjaValue.string)) })
      return try JinjaTemplate(#require(template)).render([
        "messages": .list([.mapping(["role": .string("user"), "content": content])])
      ])
    }
    let (marker, around) = ("<__media_7__>", vlm.traits.textAroundImage)
    let placeholder = try #require(vlm.traits.placeholder ?? tokenizer.name(of: vlm.imageToken))
    let (question, forLlama) = (["type": "text", "text": "Who?"], vlm.ggufChatTemplate(tokenizer))
    let own = try rendered(tokenizer.chatTemplate, [["type": "image"], question])
    let marked = try rendered(forLlama, [["type": "text", "text": marker + "Who?"]])
    #expect(marked == own.replacing(placeholder, with: around + marker + around))
    #expect(try rendered(forLlama, [question]) == rendered(tokenizer.chatTemplate, [question]))
  }

  @Test("of a language model puts an image on a line before the question")
  func textOnly() throws {
    let (model, golden) = try load("internvl")
    let source = """
      {% for m in messages %}{{ '<|im_start|>' + m.role + '\n' + m.content }}<|im_end|>
      {% endfor %}{{ '<|im_start|>assistant\n' if add_generation_prompt }}
      """
    let template = try #require(try own(model, template: source).chatTemplate(of: ""))
    for example in golden.dialogues {
      #expect(try segments(example, in: template, model) == segments(example, in: .chatML, model))
    }
    #expect(
      try own(model, template: source).afterFineTuning(in: template, system: "").contains(
        "<IMG_CONTEXT>")
    )
  }

  @Test(
    "that are unusable report why, and how to select a built-in template",
    arguments: [
      ("\n{% if %}", "line 2"), ("Hello", "each message once"),
      ("{% for m in messages %}{{ m.content }}{% endfor %}", "no special token"),
      ("{% for m in messages %}{{ m.content }}<|im_end|>{{ loop.index }}{% endfor %}", "depends"),
    ])
  func unusable(template: String, reason: String) throws {
    let own = try own(load("qwen3").0, template: template)
    let said =
      #expect(throws: FormatError.self) { try own.chatTemplate(of: "m") }?.description ?? ""
    #expect(said.contains(reason) && said.contains("--chat-template"), "\(said)")
  }
}
