import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// Has the judge compare the validation answers that only a reader can compare with the teacher's.
///
/// The judge scores both answers in both orders, as in the paper. It has to pass a `JudgeTrial`
/// first, and gets a fifth of the request limit, which may cover only a random sample. If that is
/// too little for a relative score, it gets the rest from requests that training has not needed.
struct VerdictJudge {
  /// What is decided before the teacher answers the training data.
  struct Reserve: Codable {
    /// The requests that training data may not use.
    var requests = 0
    /// Nil if the judge has not been tested.
    var trial: JudgeTrialResult?
  }

  /// The checks of an endpoint, and its first replies in a format that it then drops, also count.
  private static let overheadRequests = 4
  private static let requestsPerAnswer = PresentationOrder.allCases.count
  private static let trialPairs = JudgeTrial.pilotPairs...JudgeTrial.pairsRange.lowerBound

  private let run: RunContext
  private let inputs: RunInputs
  private let data: InstructionData

  private var method: Method { inputs.settings.method }

  init(_ run: RunContext, _ inputs: RunInputs, data: InstructionData) {
    self.run = run
    self.inputs = inputs
    self.data = data
  }

  /// Keeps requests back if the first evaluation shows that many answers will need the judge, and
  /// the judge passes its trial. For a few answers, the limit's spare requests are enough.
  func reserveRequests() async throws {
    guard data.plan.requests != nil, inputs.settings.method.scores != .agreement else { return }
    let _: Reserve = try await run.once(RunPhase.judging(0).name) {
      let rows = try ValidationAnswers(inputs, plan: data.plan).rows
      let needy = rows.filter { !$0.reference.isShort || !$0.undecided.isEmpty }
      let available = Self.reserveMax(of: data.plan, method)
      guard 10 * needy.count > rows.count, isWorthTesting(available, on: needy) else {
        return Reserve()
      }

      try await run.enter(.judging(0))
      var reserve = Reserve(trial: try await testJudge(on: rows, within: available))
      reserve.requests = try run.store.jobCount(of: .validationJudgeTrial)
      if method.verdictScores(after: reserve.trial) != nil {
        // Each iteration's student and the control will answer, too.
        let answers = needy.reduce(0) { $0 + ($1.reference.isShort ? 1 : method.iterations + 2) }
        reserve.requests = min(available, reserve.requests + Self.requestsPerAnswer * answers)
        await run.show(
          .notice(
            "\(needy.count) of the \(rows.count) validation questions need the judge, so the "
              + "verdict takes up to \(reserve.requests) requests of the limit"))
      }
      return reserve
    }
  }

  /// Stores the `ValidationAnswers.Judgment`s for the verdict, if any answer needs one.
  func judgeUndecidedAnswers() async throws {
    let answers = try ValidationAnswers(inputs, plan: data.plan)
    let needy = answers.rows.filter { !$0.undecided.isEmpty }
    guard answers.savedIteration != nil, !needy.isEmpty, inputs.settings.method.scores != .agreement
    else {
      return
    }
    let iteration = answers.lastIteration
    let _: [ValidationAnswers.Judgment] = try await run.phase(.judging(iteration)) {
      let earlier = try run.store.verdictReserve().trial ?? loopTrial()
      let available = try await run.once("requests for judging \(iteration)") {
        let used = try earlier == nil ? 0 : run.store.jobCount(of: .validationJudgeTrial)
        let remaining = try data.allowance.remaining(after: iteration)
        let least = hasLongAnswers(needy) ? Self.requestsForRelativeScore : 0
        return min(max(least, Self.share(method)) - used, remaining ?? .max)
      }
      var trial = earlier
      var remaining = available
      if trial == nil, isWorthTesting(available, on: needy) {
        trial = try await testJudge(on: answers.rows, within: available)
        remaining -= try run.store.jobCount(of: .validationJudgeTrial)
      }
      guard let scores = method.verdictScores(after: trial) else { return [] }

      // All answers to a question are judged or none, so that their differences are paired.
      var random = SeededRandom(seed: method.seed, "judged validation questions")
      let sample = random.shuffled(needy).prefix { row in
        remaining -= Self.requestsPerAnswer * row.undecided.count
        return remaining >= 0
      }
      return try await judge(
        sample.sorted { $0.item < $1.item }, scores: scores, iteration: iteration)
    }
  }

