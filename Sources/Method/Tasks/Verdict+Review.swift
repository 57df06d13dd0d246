import Foundation

extension Verdict {
  /// A person's decisions where student and teacher disagree, on a random sample of images.
  ///
  /// Where the two agree, both are right or both are wrong, so the disagreements alone determine
  /// the difference between their accuracies.
  public struct Review: Codable, Equatable, Sendable {
    /// An image of the sample, and what was decided about it.
    public struct Image: Sendable {
      public var teacher: String
      public var student: String
      /// Whether each is right; nil if they agree, or nobody has decided yet.
      public var isRight: (teacher: Bool, student: Bool)?

      public init(teacher: String, student: String, isRight: (teacher: Bool, student: Bool)?) {
        (self.teacher, self.student, self.isRight) = (teacher, student, isRight)
      }
    }

    public enum Model: String, Codable, Sendable { case student, teacher }

    /// The images of the sample before the first disagreement that is not decided.
    public private(set) var images = 0
    public private(set) var decisions = 0
    /// Where only the student is right, and where only the teacher is.
    public private(set) var wins = 0
    public private(set) var losses = 0
    /// The 95 % confidence interval of the student's accuracy minus the teacher's. It holds
    /// whenever the person stops, also if that is because of the result.
    public private(set) var difference = -1.0...1.0
    /// Absent unless the interval shows it.
    public private(set) var better: Model?
    /// See `ImageTask.missedClasses`.
    var missed: [String] = []

    /// - Parameter sample: in the order in which it was drawn.
    public init(_ task: ImageTask, _ sample: [Image]) {
      let known = sample.prefix { $0.isRight != nil || task.agree($0.teacher, $0.student) }
      let decided = known.compactMap(\.isRight)
      (images, decisions) = (known.count, decided.count)
      (wins, losses) = (decided.count { !$0 && $1 }, decided.count { $0 && !$1 })
      difference = sequentialPairedInterval(wins: wins, losses: losses, of: images, risk: 0.05)
      better = difference.lowerBound > 0 ? .student : difference.upperBound < 0 ? .teacher : nil
      missed = task.missedClasses(
        known.compactMap { image in
          guard let (teacher, student) = image.isRight else {
            return (image.student, image.student)
          }
          return student || teacher ? (student ? image.student : image.teacher, image.student) : nil
        })
    }

    /// Whether the interval is on one side of the loss that is good enough.
    public var isDeciding: Bool { !difference.contains(-Verdict.accuracyLossMax) }

    public var sentences: [String] {
      let points = 100 * (Double(wins) - Double(losses)) / Double(max(1, images))
      let (low, high) = (100 * difference.lowerBound, 100 * difference.upperBound)
      let finding =
        better.map { "The \($0.rawValue) is the more accurate model" }
        ?? "That does not show which model is more accurate"
      let figures = " (student minus teacher: %+.1f points, from %+.1f to %+.1f)."
      let noun = decisions == 1 ? "disagreement" : "disagreements"
      return [
        "A person has decided \(decisions) \(noun) among \(images) random images: only the "
          + "student was right on \(wins), and only the teacher on \(losses).",
        finding + String(format: figures, points, low, high),
      ] + (missed.isEmpty ? [] : [Verdict.misses(missed)])
    }
  }

  /// Takes in a review, in place of any earlier one. If it decides, the outcome rests on it, and
  /// not on agreement with the teacher.
  public mutating func setReview(_ review: Review?) {
    let before = outcomeBeforeReview ?? outcome
    (self.review, outcomeBeforeReview, outcome) = (review, review.map { _ in before }, before)
    guard let review, review.isDeciding else { return }
    if review.difference.lowerBound > -Self.accuracyLossMax, review.missed.isEmpty {
      outcome = doubts.isEmpty && beatsMajority ? .goodEnough : .unknown
    } else if before != .needsFallback {
      outcome = .notGoodEnough
    }
  }
}
