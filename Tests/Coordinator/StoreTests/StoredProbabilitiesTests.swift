import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import ComdSharedSteps
import TestSupport
import Testing

@testable import ComdStore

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
      job(1, JobArray.teacherAnswers[1]), job(2, JobArray.studentAnswers(iteration: 1)[1]),
      job(3, JobArray.judgments(iteration: 1, order: .studentFirst, attempt: 1)[1]),
    ]
    let instruction = Instruction(
      id: id, images: [], text: "what?", type: .conversation,
      lineage: .imported(record: "r", turn: 0))
    let pair = ScorePair(teacher: 7, student: 2)
    let judged = Assessment.judged(
      teacherFirst: pair, studentFirst: pair, difficulty: 1, difficult: true)
    try store.write(
      [.instructions([instruction], iteration: 1), .assessment(of: id, iteration: 1, judged)])
    try store.commit([.jobsCreated(jobs)])
    for job in jobs {
      let report = JobReport(
        job: job.id, attempt: 1, address: job.address, outcome: .success(result))
      try store.commit([.accepted(report, from: workerA)])
    }
    return (store, jobs[0].address)
  }

  @Test("are returned with answers and histories, and reused by other runs")
  func read() throws {
    let folder = try TemporaryFolder()
    let (store, address) = try filled(folder.path("first"))
    #expect(try store.acceptedResult(of: JobID(1))?.result == result)
    #expect(try store.results(of: .teacherAnswers) == [1: result])
    #expect(try store.jobs(labeled: [JobArray.teacherAnswers[1]]).first??.state == .done(result))
    let story = try #require(try store.story(of: 1))
    #expect(story.teacherLogprobs == result.logprobs)
    #expect(story.iterations.map(\.studentLogprobs) == [result.logprobs])
    #expect(story.iterations.map(\.studentFirstLogprobs) == [result.choiceLogprobs])
    store.close()
    let second = try RunStore(folder: folder.path("second"))
    #expect(try second.importResults(from: folder.path("first")) == 3)
    #expect(try second.ledger.results(for: [address])[address] == result)
  }

  @Test("notice any flipped bit in a feature")
  func features() throws {
    let features: [Float] = [0.5, -3, 0]
    let bytes = try #require(StoredProbabilities(features: features).bytes)
    #expect(try StoredProbabilities(bytes).features == features)
    #expect(throws: MalformedBytes.self) { try StoredProbabilities(Array(bytes.dropLast(8))) }
    // The first three bytes are the counts of the lists.
    for bit in 8 * 3..<8 * bytes.count {
      var damaged = bytes
      damaged[bit / 8] ^= 1 << (bit % 8)
      #expect(throws: MalformedBytes.self) { try StoredProbabilities(damaged) }
    }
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
