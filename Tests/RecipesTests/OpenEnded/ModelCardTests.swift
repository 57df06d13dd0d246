import ClusterFixtures
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import ComdSharedSteps
import Foundation
import TestSupport
import Testing

@testable import ComdOpenEnded

@Suite("The model card of an open-ended student")
struct ModelCardTests {
  @Test("has the verdict and nothing private, and a rerun keeps the user's edits")
  func run() async throws {
    let run = try MemoryRun(TinyInputs(instructions: 16, data: "validation_size: 4,"))
    let verdict = try #require(try await run.finish().instructionVerdict)
    let path = run.folder + "/student/README.md"
    let card = try String(contentsOfFile: path, encoding: .utf8)
    let expected = ["teacher `teacher`", "base model `student`", "12 answers about 12 images"]
    for part in expected + verdict.result.map(Markdown.text) { #expect(card.contains(part)) }
    let digests = (0..<16).map { String(TinyInputs.image($0).hex.prefix(8)) }
    for secret in digests + [run.folder, run.inputs.folder, ".png"] {
      #expect(!card.contains(secret))
    }
    #expect(!card.contains(/question \d/))

    try (card + "Mine.").write(toFile: path, atomically: true, encoding: .utf8)
    try await run.finish()
    #expect(try String(contentsOfFile: path, encoding: .utf8) == card + "Mine.")
    #expect(!run.said.lines.contains { $0.contains("has been changed") })
  }

  @Test("names the frequent kinds of instructions as plain text, and counts follow-ups")
  func kinds() {
    func answers(_ count: Int, type: String, after context: [Message<Digest>] = [])
      -> [AnsweredInstruction]
    {
      let instruction = Instruction(
        id: InstructionID(1), messages: context + [.user("Secret?")], type: InstructionType(type),
        lineage: .imported(record: "", turn: 0))
      return Array(repeating: AnsweredInstruction(instruction, answer: "a b c"), count: count)
    }
    let earlier: [Message<Digest>] = [.user("Secret?", images: [digest(1)]), .assistant("Secret.")]
    let all = answers(6, type: "<b>|[x](y)\n#") + answers(2, type: "Secret type", after: earlier)
    let card = OpenEndedCard(base: "<i>`", teacher: "t", answers: all).text
    #expect(card.contains(#"| &lt;b&gt;\|\[x\](y) # | 6 | 3 |"# + "\n| other | 2 | 3 |\n"))
    #expect(card.contains("8 answers about 1 image. They include 2 later turns"))
    #expect(!card.contains("Secret") && !card.contains("<i>"))
  }

  @Test(
    "leaves out the folders in the name of an endpoint's model",
    arguments: [
      ("gpt-x", "gpt-x"), ("Qwen/Qwen3-VL", "Qwen/Qwen3-VL"), ("/home/ann/m.gguf", "m.gguf"),
      ("/ann/m/", "m"), ("~ann/m", "m"), (#"C:\Users\ann\m"#, "m"), ("arn:123:profile/m", "m"),
    ])
  func servedModel(name: String, shown: String) {
    #expect(ModelCard.publicName(ofServedModel: name) == shown)
  }
}
