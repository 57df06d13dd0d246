import ClusterFixtures
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import Testing

@Suite("The verdict on long answers", .timeLimit(.minutes(20)))
struct VerdictJudgeTests {
  private static let limit = 600

  /// The teacher and the fine-tuned student describe each image in different words, and the judge
  /// gives high scores to an answer that names the right image.
  ///
  /// - Parameter judge: its reply; nil for a fair one.
  private func run(
    validation: Int = 40, iterations: Int = 1, limit: Int = limit, instructions: Int = 160,
    judge: String? = nil
  ) throws -> MemoryRun {
    let inputs = try TinyInputs(
      instructions: instructions, data: "validation_size: \(validation),",
      method: "iterations: \(iterations), max_teacher_requests: \(limit)")
    let untrained = JobArray.evaluation(.student, set: 0, iteration: 0)
    let workers = Workers(reply: { job in
      let thing = job.imageName
      switch job.role {
      case .augmentor: return job.plausibleResult
      case .judge: return judge.map(GenerationResult.init(saying:)) ?? job.plausibleResult
      case .teacher: return GenerationResult(saying: "A \(thing) stands beside other bulky goods.")
      case .student where job.label.array == untrained:
        return GenerationResult(saying: "Something stands beside other bulky goods.")
      case .student: return GenerationResult(saying: "Among assorted wares we notice \(thing).")
      }
    })
    return try MemoryRun(inputs, workers)
  }

  @Test("rests on the judge's scores in both orders, and not on shared words")
  func judged() async throws {
    let run = try run(validation: 10)
    let verdict = try #require(await run.finish().instructionVerdict)
    let overall = verdict.overall
    #expect([overall.before.value, overall.after.value, overall.control?.value] == [0, 1, 0])
    #expect(verdict.hasImproved && verdict.judgedAnswers == 10 && verdict.unmeasuredAnswers == nil)
    let relative = try #require(verdict.sentences?.relativeScore)
    #expect(relative.after.value == 1 && relative.isBetter && relative.usesImage)
    // Before and after fine-tuning, and the control.
    for order in PresentationOrder.allCases {
      #expect(
        run.jobs(of: .validationJudgments(iteration: 1, order: order)).count == 3 * 10)
    }
  }

  @Test("is about the last student of a loop, because no short answer can choose another")
  func loop() async throws {
    let verdict = try #require(await run(validation: 10, iterations: 2).finish().instructionVerdict)
    #expect(verdict.iteration == 2 && verdict.judgedAnswers == 10 && verdict.hasImproved)
  }

  @Test("takes at most a fifth of the limit, for a sample, and leaves the rest for training")
  func sample() async throws {
    let run = try run()
    let verdict = try #require(await run.finish().instructionVerdict)
    #expect((100...Self.limit / 5).contains(run.count(of: .judge)))
    #expect((580...Self.limit).contains(run.events.jobs.count { $0.role != .student }))
    let judged = try #require(verdict.judgedAnswers)
    #expect((15...20).contains(judged) && verdict.unmeasuredAnswers == 40 - judged)
    #expect(verdict.overall.after.value == 1 && verdict.hasImproved)
  }

  @Test("may leave instructions unanswered, which the report does not count as trained on")
  func unanswered() async throws {
    let run = try run(instructions: 620)
    let iteration = try await run.finish().iterations[0]
    let answered = run.jobs(of: .teacherAnswers).count
    #expect(iteration.fineTuning?.instructions == answered)
    #expect(try #require(iteration.pools).tuning > answered)
  }

  @Test("pays no judge that could read too few answers for a score")
  func lowLimit() async throws {
    let run = try run(limit: 300)
    #expect(try await run.finish().instructionVerdict?.sentences != nil)
    #expect(run.count(of: .judge) == 0)
  }

  @Test("gives the judge enough for a score, if training has left the requests")
  func unusedRequests() async throws {
    let run = try run(validation: 12, limit: 300, instructions: 30)
    #expect(try await run.finish().instructionVerdict?.sentences?.relativeScore != nil)
  }

  @Test(
    "is not left to a judge that likes every answer, or gives no scores", arguments: ["9 9", "Hm."])
  func unusable(reply: String) async throws {
    let run = try run(judge: reply)
    let verdict = try #require(await run.finish().instructionVerdict)
    #expect(verdict.unmeasuredAnswers == 40 && verdict.judgedAnswers == nil && !verdict.hasImproved)
    #expect(run.count(of: .judge) <= 24)
    #expect((580...Self.limit).contains(run.events.jobs.count { $0.role != .student }))
  }

  @Test("is not left to a judge that likes a wrong answer almost as much as the right one")
  func lenient() async throws {
    let run = try run()
    let fair = run.workers.reply
    run.workers.reply = { job in
      guard job.role == .judge, let scores = job.plausibleResult.scores else { return fair(job) }
      let isTie = scores == JudgeScores(9, 9)
      return GenerationResult(saying: isTie ? "9 9" : scores.firstHundredths > 500 ? "9 8" : "8 9")
    }
    let verdict = try #require(await run.finish().instructionVerdict)
    #expect(verdict.unmeasuredAnswers == 40 && !verdict.hasImproved)
    #expect(run.events.warnings.contains { $0.contains("so the verdict does not use it") })
  }

  @Test("is the same after any number of restarts")
  func resumed() async throws {
    let whole = try await run().finish()
    #expect(try await run().finish(killedAfter: 23).differences(from: whole) == [])
  }

  @Test("does not take a refusal for a reference answer, and warns of it")
  func refusals() async throws {
    let run = try run()
    run.workers = Workers { job in
      if job.role == .augmentor { return job.plausibleResult.text }
      return job.role == .teacher && job.label.index % 2 == 0 ? "I can't help with that." : "yes"
    }
    let verdict = try #require(await run.finish().instructionVerdict)
    #expect(verdict.overall.after.value == 1 && verdict.refusedQuestions == 20)
    #expect(run.said.lines.contains { $0.contains("refused 20 of the 40 validation questions") })
  }
}
