import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

/// Measures how difficult each instruction is for the student, from the judge's scores of the
/// teacher's and the student's answers. By default, short answers are compared without the judge.
struct Judge {
  private let run: RunContext
  private let inputs: RunInputs
  private let teacher: InstructionTeacher
  private let allowance: IterationAllowance

  private var method: Method { inputs.settings.method }

  init(_ run: RunContext, _ inputs: RunInputs, teacher: InstructionTeacher, data: InstructionData) {
    self.run = run
    self.inputs = inputs
    self.teacher = teacher
    allowance = data.allowance
  }

  /// Records an `Assessment` of each instruction in a sample: see `store.assessments(iteration:)`.
  ///
  /// - Source: Li et al. 2023, section 3.3.2.
  func assessDifficulty(for student: Digest, on pools: Pools, iteration: Int) async throws {
    let scores = try await testedScoreSource(on: pools)
    try await run.phase(.assessing(iteration)) {
      var sample = method.instructionsToAssess(in: iteration, pools: pools)
      if scores != .agreement, let affordable = try allowance.assessments(in: iteration, pools) {
        sample = try beginning(of: sample, withJudgedAtMost: affordable)
      }
      try await scoreAnswers(to: sample, by: scores, iteration: iteration, areNeeded: true) {
        [inputs] in inputs.requests.answer(of: student, to: $0, iteration: iteration)
      }
    }
  }

  /// Like `assessDifficulty`, with greedy answers to instructions that the student has neither
  /// chosen nor been trained on. The phase's fact is the size of the sample.
  ///
  /// Nothing depends on the outcome, so neither a limit nor a failing judge ends the run here. The
  /// judge gets no trial of its own: unless it has passed the verdict's, long answers are left out.
  ///
  /// - Parameter sample: in random order.
  func compare(_ student: Digest, on sample: [Instruction], of pools: Pools, iteration: Int)
    async throws
  {
    let _: Int = try await run.phase(.assessing(iteration)) {
      let scores = try method.verdictScores(after: run.store.verdictReserve().trial)
      var compared = try sample.filter { try teacher.storedAnswer(to: $0).map(isRefusal) == false }
      if scores == nil {
        compared = try compared.filter { try answerForJudge(to: $0) == nil }
      } else {
        let affordable = try allowance.comparisons(in: iteration, pools)
        compared = try beginning(of: compared, withJudgedAtMost: affordable)
      }
      try await scoreAnswers(
        to: compared, by: scores ?? .agreement, iteration: iteration, areNeeded: false
      ) { [inputs] in inputs.requests.greedyAnswer(of: student, to: $0) }
      return sample.count
    }
  }

  /// Has the student answer the instructions, and records the scores of both models' answers.
  ///
  /// An instruction is judged as soon as the student has answered it, so that the judge and the
  /// student work at the same time.
  ///
  /// - Parameters:
  ///   - areNeeded: whether to throw if a limit is reached, or if too many requests fail.
  ///   - request: asks the student.
  private func scoreAnswers(
    to sample: [Instruction], by scores: ScoreSource, iteration: Int, areNeeded: Bool,
    request: @escaping (Instruction) -> GenerationRequest
  ) async throws {
    var assessments = try AssessmentLog(run, iteration: iteration)
    let unanswered = try run.store.unansweredInstructions()
    // In id order, the instructions about an image follow each other, and share its KV cache.
    let remaining = sample.sorted { $0.id < $1.id }.filter {
      !assessments.contains($0.id) && !unanswered.contains($0.id)
    }
    let byID = Dictionary(uniqueKeysWithValues: remaining.map { ($0.id, $0) })

    let studentArray = JobArray.studentAnswers(iteration: iteration)
    let studentRequests = Requests(studentArray, about: remaining[...], request)
    let stream = run.stream(
      studentRequests, as: Stage("Assessing the student", unit: "instructions"),
      toleratesFailures: !areNeeded)
    var pending = PendingAssessments(inputs, scores: scores, iteration: iteration, on: stream)
    // The status also counts the judgments of those answers that have not arrived yet.
    let judgmentsPerAnswer = scores == .agreement ? 0 : PresentationOrder.allCases.count
    stream.dependent = remaining.count * judgmentsPerAnswer

    while let reply = try await stream.next() {
      let id = InstructionID(Int64(reply.label.index))
      if reply.label.array == studentArray {
        stream.dependent -= judgmentsPerAnswer
        guard let pair = try pair(of: byID[id], with: reply.result) else { continue }
        if let assessment = assessmentWithoutJudge(of: pair, scores: scores) {
          try assessments.add(assessment, of: id)
        } else {
          pending.askInBothOrders(about: pair)
        }
      } else if let assessment = pending.receive(reply) {
        try assessments.add(assessment, of: id)
      }
    }
    try assessments.flush()
    if let limit = stream.limit { try run.store.setFact(Fact.reachedLimit, limit.name) }
    if areNeeded { try await requireSomeScores(in: assessments, naming: studentRequests) }
    try assessments.finish()
  }

