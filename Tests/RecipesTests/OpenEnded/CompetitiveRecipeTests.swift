import ClusterFixtures
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Testing

private let benchmark = "evaluate: [ { name: exact-match, path: benchmark.jsonl } ]"

private let judgingOnce = "iterations: 1, scores: expected"

/// A run whose judge also sees short answers, and whose augmentor gets one source at a time.
private func finished(
  instructions: Int, data: String = "validation_size: 0,", method: String = "iterations: 1",
  extra: String = "",
  reply: @escaping @Sendable (Job) -> String? = \.distinctText,
  change: (inout RunSettings) -> Void = { _ in }
) async throws -> (run: MemoryRun, outcome: Outcome) {
  let method =
    "preset: small-teacher, " + (method.contains("scores:") ? "" : "scores: expected, ") + method
  let inputs = try TinyInputs(instructions: instructions, data: data, method: method, extra: extra)
  let run = try MemoryRun(inputs, Workers(saying: reply))
  change(&run.settings)
  return (run, try await run.finish())
}

extension MemoryRun {
  fileprivate func hasWarned(_ text: String) -> Bool {
    events.warnings.contains { $0.contains(text) }
  }
}

@Suite("Competitive distillation")
struct CompetitiveRecipeTests {
  @Test("runs its phases in order, and augments after every iteration but the last")
  func phases() async throws {
    let (run, outcome) = try await finished(instructions: 2, method: "iterations: 2")
    #expect(
      run.events.phases == [
        .pretraining, .evaluating(0), .answering(1), .fineTuning(1), .evaluating(1), .assessing(1),
        .augmenting(1), .answering(2), .fineTuning(2), .evaluating(2), .assessing(2), .finished,
      ])
    #expect(outcome.ends(with: .allIterations))
  }

  @Test("trains each student from the one before, and has that one answer")
  func students() async throws {
    let (run, outcome) = try await finished(
      instructions: 2, data: "captions: captions.json,", method: "iterations: 2")
    let students = outcome.students.map(\.model)
    #expect(run.events.plans.map(\.training.iteration) == [0, 1, 2])
    #expect(run.events.plans.dropFirst().map(\.model) == students.dropLast())
    for iteration in 1...2 {
      let answering = run.jobs(of: .studentAnswers(iteration: iteration)).map(\.request.model)
      #expect(Set(answering) == [students[iteration]])
    }
  }

  @Test("requests one teacher answer per instruction, whatever the number of iterations")
  func teacherOnce() async throws {
    let (run, outcome) = try await finished(instructions: 3, method: "iterations: 3")
    #expect(outcome.cachePool.count == 9)
    #expect(run.jobs(of: .teacherAnswers).map(\.label.index) == Array(1...9))
  }

  @Test("replaces the tuning pool, grows the cache pool, and balances easy and difficult")
  func pools() async throws {
    let (run, outcome) = try await finished(
      instructions: 6, method: "iterations: 2, min_new_instructions: 0"
    ) { job in job.role == .judge && job.label.index > 2 ? "9 9" : job.distinctText }
    let sources = run.jobs(of: .newInstructions(iteration: 1)).map(\.label.index)
    #expect(sources.count == 4 && sources.starts(with: [1, 2]))
    #expect(outcome.tuningPools.map(\.count) == [6, 4])
    #expect(run.count(of: .teacher) == 10)
  }

  @Test(
    "requests as many new instructions as it started with, unless configured otherwise",
    arguments: [(nil, [6, 6]), (5, [5, 5]), (100, [6, 12])])
  func minNewInstructions(least: Int?, expected: [Int]) async throws {
    let (run, outcome) = try await finished(
      instructions: 6, method: "iterations: 3",
      reply: { $0.role == .augmentor ? $0.distinctText : "an answer" },
      change: { $0.method.minNewInstructions = least })
    #expect((1...2).map { run.jobs(of: .newInstructions(iteration: $0)).count } == expected)
    // A judge would have found both answers equal.
    #expect(run.count(of: .judge) == 0)
    #expect(outcome.assessments[0].count == 6)
  }

  @Test("ends early, with the reason, when no new instruction is admitted")
  func nothingNew() async throws {
    let (run, outcome) = try await finished(instructions: 2, method: "iterations: 4") { job in
      job.role == .augmentor ? "question \(job.label.index - 1)?" : job.distinctText
    }
    #expect(outcome.ends(with: .nothingNew(afterIteration: 1)))
    #expect(run.events.phases.suffix(2) == [.augmenting(1), .finished])
    #expect(outcome.iterations.map(\.augmentation?.rejectedRougeL) == [2])
  }

  @Test("gives each request the precision of its role")
  func precisions() async throws {
    let (run, _) = try await finished(
      instructions: 2, method: "iterations: 2", extra: benchmark,
      change: { settings in
        settings.models.teacher.precision = .int8
        settings.models.student.precision = .bf16
      })
    let jobs = run.events.jobs
    #expect(
      jobs.map(\.request.served.precision) == jobs.map { $0.role == .student ? .bf16 : .int8 })
    #expect(Set(jobs.map(\.role)) == Set(ModelRole.allCases))
  }

  @Test("does no work again once it has finished, and ends for the same reason")
  func rerun() async throws {
    let (run, outcome) = try await finished(instructions: 2, method: "iterations: 4") { job in
      job.role == .augmentor ? "" : job.distinctText
    }
    let before = run.events
    #expect(try await run.finish() == outcome)
    #expect(run.said.lines.count { $0.hasPrefix("training has ended") } == 2)
    #expect(run.events.jobs == before.jobs && run.events.phases == before.phases)
  }

  @Test("warns early if many of the teacher's answers are truncated")
  func truncated() async throws {
    let run = try MemoryRun(TinyInputs(instructions: 30))
    run.workers.reply = { job in
      var result = job.plausibleResult
      if job.role == .teacher { result.stop = .maxTokens }
      return result
    }
    try await run.finish()
    #expect(run.events.warnings.count { $0.contains("10 of the teacher's first 10") } == 1)
  }
}

