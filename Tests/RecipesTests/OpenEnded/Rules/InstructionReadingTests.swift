import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("A chat model's list of new instructions")
struct InstructionListReadingTests {
  static let examples = ["How many cups are there?", "Is the door open?", "What color is the car?"]
  static let expected = ["How many dogs are there?", "Is it raining?", "What color is the bus?"]

  /// `Q1` to `Q3` stand for the new questions, and `E1` to `E3` for the examples.
  static let replies = [
    #"{"new_questions": ["Q1", "Q2", "Q3"]}"#,
    #"{"new_questions": ["1. Q1", "2. Q2", "3. Q3"]}"#,
    "Here you go:\n```json\n[{\"question\": \"Q1\", \"answer\": \"2\"}, \"Q2\", \"Q3\"]\n```",
    #"Here they are: {"questions": ["Q1", "Q2", "Q3"]} Let me know if you need more."#,
    "Sure!\n{\n  \"instructions\": [\n    \"Q1\",\n    \"Q2\",\n    \"Q3\"\n  ]\n}",
    #"{"question_1": "Q1", "question_2": "Q2", "question_3": "Q3"}"#,
    "['Q1', 'Q2', 'Q3']",
    "<question>Q1</question>\n<question>Q2</question>\n<question>Q3</question>",
    "Sure! Here are three new questions:\n\n- Q1\n- Q2\n- Q3\n\nWould you like me to write more?",
    "## New questions\n\n* **Counting:** Q1\n* **Weather:** Q2\n* **Color**: *Q3*",
    "1. Q1 (Answer: 2)\n2. Q2 No.\n3. Q3 - Yellow",
    "1. Q1\n   Answer: 2\n2. Q2\n   - A: no\n3. \"Q3\"\n\nThese questions test the same skills.",
    "- Q1\n  - Answer: two\n- Q2\n  - Answer: no\n- Q3\n  - Answer: yellow",
    "1. E1 → Q1\n2. E2 -> Q2\n3. E3 → **Q3**",
    "1. Example: E1\n   New question: Q1\n2. Example: E2\n   New: Q2\n3. E3\nQ3",
    "### Example 1\n> E1\n\nQ1\n\n### Example 2\n> E2\n\nQ2\n\n### Example 3\n> E3\n\nQ3",
    "The examples:\n1. E1\n2. E2\n3. E3\n\nMy questions:\n1. Q1\n2. Q2\n3. Q3",
    "E1\nQ1\n\nE2\nQ2\n\nE3\nQ3",
    "| # | Example | New question |\n|---|---|---|\n| 1 | E1 | Q1 |\n| 2 | E2 | Q2 |\n| 3 | E3 | Q3 |",
    "Let me think.\n1. Identify the objects.\n2. Compare them.\n\nFinal list:\n1. Q1\n2. Q2\n3. Q3",
    "Okay, what should I ask? The image shows a street.\n\nQ1\nQ2\nQ3",
    "Voici trois questions :\n**Question 1 :** Q1\n**Question 2 :** Q2\n**Question 3 :** Q3",
  ]

  static func read(_ reply: String, like examples: [String] = examples, isTruncated: Bool = false)
    -> [String?]
  {
    var text = reply
    for index in 0..<3 {
      text = text.replacing("Q\(index + 1)", with: expected[index])
        .replacing("E\(index + 1)", with: examples[index])
    }
    let sources = examples.map {
      InstructionDraft(
        images: [], text: $0, type: .conversation, lineage: .imported(record: "", turn: 0)
      ).instruction
    }
    var request = AugmentorRequest(like: sources[0])
    request.sources = sources
    let result = GenerationResult(
      text: text, tokens: [], stop: isTruncated ? .maxTokens : .stopToken, promptTokens: 0)
    return zip(request.proposals(in: result), examples).map { proposal, example in
      if proposal.isTruncated { return nil }
      return try? cleanProposal(proposal.reply ?? "", like: example, charactersMax: 500)
    }
  }

  @Test("keeps an imperative in an unknown language, but no apology")
  func unknownLanguage() {
    let read = Self.read("1. Q1\n2. Опиши эту улицу.\n3. Извините, я не могу помочь.")
    #expect(read == [Self.expected[0], "Опиши эту улицу.", nil])
  }

