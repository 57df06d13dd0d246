import ComdData
import ComdMessages
import Foundation
import TestSupport
import Testing

@Suite("The placeholders and images of other tools")
struct PlaceholderTests {
  private func read(_ text: String) throws -> InstructionRecord {
    let folder = try TemporaryFolder()
    var file = InstructionFile(try folder.write("records.jsonl", text))
    let first = file.next()
    return try #require(first).get()
  }

  private func prompt(_ fields: String, _ question: String) throws -> String? {
    try read(#"{\#(fields), "question": "\#(question)"}"#).withContext.last?.written
  }

  @Test(
    "are replaced by the image",
    arguments: [
      "<ImageHere>", "<Img><ImageHere></Img>", "<image_placeholder>", "(<image>./</image>)",
      "[IMG]",
      "<|begin_of_image|><|image|><|end_of_image|>", "<|vision_bos|><|IMAGE|><|vision_eos|>",
      "<|media_start|>image<|media_content|><|media_pad|><|media_end|>", "<IMG_CONTEXT>",
      "<fake_token_around_image><image><image><fake_token_around_image>", "<image 1>", "<image_00>",
      "<image1>", "<image-1>",
    ])
  func single(mark: String) throws {
    #expect(try prompt(#""image": "a""#, "Is \(mark) red?") == "user: Is [a] red?")
  }

  @Test(
    "are matched by their numbers",
    arguments: [
      (#""images": ["a", "b"]"#, "Is <|image_2|> like <|image_1|>?", "Is [b] like [a]?"),
      (#""images": ["a", "b"]"#, "Is <image 2> like <image 2>?", "[a]Is [b] like [b]?"),
      (
        #""image": {"<image_01>": "b", "<image_00>": "a"}"#, "Is <image_00> or <image_01> red?",
        "Is [a] or [b] red?"
      ),
      (
        #""image_1": "a", "image_2": "b", "image_3": null"#, "<image 2> or <image 1>?",
        "[b] or [a]?"
      ),
      (#""images": ["a", "b"]"#, "<image><image>Is <image 1> red?", "[a][b]Is <image 1> red?"),
    ])
  func numbered(fields: String, question: String, expected: String) throws {
    #expect(try prompt(fields, question) == "user: " + expected)
  }

  @Test("for objects and boxes are filled in the order of the messages")
  func objects() throws {
    let record = try read(
      """
      {"images": ["a"], "objects": {"ref": ["the dog", "a cat"], "bbox": [[1, 2, 3, 4], [5.5, 6]]},
       "messages": [{"role": "user", "content": "<image>Find <ref-object>."},
        {"role": "assistant", "content": "<bbox>"},
        {"role": "user", "content": "What is at <bbox>?"},
        {"role": "assistant", "content": "<ref-object>"}]}
      """)
    #expect(record.texts == ["Find the dog.", "What is at [5.5, 6]?"])
    #expect(record.questions.map(\.reference) == ["[1, 2, 3, 4]", "a cat"])
  }

  @Test(
    "stay text where they are ordinary words",
    arguments: [
      "Answer as <bbox>x, y</bbox>.", "What does <video> do?", "<audio> is a tag of what?",
      "What is [IMG]a[/IMG]?", "What is logo.png",
    ])
  func words(question: String) throws {
    #expect(try prompt(#""objects": {"bbox": []}"#, question) == "user: " + question)
  }

  @Test("are not doubled if both the record and its message list them")
  func listedTwice() throws {
    let record = try read(
      #"{"image": "a", "messages": [{"role": "user", "content": "<image>Q", "images": ["a"]}]}"#)
    #expect(record.images == ["a"])
  }

  @Test("may be plain base64, with the question in the field `problem`")
  func base64() throws {
    let bytes = jpegStart + Data(count: 60)
    let record = try read(#"{"problem": "<image>Q", "image": "\#(bytes.base64EncodedString())"}"#)
    #expect(record.texts == ["Q"])
    #expect(try inlineImage(record.images[0]) == Array(bytes))
    #expect(try inlineImage(String(repeating: "a0", count: 32)) == nil)
  }

  @Test(
    "are refused with the cause",
    arguments: [
      (#"{"question": "Find <ref-object>.", "image": "a"}"#, "objects.ref"),
      (#"{"question": "<bbox> or <bbox>?", "objects": {"bbox": [[1, 2]]}}"#, "each of its 2 uses"),
      (#"{"question": "Is <image 3> red?", "images": ["a", "b"]}"#, "placeholder <image 3>"),
      (#"{"question": "Is <image 1> red?"}"#, "but no image"),
      (#"{"question": "<video>What happens?", "images": ["a", "b"]}"#, "placeholder for video"),
      (#"{"question": "Is <audio> a dog?", "audios": ["a.wav"]}"#, "placeholder for audio"),
      (#"{"frage": "<image>Q", "image": "a.jpg"}"#, "the question in a field named"),
      (#"{"question": {"en": "Q"}, "image": "a.jpg"}"#, "unexpected question"),
      (#"{"question": "<image>\nQ", "frames": ["a.jpg"]}"#, "unexpected frames"),
      (#"{"question": "Q", "b64": "data:image/png;base64,aGk="}"#, "unexpected b64"),
      (#"{"question": "Q", "image": {"left": "a.jpg"}}"#, "a list of them"),
      (#"{"messages": [{"content": "Q"}]}"#, "messages[0].role"),
      (#"{"messages": ["Q"]}"#, "a message with a role"),
      (#"{"messages": [{"role": "user", "content": [{"type": "video"}]}]}"#, #"type "video""#),
    ])
  func refused(text: String, cause: String) {
    let problem = #expect(throws: DataProblem.self) { try read(text) }
    #expect(problem?.description.contains(cause) == true, "\(String(describing: problem))")
  }
}