@Suite("The evaluation of students")
struct EvaluatorTests {
  @Test("asks the teacher once, and the student with and without images after every iteration")
  func subjects() async throws {
    let (run, outcome) = try await finished(instructions: 1, extra: benchmark)
    func jobs(of subject: EvaluationSubject) -> [Job] {
      (0...1).flatMap { run.jobs(of: .evaluation(subject, set: 0, iteration: $0)) }
    }
    #expect([.teacher, .student, .studentBlind].map { jobs(of: $0).count } == [2, 4, 4])
    #expect(jobs(of: .studentBlind).allSatisfy { $0.request.image == nil })
    #expect(jobs(of: .student).allSatisfy { $0.request.image != nil })
    #expect(outcome.scores.count == 5)
  }

  @Test(
    "scores agreement with the teacher, and stops early when two iterations do not improve it",
    arguments: [
      ([18, 16, 4, 4], Completion.noGain(inIteration: 3), RunPhase.evaluating(3)),
      ([0, 8, 9, 10, 6], .allIterations, .assessing(4)),
    ])
  func noGain(agreeing: [Int], completion: Completion, last: RunPhase) async throws {
    let (run, outcome) = try await finished(
      instructions: 40, data: "validation_size: 20,", method: "iterations: 4, scores: agreement"
    ) { job in
      let iteration = (0...4).first {
        job.label.array == .evaluation(.student, set: 0, iteration: $0)
      }
      let agrees = iteration.map { job.label.index < agreeing[$0] } ?? (job.role == .teacher)
      return agrees ? "a lantern" : job.distinctText
    }
    #expect(outcome.scores.filter { $0.subject == "student" }.map(\.correct) == agreeing)
    #expect(outcome.ends(with: completion) && run.events.phases.dropLast().last == last)
  }

  @Test("never stops early because of a benchmark")
  func benchmarkOnly() async throws {
    let (_, outcome) = try await finished(
      instructions: 2, method: "iterations: 4", extra: benchmark
    ) { job in
      job.label.array == .evaluation(.student, set: 0, iteration: 1) ? "yes" : job.distinctText
    }
    #expect(outcome.scores.filter { $0.subject == "student" }.map(\.correct) == [0, 2, 0, 0, 0])
    #expect(outcome.ends(with: .allIterations))
  }
}

@Suite("The judge")
struct JudgeTests {
  private static let first = InstructionID(1)

  @Test("is asked about an instruction as soon as the student has answered it")
  func overlap() async throws {
    let inputs = try TinyInputs(instructions: 8, method: judgingOnce)
    let run = try MemoryRun(inputs, Workers(saying: \.distinctText))
    run.workers.seed = nil
    run.workers.window = 4
    try await run.finish()
    let computed = run.events.computed.map(\.job)
    let answers = run.jobs(of: .studentAnswers(iteration: 1))
    for answer in answers {
      let judgments = run.events.jobs.filter {
        $0.judgment != nil && $0.label.index == answer.label.index
      }
      let position = try #require(computed.firstIndex(of: answer))
      #expect(judgments.map(\.judgment?.order) == [.teacherFirst, .studentFirst])
      #expect(judgments.allSatisfy { run.events.computedBefore[$0.id] == position + 1 })
    }
    let firstJudgment = try #require(computed.firstIndex { $0.role == .judge })
    #expect(answers.count == 8 && computed[firstJudgment...].contains { $0.role == .student })
    // The status counts the judgments that will follow.
    #expect(run.events.outlooks.map(\.dependent).max() == 16)
  }

