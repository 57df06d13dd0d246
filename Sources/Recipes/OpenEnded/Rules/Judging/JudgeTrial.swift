public import ComdData
public import ComdMessages
public import ComdSharedRules

/// The test of a judge before a run depends on it, which is not in the paper.
///
/// The judge compares the teacher's answer to an instruction with its answer to another one, in
/// both orders. If its replies have no scores, it is asked once more, with other constraints.
/// Agreement takes its place unless it prefers the matching answer significantly often.
///
/// Every decision is a function of the set of replies, so nothing else has to be stored.
public struct JudgeTrial: Hashable, Sendable {
  /// One request to the judge.
  public struct Question: Hashable, Sendable {
    /// The pair's index, from 0.
    public var pair: Int
    public var order: PresentationOrder
    /// 2 if the judge is asked in another way, because its first replies had no scores; else 1.
    public var attempt: Int

    /// Distinguishes the questions of a trial.
    public var index: Int {
      let judgmentsPerAttempt = 2 * JudgeTrial.pairsRange.upperBound
      return (attempt - 1) * judgmentsPerAttempt + 2 * pair + order.rawValue
    }
  }

  public struct Outcome: Hashable, Codable, Sendable {
    /// The source of scores in the settings, and the one that the run uses.
    public var configured: ScoreSource
    public var used: ScoreSource
    /// Of the last way in which the judge was asked.
    public var check: JudgeCheck
    /// The pairs whose wrong answer it scores about as high as the right one.
    public var acceptedWrongAnswers: Int

    /// A judge that gives 9 to every right answer and 8 to every wrong one can rank them, but would
    /// let any student agree with its teacher.
    public var isLenient: Bool { acceptedWrongAnswers > check.pairs / 3 }
  }

  /// With fewer pairs, the judge is not tested.
  public static let pairsRange = 12...24
  /// All pairs, in both orders, in both ways of asking.
  static let requestsMax = 4 * pairsRange.upperBound
  /// These are asked first, and show whether the replies have scores at all.
  public static let pilotPairs = 4

  private let configured: ScoreSource
  private var asked: Set<Question> = []
  /// The scores of the replies that have any.
  private var replies: [Question: ScorePair] = [:]

  public init(_ configured: ScoreSource) { self.configured = configured }

  /// Draws the pairs; none if there are too few. The teacher's answer to another instruction takes
  /// the student's place. That instruction has the same text where possible, so that the judge has
  /// to look at the image.
  ///
  /// - Parameters:
  ///   - count: the fewest pairs that are a test, and the most that are drawn.
  ///   - differ: whether another answer is a wrong one to the instruction.
  ///   - answer: returns the teacher's answer; nil if there is none.
  public static func pairs(
    of instructions: [Instruction], seed: UInt64, count: ClosedRange<Int> = pairsRange,
    differ: (AnswerPair) -> Bool = { similarity(of: $0.student, to: $0.teacher) < 0.7 },
    answer: (Instruction) throws -> String?
  ) rethrows -> [AnswerPair] {
    var random = SeededRandom(seed: seed, "judge trial")
    let sample = try random.shuffled(instructions).prefix(200).compactMap { instruction in
      try answer(instruction).map { (asked: instruction, answer: $0) }
    }
    var pairs: [AnswerPair] = []
    for (index, (asked, answer)) in sample.enumerated() where pairs.count < count.upperBound {
      let others = (sample[index...] + sample[..<index]).filter {
        asked.images.isEmpty ? $0.asked.text != asked.text : $0.asked.images != asked.images
      }
      let other = (others.filter { $0.asked.text == asked.text } + others).prefix(20)
        .map { AnswerPair(asked, teacher: answer, student: $0.answer) }.first(where: differ)
      if let other { pairs.append(other) }
    }
    return pairs.count < count.lowerBound ? [] : pairs
  }

