extension InstructionVerdict {
  /// The saved student beside that of the run from which this one has grown, on that run's
  /// validation questions. `before` is the earlier student, and no judge has read its answers.
  public struct EarlierStudent: Codable, Equatable, Sendable {
    /// Absent if nearly all answers are long.
    public var agreement: Agreement?
    /// Absent if few are.
    public var rougeL: Agreement?

    /// Nil without questions.
    ///
    /// - Parameter questions: each has the earlier student's answer, and then the saved one's.
    public init?(_ questions: [Question]) {
      guard let verdict = InstructionVerdict(questions, requests: [0, 0], iteration: 1) else {
        return nil
      }
      rougeL = verdict.sentences?.rougeL
      agreement = rougeL == nil ? verdict.overall : verdict.shortAnswers?.overall
    }
  }
}