  @Test("sees the image, the instruction and both answers, in both orders")
  func prompt() async throws {
    let (run, _) = try await finished(instructions: 1) { job in
      job.role == .judge ? job.distinctText : "what the \(job.role) says"
    }
    for order in PresentationOrder.allCases {
      let job = try #require(run.jobs(of: .judgments(iteration: 1, order: order, attempt: 1)).first)
      #expect(job.request.model == run.jobs(of: .teacherAnswers).first?.request.model)
      #expect(job.request.image == TinyInputs.image(0) && job.text.contains("question 0"))
      // Each answer appears once; the student's is either before or after the teacher's.
      let around = job.text.split(
        separator: "what the teacher says", omittingEmptySubsequences: false)
      let hasStudent = around.map { $0.contains("what the student says") }
      #expect(hasStudent == (order == .teacherFirst ? [false, true] : [true, false]))
    }
  }

  @Test(
    "gets the same request for unchanged answers in each iteration, unless it samples",
    arguments: [(ScoreSource.expected, 2), (.written, 4)])
  func repeatedJudgment(scores: ScoreSource, distinct: Int) async throws {
    let (run, _) = try await finished(instructions: 1, method: "iterations: 2, scores: \(scores)") {
      $0.role == .student ? "another answer" : $0.distinctText
    }
    let judgments = run.events.jobs.filter { $0.role == .judge && $0.label.index == 1 }
    #expect(judgments.count == 4 && Set(judgments.map(\.address)).count == distinct)
  }

  @Test("is asked again if its reply cannot be parsed, and both orders count", arguments: [0, 0.7])
  func retries(temperature: Double) async throws {
    let (run, outcome) = try await finished(
      instructions: 1, method: "iterations: 1, temperature: \(temperature)"
    ) { job in
      guard let (order, attempt) = job.judgment else { return job.distinctText }
      return order == .studentFirst ? "3 9" : attempt < 3 ? "hm" : "8 4"
    }
    // Identical requests would have got the first one's reply.
    #expect(run.count(of: .judge) == 4 && run.computed(by: .judge).count == 4)
    let expected = assess(
      teacherFirst: ScorePair(teacher: 8, student: 4),
      studentFirst: ScorePair(teacher: 9, student: 3), threshold: 0.33)
    #expect(outcome.assessments == [[Self.first: expected]])
  }

  @Test("has its scores taken as numbers, and not from the text")
  func typedScores() async throws {
    let run = try MemoryRun(TinyInputs(instructions: 1, method: judgingOnce))
    run.workers.reply = { job in
      var result = GenerationResult(saying: job.role == .judge ? "no numbers" : job.distinctText)
      if job.role == .judge { result.scores = JudgeScores(7.43, 2.08) }
      return result
    }
    let expected = assess(
      teacherFirst: ScorePair(teacher: 7.43, student: 2.08),
      studentFirst: ScorePair(teacher: 2.08, student: 7.43), threshold: 0.33)
    #expect(try await run.finish().assessments == [[Self.first: expected]])
  }

  @Test(
    "leaves an instruction unjudged if no reply can be parsed, or its jobs fail",
    arguments: ["no numbers", nil])
  func unjudged(reply: String?) async throws {
    let (_, outcome) = try await finished(instructions: 2) { job in
      job.role == .judge && job.label.index == 1 ? reply : job.distinctText
    }
    #expect(outcome.assessments[0][Self.first] == .unjudged(lastText: reply ?? ""))
    #expect(outcome.iterations[0].assessment?.judged == 1)
  }

  @Test(
    "skips an instruction that one of the models cannot answer",
    arguments: [ModelRole.student, .teacher])
  func unanswerable(role: ModelRole) async throws {
    let (_, outcome) = try await finished(instructions: 2) { job in
      job.role == role && job.label.index == 1 ? nil : job.distinctText
    }
    #expect(Array(outcome.assessments[0].keys) == [InstructionID(2)])
  }

  @Test("assesses all instructions before selecting, and only a sample in the last iteration")
  func lastAssessment() async throws {
    let (_, outcome) = try await finished(
      instructions: 120, method: "iterations: 2, min_new_instructions: 0, scores: agreement")
    #expect(outcome.assessments.map(\.count) == [120, 24])
    #expect(Set(outcome.assessments[1].keys.map { $0.number > 120 }) == [false, true])
  }

  @Test("aborts the run with a suggested fix if no reply has scores")
  func noScores() async throws {
    let error = await #expect(throws: Aborted.self) {
      try await finished(instructions: 2) { $0.role == .judge ? "hm" : $0.distinctText }
    }
    #expect(error?.description.contains("`method.scores: agreement`") == true)
  }
}

