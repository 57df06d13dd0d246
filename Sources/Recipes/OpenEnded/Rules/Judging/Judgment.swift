public import ComdChat
public import ComdMessages
public import ComdSharedRules

/// The judging of one instruction in one iteration: collects replies and returns the next step.
/// It is discarded when that is `done`.
///
/// Each order is retried until its reply parses, for at most `attemptsMax` attempts, each with a
/// new seed (`Seeds.sampling`). If an order runs out of attempts, the instruction is unjudged and
/// the last reply is kept.
///
/// - Source: Li et al. 2023, section 3.3.2; Wang et al. 2023 for judging in both orders.
public struct JudgmentProgress: Hashable, Sendable {
  public enum Step: Hashable, Sendable {
    /// Send the judge a request in this order; attempts count from 1.
    case ask(PresentationOrder, attempt: Int)
    /// Wait for the reply in the other order.
    case wait
    /// Both replies were parsed, or one order failed permanently.
    case done(Assessment)
  }

  public let attemptsMax: Int
  public let threshold: Double
  private var scores: [PresentationOrder: ScorePair] = [:]

  public init(attemptsMax: Int, threshold: Double) {
    precondition(attemptsMax > 0, "at least 1 attempt expected, \(attemptsMax) given")
    self.attemptsMax = attemptsMax
    self.threshold = threshold
  }

  /// Handles a reply. `nil`, for a job that failed permanently, counts as an unparsable reply.
  ///
  /// - Parameter computed: the scores of a constrained reply, which is then not parsed.
  public mutating func receive(
    _ reply: String?, scores computed: JudgeScores? = nil, order: PresentationOrder, attempt: Int
  ) -> Step {
    if let reply, let pair = judgedScores(computed, text: reply, order: order) {
      scores[order] = pair
      guard let teacherFirst = scores[.teacherFirst], let studentFirst = scores[.studentFirst]
      else { return .wait }
      return .done(
        assess(teacherFirst: teacherFirst, studentFirst: studentFirst, threshold: threshold))
    }
    if scores[order] != nil { return .wait }
    if attempt < attemptsMax { return .ask(order, attempt: attempt + 1) }
    return .done(.unjudged(lastText: reply ?? ""))
  }
}

/// The scores of a judge's reply; nil if it has none.
///
/// - Parameters:
///   - scores: those computed from the distribution of a constrained reply.
///   - text: parsed only without `scores`: the judge wrote free text.
public func judgedScores(
  _ scores: JudgeScores?, text: String, order: PresentationOrder
) -> ScorePair? {
  scores?.pair(in: order) ?? parseJudgment(text, order: order)
}

extension ChatTemplate {
  /// The constraint on a judge's reply in this chat template.
  public func judgement(_ scores: ScoreSource) -> ReplyForm {
    switch scores {
    case .expected: .scores(lead: answerLead)
    case .preference: .preference(lead: answerLead)
    case .written, .agreement: .text
    }
  }
}
