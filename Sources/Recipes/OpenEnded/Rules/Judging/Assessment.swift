public import ComdMessages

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
  /// Malformed: a refusal, not a question, too long, truncated, or without choices.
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