  /// How the judge is asked in attempt 1 or 2.
  public func scores(attempt: Int) -> ScoreSource {
    attempt == 1 ? configured : configured == .expected ? .preference : .expected
  }

  /// Takes the judge's reply, which is nil if its job was quarantined.
  public mutating func receive(_ reply: GenerationResult?, to question: Question) {
    asked.insert(question)
    replies[question] = reply.flatMap {
      judgedScores($0.scores, text: $0.text, order: question.order)
    }
  }

  /// The requests to send once all earlier ones are answered; none when the trial is over.
  public func nextQuestions(pairs: Int) -> [Question] {
    for attempt in 1...2 {
      for count in [min(pairs, Self.pilotPairs), pairs] {
        let missing = (0..<count).flatMap { questions($0, attempt) }.filter { !asked.contains($0) }
        if !missing.isEmpty { return missing }
        if !check(attempt, pairs: count).isReadable { break }
        if count == pairs { return [] }
      }
    }
    return []
  }

  /// Nil if the judge was not tested. It is final when there are no `nextQuestions`.
  public var outcome: Outcome? {
    guard let attempt = (1...2).last(where: { self.check($0).pairs > 0 }) else { return nil }
    let check = self.check(attempt)
    let passes = check.isReadable && check.beatsChance
    let accepted = (0..<Self.pairsRange.upperBound).count { pair in
      let both = questions(pair, attempt).compactMap { replies[$0] }
      return both.count == 2 && judgeFindsAgreement(teacherFirst: both[0], studentFirst: both[1])
    }
    return Outcome(
      configured: configured, used: passes ? scores(attempt: attempt) : .agreement, check: check,
      acceptedWrongAnswers: accepted)
  }

  private func questions(_ pair: Int, _ attempt: Int) -> [Question] {
    PresentationOrder.allCases.map { Question(pair: pair, order: $0, attempt: attempt) }
  }

  private func check(_ attempt: Int, pairs: Int = pairsRange.upperBound) -> JudgeCheck {
    var check = JudgeCheck()
    for pair in 0..<pairs {
      let both = questions(pair, attempt)
      guard asked.isSuperset(of: both) else { continue }
      check.add(teacherFirst: replies[both[0]], studentFirst: replies[both[1]])
    }
    return check
  }
}

extension JudgeCheck {
  /// Whether at most a quarter of the pairs, and one more, had a reply without scores.
  fileprivate var isReadable: Bool { unread <= pairs / 4 + 1 }

  /// A one-sided sign test at the 5 % level, in the normal approximation.
  fileprivate var beatsChance: Bool { agreement >= 0.5 + 0.8224 / Double(pairs).squareRoot() }
}

extension JudgeTrial.Outcome: CustomStringConvertible {
  public var description: String {
    let undecided = check.tied + check.unread
    let result =
      "prefers the matching answer in \(check.agreed) of \(check.pairs) test pairs"
      + (undecided > 0 ? " (\(undecided) are ties or have no scores)" : "")
    if used != .agreement, isLenient {
      return "the judge \(result), but scores \(acceptedWrongAnswers) of the wrong answers almost "
        + "as high, so the verdict does not use it. To use a judge, set a stricter one as "
        + "`models.judge` in a new run"
    }
    if used == configured { return "the judge " + result }
    if used != .agreement {
      return "the judge's replies have no scores, so the run uses `scores: \(used)`, with which it "
        + result
    }
    let problem =
      check.isReadable
      ? result + ", which is not significantly better than chance"
      : "gives no scores, even when its reply is constrained"
    return "the judge \(problem). It gets no more requests: the run uses `scores: agreement`. "
      + "To use a judge, set a stronger one as `models.judge`"
  }
}

extension Seeds {
  public func judgeTrial(_ question: JudgeTrial.Question) -> UInt64 {
    let item = Int64(2 * question.pair + question.order.rawValue)
    return draw("judge check", item: item, attempt: question.attempt)
  }
}
