import ClusterFixtures
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Testing

extension Workers {
  /// Plausible workers. The teacher's answers have three words, or seven if they are long.
  fileprivate init(answeringAtLength isLong: @escaping @Sendable (Job) -> Bool) {
    self.init(reply: { job in
      var result = job.plausibleResult
      if job.role == .teacher, isLong(job) { result.text += " stands beside bulky wooden goods" }
      return result
    })
  }
}

extension MemoryRun {
  /// The requests that count toward the limit.
  fileprivate var paidRequests: Int { events.jobs.count { $0.role != .student } }

  fileprivate func judged(in iteration: Int, _ order: PresentationOrder) -> [Int] {
    jobs(of: .judgments(iteration: iteration, order: order, attempt: 1)).map(\.label.index).sorted()
  }
}

@Suite("A run with a few instructions and many images")
struct FewInstructionsTests {
  /// A list of 4 takes 5 requests with its answers. Validation gets 60, and each iteration 170.
  private func run(data: String = "") throws
    -> MemoryRun
  {
    try MemoryRun(
      TinyInputs(
        instructions: 8, unusedImages: 100, data: data,
        method: "iterations: 2, max_teacher_requests: 400, scores: agreement"))
  }

  private func validationImages(of run: MemoryRun) -> [Digest] {
    run.jobs(of: .evaluation(.teacher, set: 0, iteration: 0)).compactMap(\.request.image)
  }

  @Test("completes its first pool and its validation set with questions about unused images")
  func completion() async throws {
    let run = try run()
    let outcome = try await run.finish()
    #expect(run.events.phases.first == .augmenting(0))
    #expect(outcome.tuningPools.map(\.count) == [8 + 129, 136])
    #expect(outcome.cachePool.prefix(8).map(\.text) == (0..<8).map { "question \($0)" })
    // Each list has an image of its own.
    #expect(Set(outcome.cachePool.flatMap(\.images)).count == 8 + 33 + 34)
    #expect(validationImages(of: run).count == 48)
    #expect(run.paidRequests == 400)
    // The report counts every proposal, although there are only eight sources.
    #expect(outcome.iterations.first?.augmentation?.accepted == 136)
  }

  @Test("trains on no validation image, even when the unused images run out")
  func heldOut() async throws {
    let inputs = try TinyInputs(
      instructions: 50, unusedImages: 20, method: "iterations: 2, max_teacher_requests: 400")
    let run = try MemoryRun(inputs)
    let trainedOn = Set(try await run.finish().cachePool.flatMap(\.images))
    let heldOut = Set(validationImages(of: run))
    #expect(heldOut.count == 10 + 4 && trainedOn.count == 40 + 16)
    #expect(heldOut.isDisjoint(with: trainedOn))
  }

  @Test("keeps a validation size that the user has set", arguments: [0, 2])
  func validationSize(size: Int) async throws {
    let run = try run(data: "validation_size: \(size),")
    let outcome = try await run.finish()
    #expect(validationImages(of: run).count == size)
    #expect((outcome.instructionVerdict == nil) == (size == 0))
  }

  @Test("writes most new instructions from those that the student fails at")
  func failures() async throws {
    let run = try run()
    run.workers = Workers { job in
      if job.role == .augmentor { return job.plausibleResult.text }
      return job.role == .student && job.label.index > 100 ? "blue" : "red"
    }
    let written = try #require(await run.finish().tuningPools.last)
    let fromFailures = written.count { instruction in
      guard case .augmented(let source, _) = instruction.lineage else { return false }
      return source.number > 100
    }
    #expect(written.count == 136 && fromFailures == 102)
  }

