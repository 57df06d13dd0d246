extension InstructionVerdict.Answer {
  private enum Keys: String, CodingKey { case text, agreement, gradedBy, score, teacherScore }

  /// A report of 3.0 names no grader, because rules have compared all of its answers.
  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: Keys.self)
    try self.init(
      fields.decode(String.self, forKey: .text),
      agreement: fields.decode(Double.self, forKey: .agreement),
      gradedBy: fields.decodeIfPresent(Grader.self, forKey: .gradedBy) ?? .rules)
    score = try fields.decodeIfPresent(Double.self, forKey: .score)
    teacherScore = try fields.decodeIfPresent(Double.self, forKey: .teacherScore)
  }
}
