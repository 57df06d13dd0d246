import ClusterFixtures
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Foundation
import Testing

@testable import ComdOpenEnded

@Suite("A run that grows from an earlier one", .timeLimit(.minutes(20)))
struct GrowthTests {
  enum Kind: CaseIterable {
    case lists, singleAnswers, conversations, spreadsheetWithoutConversations, onlyImages
  }

  private static let table = """
    image,question,follow-up
    *,Caption it.,
    ,Describe it.,
    ,Who is it?,And where?
    """

  /// Every third single answer of the teacher is truncated.
  private static func reply(to job: Job, _ kind: Kind) -> GenerationResult {
    var result = job.plausibleResult
    if job.text.contains("JSON array") {
      let objects = zip(1..., job.listItems).map {
        #"{"number": \#($0), "question": "\#($1)", "answer": "\#(job.imageName)"}"#
      }
      result.text = kind == .conversations ? "[\(objects.joined(separator: ","))]" : "No."
    } else if job.label.array == .teacherAnswers, job.label.index % 3 == 0 {
      result.stop = .maxTokens
    } else if job.label.array == .listTrial {
      result.text = ""
    }
    return result
  }

  private func makeRun(
    _ kind: Kind, images: Int, limit: Int, after earlier: MemoryRun? = nil, table: String = table
  ) throws -> MemoryRun {
    let method =
      "answers_per_request: \(kind == .singleAnswers ? 1 : 6), max_teacher_requests: \(limit)"
    let isTable = kind == .conversations || kind == .spreadsheetWithoutConversations
    let examples = isTable ? 0 : 8
    let inputs =
      try kind == .onlyImages
      ? TinyInputs(bootstrapping: images, perImage: 3, method: method)
      : TinyInputs(instructions: examples, unusedImages: images - examples, method: method)
    let run = try MemoryRun(inputs, Workers(reply: { Self.reply(to: $0, kind) }))
    if isTable {
      run.settings.data.instructions = inputs.folder + "/own.csv"
      try Data(table.utf8).write(to: URL(filePath: run.settings.data.instructions))
    }
    run.earlier = earlier?.folder
    return run
  }

  @Test("keeps its answers and its validation set, and pays for neither", arguments: Kind.allCases)
  func grows(_ kind: Kind) async throws {
    let first = try makeRun(kind, images: 30, limit: 120)
    try await first.finish()
    let second = try makeRun(kind, images: 60, limit: 260, after: first)
    let outcome = try await second.finish(killedAfter: 25)

    let (before, after) = try (first.turns(), second.turns())
    #expect(before.count > 30 && before.isStrictSubset(of: after))
    #expect(try second.trained().count == after.count, "an answer is trained on twice")
    let asked = try second.validation()
    #expect(try asked.starts(with: first.validation()))
    let trainedImages = try Set(second.trained().flatMap(\.instruction.images))
    #expect(trainedImages.isDisjoint(with: asked.flatMap(\.images)))
    #expect(!trainedImages.isDisjoint(with: (30..<60).map(TinyInputs.image)))

    let known = try Set(first.trained().map(\.instruction.messages))
    let repeated = try second.jobs(of: .teacherAnswers).filter { job in
      let pool = try second.store().instructions(iteration: 1)
      return known.contains(pool[job.label.index - 1].messages)
    }
    #expect(repeated.isEmpty && second.jobs(of: .listTrial).isEmpty)
    #expect(first.paid + second.paid <= 260)
    if !asked.isEmpty, try !first.validation().isEmpty {
      let compared = try #require(outcome.instructionVerdict?.earlierStudent?.agreement)
      #expect(try compared.questions == first.validation().count)
    }
  }

  @Test("passes on what it was given")
  func twice() async throws {
    var runs = [try makeRun(.conversations, images: 20, limit: 70)]
    try await runs[0].finish()
    for (images, limit) in [(40, 150), (60, 260)] {
      runs.append(try makeRun(.conversations, images: images, limit: limit, after: runs.last))
      try await runs[runs.count - 1].finish()
    }
    #expect(try runs[0].turns().isStrictSubset(of: runs[1].turns()))
    #expect(try runs[1].turns().isStrictSubset(of: runs[2].turns()))
    #expect(runs.map(\.paid).reduce(0, +) <= 260)
  }

  @Test("leaves out, with a warning, what the user has removed")
  func removed() async throws {
    let first = try makeRun(.conversations, images: 30, limit: 120)
    try await first.finish()
    let table = Self.table.replacing("Describe it.", with: "Explain it.")
    let second = try makeRun(.conversations, images: 20, limit: 260, after: first, table: table)
    try await second.finish()

    let images = Set((0..<20).map(TinyInputs.image))
    let kept = try first.trained().filter {
      images.isSuperset(of: $0.instruction.images) && $0.instruction.text != "Describe it."
    }
    let trained = try second.trained()
    #expect(try Set(kept.map(\.turn)).isSubset(of: second.turns()))
    #expect(trained.allSatisfy { images.isSuperset(of: $0.instruction.images) })
    let texts = Set(trained.map(\.instruction.text))
    #expect(texts.contains("Explain it.") && !texts.contains("Describe it."))
    #expect(second.said.lines.count { $0.contains("of the earlier run are left out") } == 2)
  }

  @Test("repeats the earlier plan if it has the same data and limit")
  func repeats() async throws {
    let first = try makeRun(.lists, images: 30, limit: 120)
    let outcome = try await first.finish()
    let second = try makeRun(.lists, images: 30, limit: 120, after: first)
    #expect(try await second.finish().tuningPools == outcome.tuningPools && second.paid == 0)
  }

  @Test("refuses a limit that the earlier answers have used up, and names one that works")
  func usedUp() async throws {
    let first = try makeRun(.singleAnswers, images: 60, limit: 120)
    try await first.finish()
    let second = try makeRun(.singleAnswers, images: 80, limit: 80, after: first)
    let error = await #expect(throws: PreparationError.self) { try await second.finish() }
    let advice = try #require(error?.description.firstMatch(of: /new answers.* at least (\d+)/))
    let third = try makeRun(.singleAnswers, images: 80, limit: Int(advice.1) ?? 0, after: first)
    try await third.finish()
    #expect(try first.turns().isStrictSubset(of: third.turns()))
  }
}

extension MemoryRun {
  fileprivate var paid: Int {
    events.computed.count { $0.job.role != .student && $0.job.role != .judge }
  }

  fileprivate func trained() throws -> [AnsweredInstruction] {
    try TrainingAnswers(in: store()).accepted
  }

  fileprivate func turns() throws -> Set<Turn<Digest>> { try Set(trained().map(\.turn)) }

  fileprivate func validation() throws -> [EvaluationQuestion] {
    try store().instructionPlan().validationQuestions(in: store())
  }
}
