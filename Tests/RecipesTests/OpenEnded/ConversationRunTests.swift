import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Foundation
import Testing

@Suite("A run from a spreadsheet of questions without images", .timeLimit(.minutes(20)))
struct ConversationRunTests {
  private static let table = """
    image,question,follow-up,follow-up 2
    *,Caption it.,,
    ,Describe it.,,
    ,Who is it?,And where?,Since when?
    """

  /// Every answer names its image.
  private static func reply(to job: Job, writesConversations: Bool) -> String {
    guard job.role != .student, job.role != .judge else { return job.plausibleResult.text }
    guard writesConversations, job.text.contains("JSON array") else { return job.imageName }
    let objects = zip(1..., job.listItems).map {
      #"{"number": \#($0), "question": "\#($1)", "answer": "\#(job.imageName)"}"#
    }
    return "[\(objects.joined(separator: ","))]"
  }

  @Test(
    "uses its images, and asks follow-ups after the teacher's answers", arguments: [true, false])
  func run(writesConversations: Bool) async throws {
    let inputs = try TinyInputs(
      instructions: 0, unusedImages: 25, method: "answers_per_request: 15, max_teacher_requests: 90"
    )
    let run = try MemoryRun(
      inputs, Workers { Self.reply(to: $0, writesConversations: writesConversations) })
    run.settings.data.instructions = inputs.folder + "/own.csv"
    try Data(Self.table.utf8).write(to: URL(filePath: run.settings.data.instructions))
    // A resumed run must not take the recorded follow-ups for a part of its first pool.
    let pool = try await run.finish(killedAfter: 25).cachePool
    #expect(run.starts > 2 && run.events.computed.count { $0.job.role != .student } <= 90)

    let captioned = pool.filter { $0.text == "Caption it." }.flatMap(\.images)
    #expect(captioned.count == 20 && Set(captioned) == Set(pool.flatMap(\.images)))
    let store = try run.store()
    let answers = try store.listedAnswers().merging(
      store.results(of: .teacherAnswers).map { (InstructionID(Int64($0.key)), $0.value.text) }
    ) { listed, _ in listed }
    let last = pool.filter { $0.text == "Since when?" }
    #expect(last.count >= (writesConversations ? 18 : 8))
    for instruction in last {
      let answer = try #require(answers[instruction.id])
      #expect(
        instruction.messages.map(\.text) == [
          "Who is it?", answer, "And where?", answer, "Since when?",
        ])
    }
    #expect((run.jobs(of: .teacherAnswers).count == 5) == writesConversations)

    let validation = run.jobs(of: .evaluation(.teacher, set: 0, iteration: 0))
    let followUps = validation.filter { $0.text.contains("Since when?") }
    #expect(
      !followUps.isEmpty && followUps.allSatisfy { $0.text.ranges(of: $0.imageName).count == 2 })
    #expect(Set(captioned).isDisjoint(with: validation.compactMap(\.request.image)))
  }

  @Test("asks its questions as they are written in every iteration of the loop")
  func loop() async throws {
    let inputs = try TinyInputs(
      instructions: 0, unusedImages: 60, method: "iterations: 3, max_teacher_requests: 150")
    let run = try MemoryRun(inputs, Workers { Self.reply(to: $0, writesConversations: false) })
    run.settings.data.instructions = inputs.folder + "/own.csv"
    try Data(Self.table.utf8).write(to: URL(filePath: run.settings.data.instructions))
    let pool = try await run.finish(killedAfter: 40).cachePool
    #expect(run.starts > 2 && run.events.computed.count { $0.job.role != .student } <= 150)
    #expect(Set(pool.map(\.messages)).count == pool.count)

    let written: Set = ["Caption it.", "Describe it.", "Who is it?", "And where?", "Since when?"]
    for iteration in 1...3 {
      #expect(try Set(run.store().instructions(iteration: iteration).map(\.text)) == written)
    }
  }

  @Test(
    "groups a follow-up by its keywords only if it is a question",
    arguments: [
      ("Tell me more about that.", "follow-up"), ("Say that in one word.", "follow-up"),
      ("How many are there?", "counting"),
    ])
  func skill(text: String, skill: String) {
    let instruction = Instruction(
      id: InstructionID(1), messages: [.user("Who is it?"), .assistant("Dogs."), .user(text)],
      type: .conversation, lineage: .imported(record: "1", turn: 1))
    #expect(EvaluationQuestion(instruction).skill == skill)
  }
}
