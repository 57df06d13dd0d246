public import ComdBasics
public import ComdMessages

/// Where the teacher often disagrees with a zero-shot classifier of the class names, and which of
/// the two a person has found to be right. It is `verdict.second_opinion` in `report.json`.
///
/// Cross-validation cannot tell a weak teacher from meaningless names, because it rewards the
/// teacher's errors. A few human decisions about random disagreements can.
public struct SecondOpinion: Codable, Equatable, Sendable {
  public enum Source: String, Codable, Sendable { case teacher, names }

  /// A head of the classifier on which the two often disagree.
  public struct Field: Codable, Equatable, Sendable {
    public var name: String
    public var disagreements: Int
    /// The reviewed disagreements on which the teacher was right, and those on which the names
    /// were.
    public var teacherWins = 0
    public var nameWins = 0
    /// Whom the next student follows; absent until the review has enough decisions.
    public var winner: Source?
  }

  /// An image's class for each head, according to the teacher and to the names.
  public struct Answers: Sendable {
    public var teacher: [Int]
    /// It is nil for a head whose classes the text tower cannot tell apart.
    public var names: [Int?]

    public init(teacher: [Int], names: [Int?]) {
      self.teacher = teacher
      self.names = names
    }

    func disagree(on head: Int) -> Bool { names[head] != nil && names[head] != teacher[head] }

    /// The teacher's classes, except in these heads.
    func takingNames(in heads: [Int]) -> [Int] {
      var classes = teacher
      for head in heads { classes[head] = names[head] ?? teacher[head] }
      return classes
    }
  }

  /// Even good names disagree with a dataset's labels on up to about this fraction of the images.
  static let usualDisagreement = 0.15
  /// A review ends at this lead in each field, or else after `decisionsMax` images.
  ///
  /// - Source: the truncated sequential probability ratio test, Wald 1945.
  static let decisiveLead = 6
  public static let decisionsMax = 30

  /// Identifies the teacher, the prompt and the texts of the classes that were compared.
  public var subject: Digest
  /// The number of random images on which they were compared.
  public var images: Int
  public var fields: [Field]
  /// How many of the teacher's training answers were replaced by those of the names.
  /// Absent unless this run's student follows the names.
  public var overruledAnswers: Int?

  /// Returns nil if the two rarely disagree.
  public init?(on sample: [Answers], _ heads: ClassHeads, subject: Digest) {
    self.subject = subject
    images = sample.count
    fields = heads.heads.enumerated().compactMap { index, head in
      let count = sample.count { $0.disagree(on: index) }
      let isOften = Double(count) > Self.usualDisagreement * Double(sample.count)
      return isOften ? Field(name: head.name, disagreements: count) : nil
    }
    if fields.isEmpty { return nil }
  }

  public var isDecided: Bool { fields.allSatisfy { $0.winner != nil } }
  public var favorsNames: Bool { fields.contains { $0.winner == .names } }

  /// The answer that a review shows beside the teacher's. It differs only in `fields`.
  ///
  /// - Returns: nil if it would be the teacher's.
  public func alternative(to answers: Answers, _ heads: ClassHeads) -> String? {
    let classes = answers.takingNames(in: fields.compactMap(heads.index))
    return classes == answers.teacher ? nil : heads.answer(withClasses: classes)
  }

  /// The classes that the next student learns: those of each field's winner.
  ///
  /// Dropping the disputed images instead would lose the classes that the teacher always gets
  /// wrong.
  public func winningClasses(of answers: Answers, _ heads: ClassHeads) -> [Int] {
    answers.takingNames(in: fields.filter { $0.winner == .names }.compactMap(heads.index))
  }

  /// Counts a person's decision about the next random disagreement.
  ///
  /// - Parameters:
  ///   - label: the correct classes; nil if the person has not given them.
  ///   - isLast: whether no decision follows. The teacher then wins a tie, and also if the names
  ///     were right fewer than `decisiveLead` times, which is too little to overrule it.
  public mutating func record(_ answers: Answers, label: [Int]?, _ heads: ClassHeads, isLast: Bool)
  {
    for index in fields.indices where fields[index].winner == nil {
      if let label, let head = heads.index(of: fields[index]), answers.disagree(on: head) {
        if label[head] == answers.teacher[head] { fields[index].teacherWins += 1 }
        if label[head] == answers.names[head] { fields[index].nameWins += 1 }
      }
      let lead = fields[index].nameWins - fields[index].teacherWins
      if isLast || abs(lead) >= Self.decisiveLead {
        let haveNamesWon = lead > 0 && fields[index].nameWins >= Self.decisiveLead
        fields[index].winner = haveNamesWon ? .names : .teacher
      }
    }
  }

  /// The comparison without any decision.
  public var unreviewed: SecondOpinion {
    var opinion = self
    opinion.fields = fields.map { Field(name: $0.name, disagreements: $0.disagreements) }
    return opinion
  }

  /// What was found, and what follows from it.
  public var sentences: [String] {
    var all = fields.map { field in
      let place = field.name == ClassHeads.wholeAnswer ? "" : " about \(field.name.prefix(60))"
      let finding =
        "A zero-shot classifier, which knows only the class names, disagrees with the teacher"
        + "\(place) on \(field.disagreements) of \(images) images."
      if field.winner == nil { return finding }
      return finding + " In a review of these images, that classifier was right "
        + "\(field.nameWins) times, and the teacher \(field.teacherWins) times."
    }
    if let overruledAnswers {
      all.append(
        "The student has therefore learned the zero-shot answer for \(overruledAnswers) training "
          + "images, and its agreement with the teacher does not show how good it is.")
    } else if !isDecided {
      all.append(
        "That is common with technical class names, but it can also mean that the teacher is weak. "
          + "To find out after the run, check up to \(Self.decisionsMax) images with "
          + "`comd review RUN_FOLDER`.")
    } else if favorsNames {
      all.append(
        "The next student learns the zero-shot answers, if its run names this one in "
          + "--results-from.")
    }
    return all
  }
}

extension ClassHeads {
  fileprivate func index(of field: SecondOpinion.Field) -> Int? {
    heads.firstIndex { $0.name == field.name }
  }
}
