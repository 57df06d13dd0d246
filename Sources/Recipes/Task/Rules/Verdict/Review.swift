import ComdData

extension Verdict {
  /// A person's decisions where student and teacher disagree, on a random sample of images.
  ///
  /// Where the two agree, both are right or both are wrong, so the disagreements alone determine
  /// the difference between their accuracies.
  public struct Review: Codable, Equatable, Sendable {
    /// What a person has said about a disagreement.
    public enum Decision: Hashable, Sendable {
      case teacher, student, both, neither
      /// The person cannot tell who is right. That is no evidence for either model.
      case cannotTell

      public init(teacherIsRight: Bool, studentIsRight: Bool) {
        switch (teacherIsRight, studentIsRight) {
        case (true, true): self = .both
        case (true, false): self = .teacher
        case (false, true): self = .student
        case (false, false): self = .neither
        }
      }
    }

    /// An image of the sample, and what was decided about it.
    public struct Image: Sendable {
      public var teacher: String
      public var student: String
      /// This is nil if the two agree, or if nobody has decided yet.
      public var decision: Decision?

      public init(teacher: String, student: String, decision: Decision?) {
        self.teacher = teacher
        self.student = student
        self.decision = decision
      }

      /// The answer against which the student's classes are checked: the teacher's, unless the
      /// student's is known to be as good.
      fileprivate var expected: String {
        switch decision {
        case .student?, .both?, nil: student
        case .teacher?, .neither?, .cannotTell?: teacher
        }
      }
    }

    public enum Model: String, Codable, Sendable { case student, teacher }

    /// The images of the sample before the first disagreement that is not decided.
    public private(set) var images = 0
    public private(set) var decisions = 0
    /// The number of images on which only the student is right, and on which only the teacher is.
    public private(set) var wins = 0
    public private(set) var losses = 0
    /// The number of images on which the person could not tell. It is absent if there is none.
    public private(set) var cannotTell: Int?
    /// The 95 % confidence interval of the student's accuracy minus the teacher's. It holds
    /// whenever the person stops, also if that is because of the result, and whoever is right where
    /// the person could not tell.
    public private(set) var difference = -1.0...1.0
    /// The more accurate model. It is absent unless the interval shows which one that is.
    public private(set) var better: Model?
    /// True if the sample has images that were left after the difficult ones had been
    /// selected. It may then show that the student is not good enough, but not that it is.
    public var favorsStudent: Bool?
    /// All weak classes, whether they are significant or not, because the target may change later.
    fileprivate var weakClasses: [WeakClass]?
    /// The classes about which the person has sided with the student
    /// (`AnswerClasses.cleared(by:)`).
    fileprivate var clearedClasses: [String]?

    /// - Parameter sample: the images, in the order in which they were drawn.
    public init(_ task: ImageTask, _ sample: [Image]) {
      let known = sample.prefix { $0.decision != nil || task.agree($0.teacher, $0.student) }
      let decided = known.compactMap(\.decision)
      let unknown = decided.count { $0 == .cannotTell }
      images = known.count
      decisions = decided.count
      wins = decided.count { $0 == .student }
      losses = decided.count { $0 == .teacher }
      cannotTell = unknown > 0 ? unknown : nil
      let worst = sequentialPairedInterval(
        wins: wins, losses: losses + unknown, of: images, risk: 0.05)
      let best = sequentialPairedInterval(
        wins: wins + unknown, losses: losses, of: images, risk: 0.05)
      difference = worst.lowerBound...max(worst.lowerBound, best.upperBound)
      if difference.lowerBound > 0 {
        better = .student
      } else if difference.upperBound < 0 {
        better = .teacher
      }
      let classes = AnswerClasses(task)
      weakClasses = classes.weakClasses(
        known.map { AnswerClasses.Pair(expected: $0.expected, given: $0.student) })
      let labeled = known.filter { $0.decision != nil }.map {
        AnswerClasses.LabeledAnswers(teacher: $0.teacher, student: $0.student, label: $0.expected)
      }
      clearedClasses = classes.cleared(by: labeled)
    }
  }

  /// Whether a review's interval is on one side of the loss that is good enough.
  public var restsOnReview: Bool {
    guard let review else { return false }
    if review.difference.upperBound < -measurements.accuracyLossMax { return true }
    return review.difference.lowerBound > -measurements.accuracyLossMax
      && review.favorsStudent != true
  }

  /// The weak classes that the review has found. If the outcome rests on the review, they include
  /// those of the validation set, which the review may not have reached, unless it has cleared
  /// them.
  var weakClassesAfterReview: [WeakClass] {
    let found = (review?.weakClasses ?? []).filter {
      $0.isSignificant(target: measurements.agreementMin)
    }
    guard restsOnReview else { return found }
    let settled = Set(found.map(\.name) + (review?.clearedClasses ?? []))
    return found + (measurements.weakClasses ?? []).filter { !settled.contains($0.name) }
  }
}
