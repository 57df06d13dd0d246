import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("A record of questions and answers")
struct MessageListTests {
  let folder: TemporaryFolder

  init() throws { folder = try TemporaryFolder() }

  private func conversation(_ text: String) throws -> ConversationRecord {
    let found = try Array(ConversationFile(folder.write("a.json", text)))
    try #require(found.count == 1)
    return try found[0].get()
  }

  private func kind(_ text: String) throws -> DataProblem.Kind? {
    let found = try Array(ConversationFile(folder.write("a.json", text)))
    guard found.count == 1, case .failure(let problem) = found[0] else { return nil }
    return problem.kind
  }

  @Test(
    "may mark its image with a model's special tokens, which are not sent as text",
    arguments: [
      "<|vision_start|><|image_pad|><|vision_end|>", "<|vision_start|>a.jpg<|vision_end|>",
      "<|image_pad|><|image_pad|>", "<|image|>", "<|image_1|>", "<start_of_image>",
      "<img><IMG_CONTEXT></img>", "<im_start><image><im_end>",
    ])
  func specialTokens(mark: String) throws {
    func record(_ question: String, image: String = #""image": "a.jpg", "#) -> String {
      #"{\#(image)"question": "\#(question)", "answer": "A dog."}"#
    }
    let expected = try conversation(record("<image>What?"))
    #expect(try conversation(record(mark + "What?")) == expected)
    let withoutImage = record(mark + "What?", image: "")
    if mark.contains("a.jpg") {
      #expect(try conversation(withoutImage) == expected)
    } else {
      #expect(try kind(withoutImage) == .placeholderWithoutImage)
    }
  }

