import ComdData

extension InstructionVerdict {
  /// What the measurements amount to.
  public enum Outcome: Sendable {
    case improved, worse
    /// The student is not clearly worse with another image.
    case guessing
    /// The student is not clearly worse with another image, but so few questions may hide that.
    case tooFewQuestions
    /// So many answers are not measured that they may hide a gain.
    case unmeasured
    /// The student is better than before, but no control shows that it uses the image.
    case uncontrolled
    case unchanged
  }

  /// On the annotated photographs of docs/results.md, the default students gain 8 to 10 points
  /// over their controls. A student is said to guess only if its interval excludes such a gain.
  private static let gainOfLookingStudent = 0.08

  public var outcome: Outcome {
    if hasImproved { return .improved }
    if overall.isWorse { return .worse }
    /// Whether so many answers are not measured that they may hide a gain over a baseline.
    func lacksJudge(baseline: Int?) -> Bool {
      !hasJudgedSample && 5 * ((unmeasuredAnswers ?? 0) + (baseline ?? 0)) > overall.questions
    }
    if let gain = overall.gainOverControl, !overall.usesImage {
      if lacksJudge(baseline: unmeasuredControlAnswers) { return .unmeasured }
      return gain.upper < Self.gainOfLookingStudent ? .guessing : .tooFewQuestions
    }
    if overall.isBetter { return .uncontrolled }
    return lacksJudge(baseline: unmeasuredAnswersBefore) ? .unmeasured : .unchanged
  }

  /// Whether the judged answers stand for all unmeasured ones.
  public var hasJudgedSample: Bool {
    (judgedQuestions ?? 0) >= Self.judgedSampleMin && answersWithoutScores == nil
  }
}
