import Datasets
import Domain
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
    ])
  func forms(text: String) throws {
    let found = try conversation(text)
    #expect(found.images == ["a.jpg"])
    #expect(found.placement == .beforeQuestion)
    #expect(found.turns == [Turn(question: "What?", answer: "A dog.")])
    let questions = try InstructionFile(folder.path("a.json")).map { try $0.get() }
    #expect(questions.map(\.questions) == [["What?"]] && questions.map(\.images) == [["a.jpg"]])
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

  @Test("has an empty question if a later turn is only an image placeholder")
  func markAlone() throws {
    let text = #"""
      {"image": "a.jpg", "conversations": [{"from": "human", "value": "What?"},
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
    #expect(found.placement == .afterQuestion)
    #expect(found.images == ["data:image/png;base64,aGk="])
  }

  @Test("may have several images, kept in order and deduplicated")
  func several() throws {
    func shown(_ images: String, _ question: String) throws -> ConversationRecord {
      try conversation(
        #"{"images": [\#(images)], "messages": [{"role": "user", "content": "\#(question)"}, "#
          + #"{"role": "assistant", "content": "B"}]}"#)
    }
    let three = try shown(#""a.jpg", "b.jpg", "c.jpg""#, "A?")
    #expect(three.images == ["a.jpg", "b.jpg", "c.jpg"] && three.turns[0].question == "A?")
    let two = #""a.jpg", "b.jpg""#
    let before = try shown(two, #"<image>\n<image>\nWhat changed?"#)
    #expect(before.placement == .beforeQuestion && before.turns[0].question == "What changed?")
    let after = try shown(two, "What changed?<image><image>")
    #expect(after.placement == .afterQuestion && after.turns[0].question == "What changed?")
    let within = try shown(two, "Is <image> or <image> red?")
    #expect(within.turns[0].question == "Is picture 1 or picture 2 red?")
    // Fewer placeholders than images: those inside a question are literal text.
    #expect(try shown(two, "<image>Is <image> it? No <image>.").turns[0].question.contains("<im"))
    #expect(try shown(#""a.jpg", "a.jpg""#, "A?").images == ["a.jpg"])
    #expect(try shown("", "A?").images == [])
  }

  @Test("refers to an image in a later turn by its number")
  func laterImages() throws {
    let found = try conversation(
      #"""
      {"image": ["a.jpg", "b.jpg"], "conversations": [
        {"from": "human", "value": "<image>\nWhat?"}, {"from": "gpt", "value": "A dog."},
        {"from": "human", "value": "And in <image>?"}, {"from": "gpt", "value": "A cat."}]}
      """#)
    #expect(found.images == ["a.jpg", "b.jpg"] && found.placement == .beforeQuestion)
    #expect(found.turns.map(\.question) == ["What?", "And in picture 2?"])
    let blank = #"""
      {"images": ["a.jpg", "b.jpg"], "conversations": [
        {"from": "human", "value": "<image>\nWhat?"}, {"from": "gpt", "value": "A dog."},
        {"from": "human", "value": "<image>"}, {"from": "gpt", "value": "A cat."}]}
      """#
    #expect(try kind(blank) == .emptyQuestion(turn: 2))
  }

  @Test("with a video is rejected, not trained on as text")
  func film() throws {
    let text = #"{"videos": ["a.mp4"], "question": "<video>What?", "answer": "A dog."}"#
    #expect(try kind(text) == .unexpected("videos", "an image instead"))
  }

  @Test(
    "keeps a literal <image>: only one at either end of the first question is a placeholder",
    arguments: [
      (true, #"<image>\nWhat is <image>?"#, "What is <image>?"),
      (true, #"<image><image> What?"#, "<image> What?"),
      (true, #"What does <image> mean in HTML?"#, "What does <image> mean in HTML?"),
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
      #expect(try conversation(text).turns == [Turn(question: expected, answer: "<image>")])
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
    let found = try InstructionFile(folder.write("a.jsonl", lines)).map { try $0.get().questions }
    #expect(found == [["Sum up.\nIt rains."], ["A?"]])
  }
}