  @Test("reports a verdict on its best student, with the requests that each student has taken")
  func verdict() async throws {
    let run = try run()
    let agreeing: [JobArray: Int] = [
      .evaluation(.student, set: 0, iteration: 0): 12,
      .evaluation(.student, set: 0, iteration: 1): 48,
      .evaluation(.student, set: 0, iteration: 2): 24,
      .evaluation(.studentBlind, set: 0, iteration: 1): 6,
      .evaluation(.studentControl, set: 0, iteration: 1): 18,
    ]
    run.workers = Workers { job in
      if job.role == .augmentor { return job.plausibleResult.text }
      if job.role == .teacher { return "<think>It is not blue.</think>Red." }
      return job.label.index < agreeing[job.label.array, default: 0] ? "red" : "blue"
    }
    let outcome = try await run.finish()
    let verdict = try #require(outcome.instructionVerdict)
    #expect(verdict.iteration == 1 && outcome.savedIteration == 1)
    #expect(verdict.curve.map(\.agreement.value) == [0.25, 1, 0.5])
    #expect(verdict.curve.map(\.requests) == [0, 170, 340])
    #expect(verdict.overall.isBetter && verdict.withoutImages == 0.125)
    #expect(verdict.overall.control?.value == 0.375 && verdict.hasImproved)
    #expect(verdict.overall.matchedControl?.value == 0)
    let controls = run.jobs(of: .evaluation(.studentControl, set: 0, iteration: 1))
    #expect(controls.count == 4 * 48)
    #expect(verdict.images == 12 && verdict.augmentedQuestions == 48 && verdict.longAnswers == 0)
    #expect(verdict.skills.map(\.name) == ["recognition"])
    #expect(verdict.learned.first?.teacher == "Red.")
  }
}

@Suite("A limit on requests", .timeLimit(.minutes(20)))
struct RequestLimitTests {
  @Test(
    "covers teacher, judge and augmentor together, and is mostly used",
    arguments: MethodPreset.allCases,
    [(limit: 300, iterations: 1), (limit: 300, iterations: 3), (limit: 700, iterations: 3)])
  func total(preset: MethodPreset, size: (limit: Int, iterations: Int)) async throws {
    // The paper's rule writes at most one instruction from each, so it needs more to begin with.
    let share = size.limit / size.iterations
    let inputs = try TinyInputs(
      instructions: preset == .paper ? share : share / 2, unusedImages: 100,
      method: """
        preset: \(preset.rawValue), iterations: \(size.iterations), \
        max_teacher_requests: \(size.limit)
        """)
    for isLong in [false, true] {
      let run = try MemoryRun(inputs, Workers(answeringAtLength: { _ in isLong }))
      #expect(try await run.finish().ends(with: .allIterations))
      let expected = (size.limit * 4 / 5)...size.limit
      #expect(expected.contains(run.paidRequests), "\(run.paidRequests), long answers: \(isLong)")
    }
  }

  @Test("covers the retries of a judge")
  func retries() async throws {
    let inputs = try TinyInputs(
      instructions: 40, hasJudge: true,
      method: "iterations: 2, max_teacher_requests: 300, judge_attempts: 3, check_judge: false")
    let run = try MemoryRun(inputs)
    run.workers.reply = { job in
      guard let attempt = job.judgment?.attempt, attempt < 3 else { return job.plausibleResult }
      return GenerationResult(saying: "hm")
    }
    try await run.finish()
    #expect(run.events.jobs.contains { $0.judgment?.attempt == 3 })
    #expect(run.paidRequests <= 300)
  }

  @Test("leaves room to test and to use a configured judge, even on short answers")
  func configuredJudge() async throws {
    let inputs = try TinyInputs(
      instructions: 30, hasJudge: true, method: "iterations: 2, max_teacher_requests: 200")
    let run = try MemoryRun(inputs)
    #expect(try await run.finish().judgeTrial?.scores == "expected")
    #expect(run.jobs(of: .judgeTrial).count == 48)
    #expect((1...2).map { run.judged(in: $0, .studentFirst).count } == [10, 20])
    let judges = Set(run.computed(by: .judge).map(\.request.model))
    #expect(judges.isDisjoint(with: run.computed(by: .teacher).map(\.request.model)))
    #expect(run.paidRequests <= 200)
  }