  /// The sample up to where the limit on requests allows no further judgment. Going on with only
  /// the short answers would bias it.
  private func beginning(of sample: [Instruction], withJudgedAtMost count: Int) throws
    -> [Instruction]
  {
    var remaining = count
    return try sample.prefix { instruction in
      if try answerForJudge(to: instruction) != nil { remaining -= 1 }
      return remaining >= 0
    }
  }

  /// The teacher's answer; nil if it has none, or if the judge is not asked about such an answer.
  private func answerForJudge(to instruction: Instruction) throws -> String? {
    guard let answer = try teacher.storedAnswer(to: instruction) else { return nil }
    return needsJudge(ReferenceAnswer(answer, to: instruction.text)) ? answer : nil
  }

  private func needsJudge(_ answer: ReferenceAnswer) -> Bool {
    method.judgesShortAnswers || !answer.isShort
  }

  /// Nil if either model has no answer.
  private func pair(of instruction: Instruction?, with student: GenerationResult?) throws
    -> AnswerPair?
  {
    guard let instruction, student != nil else { return nil }
    guard let teacherAnswer = try teacher.storedAnswer(to: instruction) else { return nil }
    return AnswerPair(instruction, teacher: teacherAnswer, student: student.answer)
  }

  /// Compares the answers directly if they are short or the same, or if the run has no judge. An
  /// answer that only a reader could compare then counts as a failure.
  ///
  /// - Returns: nil if the judge has to be asked.
  private func assessmentWithoutJudge(of pair: AnswerPair, scores: ScoreSource) -> Assessment? {
    let reference = ReferenceAnswer(pair.teacher, to: pair.instruction.text)
    let areSame = similarity(of: pair.student, to: pair.teacher) == 1
    if scores != .agreement, needsJudge(reference), !areSame { return nil }
    let direct = agreementScores(reference.match(pair.student) == .same ? 1 : 0)
    return assess(teacherFirst: direct, studentFirst: direct, threshold: method.threshold)
  }

  /// Throws if the phase has sent requests, and yet no instruction has scores.
  private func requireSomeScores(in assessments: AssessmentLog, naming requests: Requests)
    async throws
  {
    if assessments.judged > 0 { return }
    let summary = await run.summary(naming: [requests])
    if summary.ended == 0 { return }
    if summary.quarantined == summary.ended { throw RunFailure.noUsableResults(summary) }
    throw RunFailure.noUsableResults(
      summary,
      advice: "No reply of the judge contains scores. Start a new run with a larger "
        + "`models.judge`, or with `method.scores: agreement`, which needs no judge. ")
  }

  // MARK: The judge's trial

