import ClusterFixtures
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Testing

extension MemoryRun {
  /// The requests that a limit counts.
  fileprivate var sent: Int { events.computed.count { $0.job.role != .student } }

  fileprivate func hasSaid(_ text: String) -> Bool { said.lines.contains { $0.contains(text) } }
}

@Suite("A run that reaches its limit", .timeLimit(.minutes(20)))
struct ReachedLimitTests {
  @Test(
    "finishes with a student wherever that happens, or else resumes as if it had not stopped",
    arguments: Scenario.allCases.filter { $0 != .bootstrapping })
  func anywhere(scenario: Scenario) async throws {
    let inputs = try scenario.inputs()
    let unlimited = try MemoryRun(inputs)
    let expected = try await unlimited.finish()
    var finished = 0
    for limit in [1, 3, 5, 7].map({ $0 * unlimited.sent / 8 }) + [unlimited.sent - 1] {
      let run = try MemoryRun(inputs, Workers(limit: limit))
      do {
        let outcome = try await run.finish()
        #expect(run.sent == limit && outcome.savedIteration != nil, "\(limit)")
        #expect(try run.store().fact(Fact.reachedLimit) != nil, "\(limit)")
        finished += 1

        // A higher limit does not restart any phase of a finished run.
        let phases = run.events.phases
        run.workers.limit = nil
        #expect(try await run.finish().differences(from: outcome) == [], "\(limit)")
        #expect(run.sent == limit && run.events.phases == phases, "\(limit)")
      } catch Budget.End.limit {
        #expect(try run.store().trainings().allSatisfy { $0.plan.training == .pretraining })
        run.workers.limit = nil
        let outcome = try await run.finish()
        #expect(outcome.students.first == expected.students.first, "\(limit)")
      }
    }
    #expect(finished > 0)
  }

  @Test("trains on the answers that it has, counts no job as failed, and says so")
  func partial() async throws {
    let inputs = try TinyInputs(instructions: 60, data: "validation_size: 0,")
    let run = try MemoryRun(inputs, Workers(limit: 20))
    try await run.finish()
    let store = try run.store()
    #expect(try store.results(of: .teacherAnswers).count == 20)
    #expect(try store.quarantinedIndices(of: .teacherAnswers).isEmpty)
    #expect(run.events.warnings.contains { $0.contains("continues without 40 answers") })
    #expect(run.hasSaid("has reached its limit of 20 requests"))
  }

  @Test("stops without leaving its phase if it has too few answers to learn from")
  func tooFew() async throws {
    let inputs = try TinyInputs(instructions: 60, data: "validation_size: 0,")
    let run = try MemoryRun(inputs, Workers(limit: trainingExamplesMin - 1))
    await #expect(throws: Budget.End.self) { try await run.finish() }
    #expect(try run.store().phase() == .answering(1))
  }

  @Test("does not blame the teacher for the images that it was not asked about")
  func verdict() async throws {
    let inputs = try TinyInputs(
      images: 100, isClassifier: false, limit: 100)
    let run = try MemoryRun(inputs, Workers(limit: 70))
    let notes = try #require(try await run.finish().verdict).notes
    #expect(notes.contains { $0.contains("has reached its limit of 70 requests, and 30 images") })
    #expect(!notes.contains { $0.contains("refused") })
  }

  @Test("does not take the limit for a failure of the judge")
  func judge() async throws {
    let inputs = try TinyInputs(
      instructions: 30, data: "validation_size: 0,", method: "iterations: 2, scores: expected")
    let run = try MemoryRun(inputs, Workers(limit: 31))
    let outcome = try await run.finish()
    #expect(outcome.ends(with: .exhausted(afterIteration: 1)))
    #expect(outcome.judgeTrial == nil && run.events.warnings.isEmpty)
  }
}