@Suite("Quarantined jobs")
struct QuarantineTests {
  @Test(
    "abort the run if a phase has no other, however small it is, and name their records",
    arguments: [(ModelRole.teacher, "answering 1"), (.student, "assessing 1")])
  func all(role: ModelRole, phase: String) async throws {
    let error = await #expect(throws: Aborted.self) {
      try await finished(instructions: 1) { $0.role == role ? nil : $0.distinctText }
    }
    let text = error?.description ?? ""
    #expect(text.hasPrefix("\(phase) has no usable results: 1 of 1 jobs"), "\(text)")
    #expect(text.contains("(record ") && !text.contains("method.scores"), "\(text)")
  }

  @Test("are sent again once they are discarded", arguments: [ModelRole.teacher, .judge])
  func resumed(role: ModelRole) async throws {
    let inputs = try TinyInputs(
      instructions: 2, data: "validation_size: 0,", method: judgingOnce + ", judge_attempts: 1")
    let run = try MemoryRun(inputs, Workers(saying: { $0.role == role ? nil : $0.distinctText }))
    let error = await #expect(throws: Aborted.self) { try await run.finish() }
    #expect(error?.description.contains("rerun the command to retry them") == true)

    let store = try RunStore(folder: run.folder)
    #expect(try store.discardQuarantinedJobs() == run.count(of: role))
    store.close()
    run.workers = Workers(saying: \.distinctText)
    #expect(try await run.finish().iterations.first?.assessment?.judged == 2)
  }
}

@Suite("Judge and augmentor")
struct RequestEconomyTests {
  /// The judge's trial takes 48 requests, and the last iteration's sample 40.
  private func run(
    _ method: String = "", iterations: Int = 2,
    reply: @escaping @Sendable (Job) -> String? = \.distinctText
  ) async throws -> (run: MemoryRun, outcome: Outcome) {
    try await finished(
      instructions: 70, method: "iterations: \(iterations), \(method)", reply: reply)
  }

  @Test("judge a small pool whole to find its failures, but only a sample in the last iteration")
  func sample() async throws {
    let (all, outcome) = try await run(iterations: 3)
    #expect(all.count(of: .judge) == 48 + 140 + 280 + 42)
    #expect(outcome.cachePool.count == 210 && all.events.warnings.isEmpty)
    #expect(try await run("min_new_instructions: 69").run.count(of: .judge) == 48 + 140 + 40)
  }

  @Test(
    "give way to agreement, with a warning, if the judge is useless or fails",
    arguments: [("9 2", 48, "than chance"), ("A dog.", 16, "no scores"), (nil, 16, "no scores")])
  func useless(reply: String?, requests: Int, warning: String) async throws {
    let (run, outcome) = try await run(iterations: 1) {
      $0.role == .judge ? reply : $0.distinctText
    }
    #expect(run.count(of: .judge) == requests && outcome.ends(with: .allIterations))
    #expect(run.events.warnings.count == 1 && run.hasWarned(warning))
    #expect(outcome.judgeTrial?.scores == "agreement" && outcome.assessments[0].count == 20)
  }

  @Test("constrain the replies of a judge that writes no scores")
  func constrained() async throws {
    let isFreeText = { @Sendable (job: Job) in
      job.role == .judge && job.request.generation?.form == .text
    }
    let (run, _) = try await run("scores: written") { isFreeText($0) ? "A dog." : $0.distinctText }
    #expect(run.events.jobs.count(where: isFreeText) == 8)
    #expect(run.count(of: .judge) == 8 + 48 + 140 + 40 && run.hasWarned("scores: expected"))
  }

  @Test("stop after the pilot if the augmentor writes no instructions")
  func pilot() async throws {
    let (run, outcome) = try await run { $0.role == .augmentor ? "" : $0.distinctText }
    #expect(run.count(of: .augmentor) == Pilot.size && run.hasWarned("no more requests"))
    #expect(outcome.ends(with: .nothingNew(afterIteration: 1)))
  }

  @Test("share an iteration's requests with the teacher")
  func limit() async throws {
    let (run, _) = try await run("scores: agreement, max_teacher_requests: 100") {
      $0.role == .augmentor ? $0.distinctText : "an answer"
    }
    #expect(run.count(of: .augmentor) == 15 && run.count(of: .teacher) == 70 + 15)
  }

  @Test("augment the difficult instructions first if the limit does not cover the easy ones")
  func difficultFirst() async throws {
    let method = "min_new_instructions: 0, scores: agreement, max_teacher_requests: 90"
    let (run, _) = try await run(method) { job in
      job.role != .augmentor && job.label.index > 10 ? "an answer" : job.distinctText
    }
    #expect(run.jobs(of: .newInstructions(iteration: 1)).map(\.label.index) == Array(1...10))
  }
}