  @Test(
    "that is low is not spent on a judge that the user has not asked for", arguments: [200, 500])
  func defaultJudge(limit: Int) async throws {
    let inputs = try TinyInputs(
      instructions: 30, method: "iterations: 2, max_teacher_requests: \(limit)")
    let run = try MemoryRun(inputs, Workers(answeringAtLength: { _ in true }))
    #expect(try await run.finish().assessments.count == 2)
    let isLow = limit == 200
    #expect(run.jobs(of: .judgeTrial).count == (isLow ? 0 : 48))
    #expect(run.judged(in: 1, .teacherFirst).isEmpty == isLow)
    #expect(run.said.lines.contains { $0.contains("too low for a judge") } == isLow)
  }
}

@Suite("Plain distillation, which is one iteration under a limit on requests")
struct PlainDistillationTests {
  private let method = "iterations: 1, max_teacher_requests: 500"

  @Test("asks more about its images if none is unused")
  func smallFolder() async throws {
    let run = try MemoryRun(TinyInputs(instructions: 50, method: method + ", scores: agreement"))
    // Each of 40 training images gets a list of 4, and 10 instructions are for validation.
    #expect(try await run.finish().cachePool.count == 40 + 160)
    #expect(run.paidRequests == 250)
  }

  @Test("pays a judge only if the user has configured one", arguments: [false, true])
  func judge(hasJudge: Bool) async throws {
    let inputs = try TinyInputs(instructions: 30, hasJudge: hasJudge, method: method)
    let run = try MemoryRun(inputs, Workers(answeringAtLength: { _ in true }))
    try await run.finish()
    #expect(run.count(of: .judge) == (hasJudge ? 48 + 40 : 0))
  }

  @Test("warns at its start if it will have no verdict", arguments: [0, 20])
  func noVerdict(unusedImages: Int) async throws {
    let run = try MemoryRun(TinyInputs(instructions: 8, unusedImages: unusedImages, method: method))
    let hasVerdict = try await run.finish().instructionVerdict != nil
    #expect(hasVerdict == (unusedImages > 0))
    #expect(run.said.lines.contains { $0.contains("will have no verdict") } == !hasVerdict)
  }
}

@Suite("The default judge")
struct DefaultJudgeTests {
  @Test("gets no request about short answers, which are compared directly")
  func short() async throws {
    let run = try MemoryRun(TinyInputs(instructions: 20))
    run.workers = Workers { job in
      if job.role == .teacher { return job.label.index <= 5 ? "No." : "Yes." }
      return "Yes, it is."
    }
    let assessment = try #require(await run.finish().iterations.first?.assessment)
    #expect(assessment.difficult == 5 && assessment.easy == 15)
    #expect(run.count(of: .judge) == 0)
  }

  @Test("compares the long answers, in both orders")
  func long() async throws {
    let workers = Workers(answeringAtLength: { $0.label.index % 2 == 1 })
    let run = try MemoryRun(TinyInputs(instructions: 6), workers)
    #expect(try await run.finish().assessments.map(\.count) == [6])
    for order in PresentationOrder.allCases { #expect(run.judged(in: 1, order) == [1, 3, 5]) }
  }

  @Test("sees the answers without their reasoning", arguments: [ModelRole.teacher, .student])
  func reasoning(role: ModelRole) async throws {
    let run = try MemoryRun(TinyInputs(instructions: 1))
    run.workers = Workers { job in
      if job.role == .judge { return job.distinctText }
      let reasoning = job.role == role ? "<think>a private thought</think>" : ""
      return reasoning
        + "this is what the \(job.role) says about bulky wooden goods on tall shelves"
    }
    try await run.finish()
    let prompts = run.computed(by: .judge).map(\.text)
    #expect(prompts.count { $0.contains("what the \(role) says") } == 2)
    #expect(!prompts.contains { $0.contains("private thought") })
  }
}
