import ClusterFixtures
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Testing

extension Job {
  /// The number in "question 17"; nil for a job about none.
  fileprivate var question: Int? { text.firstMatch(of: /question (\d+)/).flatMap { Int($0.1) } }
}

extension Outcome {
  /// The numbers of each iteration's new questions.
  fileprivate var questions: [[Int]] {
    tuningPools.map { pool in pool.compactMap { Int($0.text.split(separator: " ")[1]) } }
  }

  fileprivate var competitions: [RunReport.Competition] { iterations.compactMap(\.competition) }
}

@Suite("A run with more instructions than requests", .timeLimit(.minutes(20)))
struct InstructionSelectionRunTests {
  /// Each of three iterations takes 16 of 100 instructions, of which 2 stay random. The higher an
  /// instruction's number, the less certain the student is. It is wrong on the odd ones.
  private func finished(
    _ rule: SelectionRule, hasLogprobs: Bool = true, failingAt failing: Int? = nil
  ) async throws -> (run: MemoryRun, outcome: Outcome) {
    let inputs = try TinyInputs(
      instructions: 100, data: "validation_size: 0,",
      method: "iterations: 3, selection: \(rule), candidates_per_answer: 8")
    let run = try MemoryRun(inputs)
    run.settings.method.maxTeacherRequests = 48
    run.workers.reply = { job in
      guard let number = job.question else { return nil }
      if job.role == .student, number == failing { return nil }
      let isWrong = job.role == .student && !number.isMultiple(of: 2)
      var result = GenerationResult(saying: isWrong ? "no" : "yes")
      if hasLogprobs { result.logprobs = [-1 - Float(number)] }
      return result
    }
    let outcome = try await run.finish()
    #expect(outcome.ends(with: .allIterations))
    return (run, outcome)
  }

  @Test("asks the teacher about a random share, and about those with the smallest margins")
  func margin() async throws {
    let (run, outcome) = try await finished(.margin)
    let pools = outcome.questions
    let random = pools[0] + pools[1].prefix(2) + pools[2].prefix(2)
    let leastCertain = (0..<100).filter { !random.contains($0) }.suffix(28)
    #expect(pools[1].dropFirst(2).sorted() == Array(leastCertain.suffix(14)))
    #expect(pools[2].dropFirst(2).sorted() == Array(leastCertain.prefix(14)))
    #expect([ModelRole.teacher, .judge, .augmentor].map(run.count(of:)) == [48, 0, 0])
    #expect(outcome.iterations.map(\.candidates) == [80, 66, nil])
  }

  @Test("compares the student with the teacher on the random share, before it is trained on that")
  func competition() async throws {
    let (run, outcome) = try await finished(.margin)
    for iteration in 2...3 {
      let share = outcome.questions[iteration - 1].prefix(2)
      let jobs = run.jobs(of: .studentAnswers(iteration: iteration))
      #expect(Set(jobs.compactMap(\.question)) == Set(share))
      #expect(Set(jobs.map(\.request.model)) == [run.events.plans[iteration - 1].model])

      let competition = outcome.competitions[iteration - 1]
      let ties = share.count { $0.isMultiple(of: 2) }
      #expect([competition.wins, competition.ties, competition.losses] == [0, ties, 2 - ties])
      #expect(competition.winsAndTies?.value == Double(ties) / 2)
      #expect(competition.skills == ["other": 16])
    }
    #expect(outcome.assessments[0].count == 2)
    let checked = outcome.competitions.dropFirst()
    #expect(checked.contains { $0.ties > 0 } && checked.contains { $0.losses > 0 })
  }

  @Test(
    "trains new adapters in each iteration if the student chooses, and learns from all answers",
    arguments: [
      ("selection: margin", true, true), ("selection: margin", false, false),
      ("selection: random", true, false),
      ("selection: margin, preset: paper, scores: agreement", true, false),
    ])
  func restarts(method: String, usesLoRA: Bool, restarts: Bool) async throws {
    let inputs = try TinyInputs(
      instructions: 100, data: "validation_size: 0,",
      method: "iterations: 3, max_teacher_requests: 48, \(method)",
      extra: "finetune: { lora: \(usesLoRA) }")
    let run = try MemoryRun(inputs)
    let students = try await run.finish().students.map(\.model)
    let initial = run.events.plans.map(\.model)
    #expect(Set(students + initial.prefix(1)).count == 4)
    #expect(initial.dropFirst() == (restarts ? [initial[0], initial[0]] : students.dropLast()))
  }

  @Test("asks the student about no candidate if it selects at random")
  func random() async throws {
    let (run, outcome) = try await finished(.random)
    #expect(Set(outcome.questions.joined()).count == 48)
    #expect(run.count(of: .student) == run.jobs(of: .formChecks(iteration: 0)).count)
    #expect(outcome.competitions.isEmpty)
  }

