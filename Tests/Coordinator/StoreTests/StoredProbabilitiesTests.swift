import Domain
import TestSupport
import Testing

@testable import Store

@Suite("The probabilities of a stored result")
struct StoredProbabilitiesTests {
  private let id = InstructionID(1)
  private let result = GenerationResult(
    text: "a", tokens: [1, 2], stop: .stopToken, promptTokens: 3, logprobs: [-0.1, -9999],
    choiceLogprobs: [0, -3], scores: JudgeScores(7.43, 2.08))

  /// A store with a teacher's answer, a student's answer and a judgement, all equal to `result`.
  private func filled(_ folder: String) throws -> (store: RunStore, address: Digest) {
    let store = try RunStore(folder: folder)
    let jobs = [
      job(1, .teacherAnswer(id)), job(2, .studentAnswer(id, iteration: 1)),
      job(3, .judgement(id, iteration: 1, order: .studentFirst, attempt: 1)),
    ]
    let instruction = Instruction(
      id: id, images: [], text: "what?", task: .conversation,
      lineage: .imported(record: "r", turn: 0))
    let pair = ScorePair(teacher: 7, student: 2)
    try store.commit([
      .instructionsAdded([instruction], iteration: 1), .jobsCreated(jobs),
      .assessed(
        id, iteration: 1,
        .judged(teacherFirst: pair, studentFirst: pair, difficulty: 1, difficult: true)),
    ])
    for job in jobs {
      let report = JobReport(
        job: job.id, attempt: 1, address: job.address, outcome: .success(result))
      try store.commit([.accepted(report, from: workerA)])
    }
    return (store, jobs[0].address)
  }

  @Test("are returned with answers and histories, restored as scores, and reused by other runs")
  func read() throws {
    let folder = try TemporaryFolder()
    let (store, address) = try filled(folder.path("first"))
    #expect(try store.acceptedResult(of: JobID(1))?.result == result)
    #expect(try store.tuningPool(iteration: 1).map(\.logprobs) == [result.logprobs])
    #expect(try store.restore().ended.map(\.scores) == [nil, nil, result.scores])
    let story = try #require(try store.story(of: 1))
    #expect(story.teacherLogprobs == result.logprobs)
    #expect(story.iterations.map(\.studentLogprobs) == [result.logprobs])
    #expect(story.iterations.map(\.studentFirstLogprobs) == [result.choiceLogprobs])
    store.close()
    let second = try RunStore(folder: folder.path("second"))
    #expect(try second.importResults(from: folder.path("first")) == 3)
    #expect(try second.ledger.results(for: [address])[address] == result)
  }

  @Test("are unknown in a database of 1.0, which a reader leaves unchanged and a writer migrates")
  func earlier() throws {
    let folder = try TemporaryFolder()
    let (store, address) = try filled(folder.path("old"))
    try store.write { db in
      for (table, name) in addedColumns { try db.execute("ALTER TABLE \(table) DROP \(name)") }
      try db.execute("PRAGMA user_version = \(oldestSchemaVersion)")
    }
    store.close()
    let plain = GenerationResult(text: "a", tokens: [1, 2], stop: .stopToken, promptTokens: 3)
    let reader = try RunStore(reading: folder.path("old"))
    #expect(try reader.ledger.results(for: [address])[address] == plain)
    #expect(try reader.read { try $0.count("PRAGMA user_version") } == oldestSchemaVersion)
    let other = try RunStore(folder: folder.path("new"))
    #expect(try other.importResults(from: folder.path("old")) == 3)
    #expect(try other.ledger.results(for: [address])[address] == plain)
    let migrated = try RunStore(folder: folder.path("old"))
    #expect(try migrated.ledger.record([.init(Reply(.success(result)), to: digest(1), as: .teacher)]) == 1)
    #expect(try reader.ledger.results(for: [address, digest(1)]) == [address: plain, digest(1): result])
  }

  @Test(
    "are an error if they are damaged",
    // NaN, a positive value, one logprob for two tokens, a truncated list, a score of 0.
    arguments: ["00017fc00000", "00013f800000", "01bf80000000", "02bf80", "00000000"])
  func damaged(hex: String) throws {
    let folder = try TemporaryFolder()
    let (store, address) = try filled(folder.path("run"))
    try store.write { try $0.execute("UPDATE results SET probabilities = x'\(hex)'") }
    #expect(throws: StoreError.self) { try store.ledger.results(for: [address]) }
  }
}
