extension InstructionVerdict {
  /// What the measurements amount to.
  public enum Outcome: Sendable {
    case improved, worse
    /// The student is not clearly worse with another image.
    case guessing
    /// So many answers are not measured that they may hide a gain.
    case unmeasured
    /// The student is better than before, but no control shows that it uses the image.
    case uncontrolled
    case unchanged
  }

  public var outcome: Outcome {
    if hasImproved { return .improved }
    if overall.isWorse { return .worse }
    /// Whether so many answers are not measured that they may hide a gain over a baseline.
    func lacksJudge(baseline: Int?) -> Bool {
      !hasJudgedSample && 5 * ((unmeasuredAnswers ?? 0) + (baseline ?? 0)) > overall.questions
    }
    if overall.control != nil, !overall.usesImage {
      return lacksJudge(baseline: unmeasuredControlAnswers) ? .unmeasured : .guessing
    }
    if overall.isBetter { return .uncontrolled }
    return lacksJudge(baseline: unmeasuredAnswersBefore) ? .unmeasured : .unchanged
  }

  /// Whether the judged answers stand for all unmeasured ones.
  public var hasJudgedSample: Bool {
    (judgedQuestions ?? 0) >= Self.judgedSampleMin && answersWithoutScores == nil
  }
}
