import ComdEvaluation
import Foundation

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

    fileprivate var sentences: [String] {
      let lead = Double(wins) - Double(losses) - Double(cannotTell ?? 0)
      let figures = String(
        format: " (student minus teacher: %+.1f points, from %+.1f to %+.1f).",
        100 * lead / Double(max(1, images)), 100 * difference.lowerBound,
        100 * difference.upperBound)
      let finding =
        better.map { "The \($0.rawValue) is the more accurate model" }
        ?? "That does not show which model is more accurate"
      let noun = decisions == 1 ? "disagreement" : "disagreements"
      var all = [
        "A person has decided \(decisions) \(noun) among \(images) random images: only the "
          + "student was right on \(wins), and only the teacher on \(losses)."
      ]
      if let cannotTell {
        all.append(
          "The person could not tell on \(cannotTell) of them, which count against the student, "
            + "except at the upper end of the interval.")
      }
      all.append(finding + figures)
      if favorsStudent == true {
        all.append(
          "That may be optimistic: the review cannot draw the images that the student has selected "
            + "or that have labels, which may be the difficult ones. To decide, train a student "
            + "with a larger --validation-size, and review that.")
      }
      return all
    }
  }

  /// Whether a review's interval is on one side of the loss that is good enough.
  public var restsOnReview: Bool {
    guard let review else { return false }
    if review.difference.upperBound < -accuracyLossMax { return true }
    return review.difference.lowerBound > -accuracyLossMax && review.favorsStudent != true
  }

  /// What the review shows; empty without one.
  public var reviewSentences: [String] {
    (review?.sentences ?? []) + WeakClass.sentences(about: weakClassesAfterReview)
  }

  /// The weak classes that the review has found. If the outcome rests on the review, they include
  /// those of the validation set, which the review may not have reached, unless it has cleared
  /// them.
  private var weakClassesAfterReview: [WeakClass] {
    let found = (review?.weakClasses ?? []).filter { $0.isSignificant(target: agreementMin) }
    guard restsOnReview else { return found }
    let settled = Set(found.map(\.name) + (review?.clearedClasses ?? []))
    return found + (weakClasses ?? []).filter { !settled.contains($0.name) }
  }

  /// Takes in a review, in place of any earlier one. If it decides, the outcome rests on it, and
  /// not on agreement with the teacher.
  public mutating func setReview(_ review: Review?) {
    let before = outcomeBeforeReview ?? outcome
    self.review = review
    outcomeBeforeReview = review == nil ? nil : before
    outcome = before
    guard let review else { return }
    let hasWeakClass = !weakClassesAfterReview.isEmpty
    guard restsOnReview || hasWeakClass else { return }
    if review.difference.lowerBound > -accuracyLossMax, !hasWeakClass {
      // A student that follows the class names is not meant to agree with the teacher.
      let hasLearned = beatsMajority || (followsNames && review.better == .student)
      outcome = doubts.isEmpty && hasLearned ? .goodEnough : .unknown
    } else if before != .needsFallback {
      outcome = .notGoodEnough
    }
  }
}