  @Test("never chooses one that the student could not answer")
  func failed() async throws {
    let hardest = try #require(await finished(.margin).outcome.questions[1].dropFirst(2).max())
    let pools = try await finished(.margin, failingAt: hardest).outcome.questions
    #expect(pools.map(\.count) == [16, 16, 16] && !pools.joined().contains(hardest))
  }

  @Test("warns if the student's answers have no logprobs")
  func unknown() async throws {
    let (run, outcome) = try await finished(.margin, hasLogprobs: false)
    #expect(outcome.questions.joined().count == 48)
    #expect(run.events.warnings.contains { $0.contains("no logprobs") })
  }

  @Test("selects all questions about an image together, and spends the whole limit on such lists")
  func lists() async throws {
    let inputs = try TinyInputs(
      instructions: 600, perImage: 3, data: "validation_size: 0,",
      method: "iterations: 3, selection: margin, max_teacher_requests: 80, answers_per_request: 6")
    let workers = Workers(reply: { job in
      let list = job.listItems.indices.map { "\($0 + 1). yes" }.joined(separator: "\n")
      var result = GenerationResult(saying: list.isEmpty ? "yes" : list)
      result.logprobs = [-Float(job.question ?? 0)]
      return result
    })
    let run = try MemoryRun(inputs, workers)
    let outcome = try await run.finish()
    #expect(run.count(of: .teacher) == 80)
    for pool in outcome.questions {
      #expect(pool.count >= 72 && pool.count == 3 * Set(pool.map { $0 / 3 }).count)
    }
    // They are also scored one after the other, which lets a worker reuse the image's KV cache.
    let scored = run.jobs(of: .candidates(iteration: 1)).sorted { $0.label.index < $1.label.index }
    let images = scored.map(\.request.image)
    #expect(images.count > 100 && images.indices.allSatisfy { images[$0] == images[$0 / 3 * 3] })
  }

  /// The teacher and the student describe each image in different words. A fair judge gives high
  /// scores to an answer that names the right image, which the student's always does.
  private func finishedWithLongAnswers(judge: String? = nil, limit: Int? = nil) async throws
    -> (run: MemoryRun, outcome: Outcome)
  {
    let inputs = try TinyInputs(
      instructions: 700, data: "validation_size: 20,",
      method: "iterations: 2, selection: margin, max_teacher_requests: 500")
    let workers = Workers(reply: { job in
      var result = job.plausibleResult
      switch job.role {
      case .judge: return judge.map(GenerationResult.init(saying:)) ?? result
      case .student: result.text = "Among assorted wares we notice \(job.imageName)."
      default: result.text = "A \(job.imageName) stands beside other bulky goods."
      }
      return result
    })
    let run = try MemoryRun(inputs, workers)
    run.workers.limit = limit
    return (run, try await run.finish())
  }

  @Test("has the judge compare long answers in both orders, with a tenth of the requests")
  func judged() async throws {
    let (run, outcome) = try await finishedWithLongAnswers()
    for (iteration, competition) in zip(1..., outcome.competitions) {
      let judgments = PresentationOrder.allCases.map {
        run.jobs(of: .judgments(iteration: iteration, order: $0, attempt: 1)).count
      }
      #expect(judgments == [12, 12] && competition.ties == 12 && competition.losses == 0)
    }
    #expect(outcome.competitions.count == 2)
    #expect((480...500).contains(run.count(of: .teacher) + run.count(of: .judge)))
  }

  @Test("counts no long answer as a loss if the judge has failed its trial")
  func unjudged() async throws {
    let (_, outcome) = try await finishedWithLongAnswers(judge: "A dog.")
    #expect(outcome.competitions.map(\.losses) == [0, 0])
    #expect(outcome.competitions.allSatisfy { $0.winsAndTies == nil && $0.notCompared == 30 })
  }

  @Test("trains on the paid answers if the budget ends before the judge, and scores no candidate")
  func reachedLimit() async throws {
    let (run, outcome) = try await finishedWithLongAnswers(limit: 150)
    #expect(outcome.savedIteration == 1 && outcome.ends(with: .exhausted(afterIteration: 1)))
    #expect(run.jobs(of: .candidates(iteration: 1)).isEmpty)
  }

  @Test("keeps the later iterations' requests if the teacher writes no lists")
  func failedLists() async throws {
    let inputs = try TinyInputs(
      instructions: 600, perImage: 6, data: "validation_size: 0,",
      method: "iterations: 3, selection: margin, max_teacher_requests: 64, answers_per_request: 6")
    let workers = Workers(reply: { job in
      var result = job.plausibleResult
      result.text = job.listItems.isEmpty ? "yes" : "I cannot do that."
      return result
    })
    let run = try MemoryRun(inputs, workers)
    let outcome = try await run.finish()
    #expect(
      outcome.questions.dropFirst().map(\.count) == [20, 20] && run.count(of: .teacher) == 64)
  }
}
