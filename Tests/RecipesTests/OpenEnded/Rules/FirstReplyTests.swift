import ComdChat
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The first instructions")
struct FirstReplyTests {
  @Test("are cleaned, and rejected if malformed, truncated or similar to one about the same image")
  func filtered() throws {
    let texts: [(image: UInt64, text: String?, isTruncated: Bool)] = [
      (1, "Question: \"What is on the sign?\"", false), (1, "What is on the red sign?", false),
      (2, "What is on the sign?", false), (2, " ", false), (2, "A sign.", false),
      (2, "How many of the", true), (2, nil, false),
    ]
    let replies = texts.map {
      FirstReply(
        image: imageDigest($0.image), turn: 0, type: .detail, text: $0.text,
        isTruncated: $0.isTruncated)
    }
    let method = Method(duplicates: .rougeL)
    #expect(
      try admitFirstInstructions(replies, method: method, prompts: PromptSet()).map(\.description)
        == [
          "What is on the sign?", #"near-duplicate: "What is on the red sign?""#,
          "What is on the sign?", #"empty: " ""#, #"not a question: "A sign.""#,
          #"truncated: "How many of the""#, "no reply",
        ])
  }

  @Test(
    "are rejected if they quote the prompt, but not if they share some of its words",
    arguments: [
      ("things, their number, place, colour or actions?", false),
      ("It must be possible to answer it from the picture?", false),
      ("What can be seen?", true), ("Name the things, their number and their colour.", true),
      ("List the things, their number, place, colour or actions near the red car.", true),
    ])
  func echoes(text: String, isAdmitted: Bool) throws {
    let reply = FirstReply(image: imageDigest(1), turn: 0, type: .conversation, text: text)
    let prompts = try PromptSet(replacing: [
      .bootstrap: "Write a question. {task} It must be possible to answer it from the picture.",
      .tasks: "conversation: what can be seen: things, their number, place, colour or actions",
    ])
    let decisions = admitFirstInstructions([reply], method: Method(), prompts: prompts)
    #expect(
      decisions.map(\.outcome) == [
        isAdmitted ? .success(text) : .failure(.form("repeats the prompt"))
      ])
  }

  @Test("have a seed for each run seed, image and turn")
  func seeded() {
    var seeds: Set<UInt64> = []
    for run: UInt64 in 1...3 {
      let plan = BootstrapPlan(images: (1...4).map(imageDigest), perImage: 5)
      seeds.formUnion(
        plan.items.map { Seeds(run: run).firstInstruction(about: $0.image, turn: $0.turn) })
    }
    #expect(seeds.count == 3 * 4 * 5)
  }

  @Test("are requested with the user's prompt, for each task type in turn")
  func prompt() throws {
    func prompts(_ text: String) throws -> [Prompt?] {
      let set = try PromptSet(replacing: [.system: "", .bootstrap: text, .tasks: "b: two\na: one"])
      return (0..<3).map { set.firstInstruction(about: imageDigest(1), turn: $0, in: .plain) }
    }
    func expected(_ preamble: String, _ question: String) -> Prompt? {
      var message = Message<Digest>.user(question, images: [imageDigest(1)])
      if !preamble.isEmpty { message.parts.insert(.text(preamble), at: 0) }
      return ChatTemplate.plain.prompt([message])
    }
    #expect(
      try prompts("Look. {image} Ask {task}.")
        == ["one", "two", "one"].map { expected("Look.", "Ask \($0).") })
    #expect(try prompts("Ask.")[0] == expected("", "Ask."))
    #expect(throws: PromptError.unknown("question", .bootstrap)) { try prompts("{question}") }
  }
}
