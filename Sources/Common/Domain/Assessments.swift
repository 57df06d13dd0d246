/// The judge's score scale, from worst to best.
public let scoreScale = 1...10
/// `scoreScale` as a continuous range, for means and expected values.
public let scoreRange = Double(scoreScale.lowerBound)...Double(scoreScale.upperBound)

/// The two scores from one judgement, each within `scoreRange`: eq. 5 in one order.
public struct ScorePair: Hashable, Sendable {
  public var teacher: Double
  public var student: Double
  public init(teacher: Double, student: Double) {
    self.teacher = teacher
    self.student = student
  }
}

/// The result of judging one instruction in one iteration, in both orders.
public enum Assessment: Hashable, Sendable {
  /// Scores in both orders; `difficulty` is eq. 6 on the means.
  case judged(teacherFirst: ScorePair, studentFirst: ScorePair, difficulty: Double, difficult: Bool)
  /// In at least one order, no reply could be parsed within the allowed attempts. Holds the judge's
  /// last reply.
  case unjudged(lastText: String)
}

/// Why a proposed instruction was not admitted to the pools.
public enum ProposalRejection: Error, Hashable, Sendable {
  case empty
  /// Malformed: several lines, no letter or digit, too long, truncated, or without choices.
  case form(String)
  /// Its ROUGE-L F-measure with an instruction about the same image is at or above the limit.
  case tooSimilar(to: InstructionID, rougeL: Double)
  /// The job itself failed on every worker that tried.
  case failed
}

/// The outcome of a request for a new instruction.
public enum ProposalOutcome: Hashable, Sendable {
  case admitted(InstructionID)
  case rejected(ProposalRejection)
}