  @Test(
    "is refused as such if it has a list of questions",
    arguments: ["question", "questions", "prompt"])
  func listOfQuestions(field: String) throws {
    let problem = try kind(#"{"image": "a.jpg", "\#(field)": ["What?", "Where?"]}"#)
    #expect(problem?.description.contains("list in `\(field)`") == true)
  }

  @Test(
    "may be in the formats of other tools",
    arguments: [
      // LLaVA, ShareGPT and its variants.
      #"""
      {"image": ["a.jpg"], "conversations": [{"from": "system", "value": 5},
       {"from": "human", "value": "<image>\nWhat?"}, {"from": "gpt", "value": "A dog."}]}
      """#,
      #"""
      {"image": "a.jpg", "conversations": [{"from": "user", "value": "What?"},
       {"from": "chatgpt", "value": "A dog."}]}
      """#,
      // LLaMA-Factory, ms-swift, TRL.
      #"""
      {"messages": [{"role": "system", "content": "Be kind."},
       {"role": "user", "content": "<image>What?"}, {"role": "assistant", "content": "A dog."}],
       "images": ["a.jpg"], "videos": []}
      """#,
      #"""
      {"messages": [{"role": "user", "content": [{"type": "image"},
         {"type": "text", "text": "What?"}]},
        {"role": "assistant", "content": [{"type": "text", "text": "A dog."}]}],
       "images": [{"bytes": null, "path": "a.jpg"}]}
      """#,
      // Content parts: OpenAI, Qwen.
      #"""
      {"messages": [{"role": "user", "content": [
         {"type": "image_url", "image_url": {"url": "a.jpg"}}, {"type": "text", "text": "What?"}]},
        {"role": "assistant", "content": "A dog."}]}
      """#,
      #"""
      {"messages": [{"role": "user", "content": [{"type": "image", "image": "a.jpg"}, "What?"]},
        {"role": "assistant", "content": "A dog."}], "image": null, "id": null, "type": 7}
      """#,
      // Ollama, Qwen-VL.
      #"""
      {"messages": [{"role": "user", "content": "What?", "images": ["a.jpg"]},
        {"role": "assistant", "content": "A dog."}]}
      """#,
      #"""
      {"conversations": [{"from": "user", "value": "<img>a.jpg</img>\nWhat?"},
        {"from": "assistant", "value": "A dog."}]}
      """#,
      #"{"image": "a.jpg", "question": "What?", "answer": "A dog."}"#,
      #"{"img_path": "a.jpg", "question": "What?", "answer": "A dog."}"#,
      // TRL's prompt-completion format.
      #"{"images": ["a.jpg"], "prompt": "What?", "completion": "A dog."}"#,
      #"""
      {"images": ["a.jpg"], "prompt": [{"role": "user", "content": "What?"}],
       "completion": [{"role": "assistant", "content": "A dog."}]}
      """#,
    ])
  func forms(text: String) throws {
    let found = try conversation(text)
    #expect(found.images == ["a.jpg"])
    #expect(found.turns.map(\.prompt.last) == [.user("What?", images: ["a.jpg"])])
    #expect(found.turns.map(\.answer) == ["A dog."])
    let questions = try InstructionFile(folder.path("a.json")).map { try $0.get() }
    #expect(questions.map(\.texts) == [["What?"]] && questions.map(\.images) == [["a.jpg"]])
  }

  @Test("with an image in an unknown field is rejected, not trained on as text")
  func unknownName() throws {
    let rest = #""question": "What?", "answer": "A dog."}"#
    guard case .unexpected("snapshot", _)? = try kind(#"{"snapshot": "a.JPG", "# + rest) else {
      Issue.record("an image was ignored")
      return
    }
    guard case .missing? = try kind(#"{"image_id": 262148, "# + rest) else {
      Issue.record("a number names no file")
      return
    }
    #expect(try conversation(#"{"source": "web", "# + rest).images == [])
  }

  @Test("has an empty question if a later turn only repeats the image placeholder")
  func markAlone() throws {
    let text = #"""
      {"image": "a.jpg", "conversations": [{"from": "human", "value": "<image>\nWhat?"},
       {"from": "gpt", "value": "A dog."}, {"from": "human", "value": " <image> "},
       {"from": "gpt", "value": "Yes."}]}
      """#
    #expect(try kind(text) == .emptyQuestion(turn: 2))
  }

  @Test("has its choices and its hint in the question")
  func choices() throws {
    let found = try conversation(
      #"{"question": "Which?", "choices": ["red", "blue"], "hint": "Look.", "answer": "B"}"#)
    #expect(found.turns[0].question == "Context: Look.\nWhich?\nA. red\nB. blue")
  }

  @Test("places its image after the question if its parts are in that order")
  func after() throws {
    let found = try conversation(
      #"""
      {"messages": [{"role": "user", "content": [{"type": "text", "text": "What?"},
         {"type": "image_url", "image_url": {"url": "data:image/png;base64,aGk="}}]},
        {"role": "assistant", "content": "A dog."}]}
      """#)
    #expect(found.turns[0].prompt[0].parts.first == .text("What?"))
    #expect(found.images == ["data:image/png;base64,aGk="])
  }

  @Test(
    "keeps several images where their placeholders are",
    arguments: [
      ("A?", "[a][b]A?"), (#"<image>\n<image>\nWhat changed?"#, "[a][b]What changed?"),
      ("What changed?<image><image>", "What changed?[a][b]"),
      ("Is <image> or <image> red?", "Is [a] or [b] red?"),
      (#"Old:\n<image>\nNew:\n<image>"#, "Old:[a]New:[b]"),
      // The placeholders do not match the images: those inside the question are text.
      ("<image>Is <image> it? No <image>.", "[a][b]Is <image> it? No <image>."),
    ])
  func several(question: String, expected: String) throws {
    let found = try conversation(
      #"{"images": ["a", "b"], "prompt": "\#(question)", "completion": "B"}"#)
    #expect(found.turns[0].prompt.written == "user: " + expected)
  }

  @Test(
    "keeps an image in a later turn",
    arguments: [
      (#""<image>\nWhat?""#, #""And <image>?""#),
      (#"[{"type": "image"}, "What?"]"#, #"["And ", {"type": "image"}, "?"]"#),
      (
        #"[{"type": "image", "image": "a"}, "What?"]"#,
        #"["And ", {"type": "image_url", "image_url": {"url": "b"}}, "?"]"#
      ),
    ])
  func laterImages(first: String, second: String) throws {
    let found = try conversation(
      #"""
      {"images": ["a", "b"], "messages": [
        {"role": "user", "content": \#(first)}, {"role": "assistant", "content": "A dog."},
        {"role": "user", "content": \#(second)}, {"role": "assistant", "content": "A cat."}]}
      """#)
    #expect(found.turns.map(\.prompt.written) == ["user: [a]What?", "user: And [b]?"])
  }

  @Test(
    "is rejected if a part has no place in a prompt",
    arguments: [
      (#"{"role": "user", "content": [{"type": "image"}, "What?"]}"#, "no image"),
      (#"{"role": "user", "content": "A"}, {"role": "system", "content": "S"}"#, "system message"),
      (#"{"role": "system", "content": "S", "images": ["a"]}"#, "user messages only"),
    ])
  func misplaced(messages: String, reason: String) throws {
    #expect(try kind(#"{"messages": [\#(messages)]}"#)?.description.contains(reason) == true)
  }

  @Test("with a video is rejected, not trained on as text")
  func film() throws {
    let text = #"{"videos": ["a.mp4"], "question": "<video>What?", "answer": "A dog."}"#
    #expect(try kind(text) == .unexpected("videos", "an image instead"))
  }

  @Test(
    "keeps a literal <image> for which it has no image",
    arguments: [
      (true, #"<image>\nWhat is <image>?"#, "What is <image>?"),
      (true, #"<image><image> What?"#, "<image> What?"),
      (false, #"What does <image> mean in HTML?"#, "What does <image> mean in HTML?"),
      (true, #"What?\n<image>"#, "What?"),
      (false, #"<image> is a tag of what?"#, "<image> is a tag of what?"),
      (false, #"What is <image>"#, "What is <image>"),
      (false, #"<image>\nWhat?"#, nil),
      (false, #"What?\n<image>"#, nil),
    ] as [(Bool, String, String?)])
  func mark(hasImage: Bool, question: String, expected: String?) throws {
    let text = #"""
      {"image": \#(hasImage ? "\"a.jpg\"" : "null"), "conversations": [
       {"from": "human", "value": "\#(question)"}, {"from": "gpt", "value": "<image>"}]}
      """#
    if let expected {
      #expect(
        try conversation(text).turns.map { [$0.question, $0.answer] } == [[expected, "<image>"]])
    } else {
      #expect(try kind(text) == .placeholderWithoutImage)
    }
  }

  @Test(
    "joins instruction and input, and allows an answer of any type if it is unused")
  func flat() throws {
    let lines = """
      {"instruction": "Sum up.", "input": "It rains.", "output": null}
      {"messages": [{"role": "user", "content": "A?"}, {"role": "assistant", "content": null}]}
      """
    let found = try InstructionFile(folder.write("a.jsonl", lines)).map { try $0.get().texts }
    #expect(found == [["Sum up.\nIt rains."], ["A?"]])
  }
}