  /// Tests the judge before the first assessment, which is not in the paper: see `JudgeTrial`.
  ///
  /// - Returns: the configured source of scores, or the one that takes its place.
  private func testedScoreSource(on pools: Pools) async throws -> ScoreSource {
    let configured = inputs.settings.method.scores
    guard method.checksJudge, configured != .agreement else { return configured }
    let result = try await run.once(RunPhase.checkingJudge.name) {
      let earlier = try run.store.verdictReserve().trial
      if let pairs = earlier?.outcome?.check.pairs, pairs >= JudgeTrial.pairsRange.lowerBound {
        return JudgeTrialResult(outcome: earlier?.outcome)
      }
      guard try allowance.coversJudgeTrial(after: pools) else {
        inputs.log.notice(
          "the request limit is too low for a judge, so answers are compared without one")
        return JudgeTrialResult(isUnaffordable: true)
      }
      guard pools.cache.count >= JudgeTrial.pairsRange.lowerBound else { return JudgeTrialResult() }
      try await run.enter(.checkingJudge)
      let pairs = try JudgeTrial.pairs(of: pools.cache, seed: method.seed, answer: answerForJudge)
      // A limit says nothing about the judge.
      return try await run.testJudge(on: pairs, as: .judgeTrial, maxMissing: 0, inputs)
    }
    return result.scores(insteadOf: configured)
  }
}

extension RunContext {
  /// Runs a `JudgeTrial`, and tells the user its outcome.
  ///
  /// - Parameters:
  ///   - maxMissing: see `ask`.
  ///   - maxRequests: the trial ends before it would exceed these.
  func testJudge(
    on pairs: [AnswerPair], as array: JobArray, maxMissing: Int? = nil, maxRequests: Int = .max,
    _ inputs: RunInputs
  ) async throws -> JudgeTrialResult {
    var trial = JudgeTrial(inputs.settings.method.scores)
    var sent = 0
    while case let questions = trial.nextQuestions(pairs: pairs.count), !questions.isEmpty {
      sent += questions.count
      if sent > maxRequests { break }
      let requests = Requests(array, for: questions, index: \.index) { [trial] question in
        inputs.requests.judgment(
          of: pairs[question.pair], for: question, scores: trial.scores(attempt: question.attempt))
      }
      // A judge that fails is an outcome of the trial, and no reason to abort the run.
      try await ask(
        requests, as: Stage("Testing the judge"), toleratesFailures: true, maxMissing: maxMissing)
      let replies = try store.results(of: array)
      for question in questions { trial.receive(replies[question.index], to: question) }
    }
    if let outcome = trial.outcome {
      let hasProblem = outcome.used != outcome.configured || outcome.isLenient
      await show(hasProblem ? .warning("\(outcome)") : .notice("\(outcome)"))
    }
    return JudgeTrialResult(outcome: trial.outcome)
  }
}

/// The stored outcome of the judge's trial.
struct JudgeTrialResult: Codable {
  /// Nil if there were too few pairs to test the judge.
  var outcome: JudgeTrial.Outcome?
  /// The limit on requests does not cover a judge.
  var isUnaffordable = false

  /// The source of scores that the run uses.
  func scores(insteadOf configured: ScoreSource) -> ScoreSource {
    isUnaffordable ? .agreement : outcome?.used ?? configured
  }
}

extension JudgeTrialResult {
  /// A run's folder is untrusted, and the report adds these numbers.
  init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: CodingKeys.self)
    outcome = try container.decodeIfPresent(JudgeTrial.Outcome.self, forKey: .outcome)
    isUnaffordable = try container.decodeIfPresent(Bool.self, forKey: .isUnaffordable) ?? false
    guard let check = outcome?.check else { return }
    let counts = [check.pairs, check.agreed, check.tied, check.unread]
    guard counts.allSatisfy((0...JudgeTrial.pairsRange.upperBound).contains) else {
      throw DecodingError.dataCorruptedError(
        forKey: .outcome, in: container, debugDescription: "a number of pairs is out of range")
    }
  }
}