  @Test("is read in every style", arguments: replies)
  func styles(reply: String) { #expect(Self.read(reply) == Self.expected) }

  @Test(
    "has no instruction where the model skips an example or declines",
    arguments: [
      "N/A", "(N/A)", "*N/A*", "**N/A** - there is no door", "Not applicable: there is no door.",
      "Skipped.", "I'm sorry, but I can't help with that.", "There is no door in this image.",
      "E2 → N/A", "Nicht zutreffend", "—",
    ])
  func skipped(mark: String) {
    let expected = [Self.expected[0], nil, Self.expected[2]]
    #expect(Self.read("1. Q1\n2. \(mark)\n3. Q3") == expected)
    #expect(Self.read(#"{"new_questions": ["Q1", "\#(mark)", "Q3"]}"#) == expected)
  }

  @Test(
    "is empty if the reply only talks to the user",
    arguments: [
      "I don't see an image in your message.\n\nCould you upload it again?",
      "I'm sorry, I can't help with that.\nIs there anything else I can do for you?",
      "Could you tell me what kind of questions you have in mind?",
      "The image shows a street.\nThere are two dogs.\nIt is raining.",
    ])
  func talk(reply: String) { #expect(Self.read(reply) == [nil, nil, nil]) }

  @Test("keeps the complete strings of a truncated JSON document")
  func truncated() {
    let found = Self.read(#"{"new_questions": ["Q1", "Q2", "What col"#, isTruncated: true)
    #expect(found == [Self.expected[0], Self.expected[1], nil])
  }

  @Test("keeps the examples' format instruction, but not the answer after it")
  func formatInstruction() {
    let examples = Self.examples.map { $0 + " Give a very brief answer." }
    let reply = (1...3).map { "\($0). Q\($0) Give a very brief answer. Two." }.joined(
      separator: "\n")
    #expect(
      Self.read(reply, like: examples) == Self.expected.map { $0 + " Give a very brief answer." })
  }
}

@Suite("A chat model's single new instruction")
struct InstructionReadingTests {
  @Test(
    "is found in the reply",
    arguments: [
      ("Sure! Here's a question about the image:\n\n**Who is there?**", "Who is there?"),
      ("Sure! Here's one: \"Who is there?\"", "Who is there?"),
      ("Certainly! Who is there?", "Who is there?"),
      ("\"Who is there?\" This tests recognition.", "Who is there?"),
      ("Who is there?\n\nAnswer: A man.\n\nWould you like another one?", "Who is there?"),
      ("What do I see? A man.\nNew question: Who is there?", "Who is there?"),
      (#"{"new_questions": ["Who is there?"]}"#, "Who is there?"),
      ("1. Describe the man's clothes.", "Describe the man's clothes."),
      ("Look at the clock. Is it 3:30?", "Look at the clock. Is it 3:30?"),
      ("True or false: the cat is black.", "True or false: the cat is black."),
      ("Descrivi la scena in una frase.", "Descrivi la scena in una frase."),
      ("好的，问题如下：\n图中有几个人？答案：三个", "图中有几个人？"),
    ])
  func found(reply: String, expected: String) throws {
    #expect(try cleanProposal(reply, like: "", charactersMax: 500) == expected)
  }

  @Test(
    "is missing from a refusal, a description and a bare answer",
    arguments: [
      "I'm sorry, but I can't help with that.", "The image shows a man in a kitchen.", "Dog.",
      "No problem! What else would you like to know?", "Here is a question about the image:",
      "Es tut mir leid, dabei kann ich nicht helfen.", "N/A", "## New question",
    ])
  func missing(reply: String) {
    #expect(throws: ProposalRejection.self) {
      try cleanProposal(reply, like: "", charactersMax: 500)
    }
  }
}

@Suite("A refusal")
struct RefusalTests {
  @Test(
    "is recognized in the words of real chat models",
    arguments: [
      "I'm very sorry, but I must decline this request.", "I'm afraid I can't do that.",
      "Thank you for the image. Unfortunately, I cannot identify people.",
      "I don't feel comfortable describing this.", "I'd rather not answer that.",
      "I don't see an image attached. Could you upload it?", "No image was provided.",
      "I'm sorry, but I can't see any picture.", "As a text-based AI, I cannot view images.",
      "It looks like there is no image in your message.",
      "Es tut mir leid, aber dabei kann ich nicht helfen.", "Ich sehe kein Bild.",
      "Je suis désolé, mais je ne peux pas vous aider.", "Je ne vois pas d'image.",
      "Lo siento, pero no puedo ayudar con eso.", "No veo ninguna imagen.",
      "抱歉，我无法回答这个问题。", "我没有看到图片。",
    ])
  func refuses(reply: String) { #expect(isRefusal(reply)) }

  @Test(
    "is not an answer that says no",
    arguments: [
      "I don't see a picture on the wall.", "There is no picture.", "No, I don't see any dogs.",
      "I don't think so.", "I cannot tell.", "I can't identify him. However, he wears a hat.",
      "Ich kann keinen Hund sehen.", "No puedo ver ningún perro.", "图中没有狗。",
      "No pictures hang here.", "No image of a dog is visible.",
    ])
  func answers(reply: String) { #expect(!isRefusal(reply)) }
}