  /// An answer stays undecided if a reply has no scores, or if the limit has declined its request.
  private func judge(_ rows: [ValidationAnswers.Row], scores: ScoreSource, iteration: Int)
    async throws -> [ValidationAnswers.Judgment]
  {
    let asked = rows.flatMap { row in row.undecided.map { (row: row, position: $0) } }
    let lists = PresentationOrder.allCases.map { order in
      Requests(.validationJudgments(iteration: iteration, order: order), count: asked.count) {
        "\(asked[$0].row.item + 1) of \(RunReport.validationSet)"
      } request: { [inputs] index in
        let (row, position) = asked[index]
        let pair = AnswerPair(
          row.instruction, teacher: row.reference.text, student: row.answers[position].text)
        return inputs.requests.judgment(
          of: pair, order: order, scores: scores, iteration: 0, attempt: 1)
      }
    }
    let stage = Stage("Judging validation answers")
    if let limit = try await run.ask(lists, as: stage, toleratesFailures: true) {
      try run.store.setFact(Fact.reachedLimit, limit.name)
    }

    func pairs(_ order: PresentationOrder) throws -> [Int: ScorePair] {
      try run.store.results(of: .validationJudgments(iteration: iteration, order: order))
        .compactMapValues { judgedScores($0.scores, text: $0.text, order: order) }
    }
    let teacherFirst = try pairs(.teacherFirst)
    let studentFirst = try pairs(.studentFirst)
    return asked.enumerated().map { index, answer in
      var judgment = ValidationAnswers.Judgment(item: answer.row.item, position: answer.position)
      if let one = teacherFirst[index], let other = studentFirst[index] {
        judgment.agrees = judgeFindsAgreement(teacherFirst: one, studentFirst: other)
        let means = meanScores(teacherFirst: one, studentFirst: other)
        judgment.score = means.student
        judgment.teacherScore = means.teacher
      }
      return judgment
    }
  }

  // MARK: The judge's trial

  /// The most requests for the verdict, including the trial.
  private static func share(_ method: Method) -> Int {
    method.maxTeacherRequests.map { $0 / 5 - overheadRequests } ?? .max
  }

  /// The most that training data gives up for the verdict.
  static func reserveMax(of plan: InstructionPlan, _ method: Method) -> Int {
    guard let total = plan.requests?.total, method.scores != .agreement else { return 0 }
    return max(0, min(share(method), total / 3))
  }

  /// Those for three answers to the fewest questions, if the trial takes a quarter.
  static let requestsForRelativeScore =
    3 * requestsPerAnswer * InstructionVerdict.Sentences.questionsMin * 4 / 3

  private func hasLongAnswers(_ needy: [ValidationAnswers.Row]) -> Bool {
    let long = needy.count { !$0.reference.isShort }
    return long >= InstructionVerdict.Sentences.questionsMin && 2 * long > needy.count
  }

  /// Whether these requests cover the smallest trial, and the smallest sample after it.
  private func isWorthTesting(_ requests: Int, on needy: [ValidationAnswers.Row]) -> Bool {
    if hasLongAnswers(needy) { return requests >= Self.requestsForRelativeScore }
    let pairs =
      (method.checksJudge ? Self.trialPairs.lowerBound : 0) + InstructionVerdict.judgedSampleMin
    return requests >= Self.requestsPerAnswer * pairs
  }

  /// The wrong answers are the teacher's own, to questions about other images. The trial takes
  /// about a quarter of the requests, unless they are many or very few.
  private func testJudge(on rows: [ValidationAnswers.Row], within requests: Int) async throws
    -> JudgeTrialResult
  {
    guard method.checksJudge else { return JudgeTrialResult() }
    let affordable = requests / 4 / Self.requestsPerAnswer
    let fewest = Self.trialPairs.lowerBound
    let most = max(fewest, min(affordable, Self.trialPairs.upperBound))
    let references = Dictionary(uniqueKeysWithValues: rows.map { ($0.item, $0.reference) })
    let pairs = JudgeTrial.pairs(
      of: rows.map(\.instruction), seed: method.seed, count: fewest...most,
      differ: { references[$0.instruction.id.jobIndex]?.match($0.student) != .same },
      answer: { references[$0.id.jobIndex]?.text })
    return try await run.testJudge(
      on: pairs, as: .validationJudgeTrial, maxRequests: requests, inputs)
  }

  /// The trial before the first assessment; nil if there was none.
  private func loopTrial() throws -> JudgeTrialResult? {
    let trial: JudgeTrialResult? = try run.store.value(RunPhase.checkingJudge.name)
    return trial?.outcome == nil ? nil : trial
  }
}

extension Method {
  /// How the verdict's judge is asked; nil if it has not passed its trial, or is too lenient.
  func verdictScores(after trial: JudgeTrialResult?) -> ScoreSource? {
    if trial?.outcome?.isLenient == true { return nil }
    let used = checksJudge ? trial?.outcome?.used : scores
    return used == .agreement ? nil : used
  }
}

extension RunStore {
  /// It is empty until it is decided.
  func verdictReserve() throws -> VerdictJudge.Reserve {
    var reserve: VerdictJudge.Reserve = try value(RunPhase.judging(0).name) ?? .init()
    // A run's folder is untrusted.
    reserve.requests = min(
      max(0, reserve.requests), TaskSettings.maxTeacherRequestsRange.upperBound)
    return reserve
  }
}
