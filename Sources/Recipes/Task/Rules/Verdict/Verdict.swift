/// Whether a task's student can be used. It is `verdict` in `report.json`.
///
/// A verdict stores only evidence. Its `outcome`, `doubts`, `cautions` and `advice` are computed
/// from that, and `wording` turns them into sentences.
///
/// The properties of `measurements` and `details` can also be read from the verdict itself, as in
/// `verdict.agreement`, which is where `report.json` has them.
@dynamicMemberLookup
public struct Verdict: Equatable, Sendable {
  public private(set) var measurements: Measurements
  public var details: Details
  /// Absent unless the teacher often disagrees with the class names.
  public var secondOpinion: SecondOpinion?
  /// The result of `comd review`. If it is decisive, the outcome rests on it.
  public var review: Review?

  /// - Parameters:
  ///   - training: the answers that the student was fine-tuned on.
  ///   - hasBaseline: whether there was a student before fine-tuning.
  ///   - students: how many students have been measured on these images, or nil for one.
  ///   - target: the agreement that the user has asked for.
  public init(
    _ task: ImageTask, _ answers: [EvaluatedImage], training: [String], hasBaseline: Bool = true,
    students: Int? = nil, leaks: [Leak] = [], gaps: [AgreementGap] = [],
    target: Double = defaultTarget
  ) {
    measurements = Measurements(
      task, answers, training: training, hasBaseline: hasBaseline, students: students,
      leaks: leaks, gaps: gaps, target: target)
    details = Details(task, answers, trainingImages: training.count)
  }

  public subscript<Value>(dynamicMember path: KeyPath<Measurements, Value>) -> Value {
    measurements[keyPath: path]
  }

  public subscript<Value>(dynamicMember path: WritableKeyPath<Details, Value>) -> Value {
    get { details[keyPath: path] }
    set { details[keyPath: path] = newValue }
  }

  /// Whether the student was trained to contradict the teacher where the class names do.
  public var followsNames: Bool { secondOpinion?.overruledAnswers != nil }

  /// Takes in the second opinion with which the student was trained. If it follows the names, a low
  /// agreement is intended, so only labels or a review can show that it is not good enough.
  public mutating func setSecondOpinion(_ opinion: SecondOpinion?) {
    secondOpinion = opinion
    guard followsNames else { return }
    // That list is about the teacher's answers.
    measurements.untrainedClasses = nil
    if measurements.restsOnLabels || measurements.outcome == .goodEnough { return }
    measurements.isDisagreementIntended = true
    measurements.fallbackShare = nil
    measurements.fallbackShareAtTarget = nil
    measurements.weakClasses = nil
  }
}

extension Verdict: Codable {
  private enum CodingKeys: String, CodingKey {
    case secondOpinion, review
    // These are written for other programs, and computed again when a report is read.
    case outcome, outcomeBeforeReview, moreImages, reservations
  }

  public init(from decoder: any Decoder) throws {
    measurements = try Measurements(from: decoder)
    details = try Details(from: decoder)
    let container = try decoder.container(keyedBy: CodingKeys.self)
    secondOpinion = try container.decodeIfPresent(SecondOpinion.self, forKey: .secondOpinion)
    review = try container.decodeIfPresent(Review.self, forKey: .review)
  }

  public func encode(to encoder: any Encoder) throws {
    try measurements.encode(to: encoder)
    try details.encode(to: encoder)
    var container = encoder.container(keyedBy: CodingKeys.self)
    try container.encodeIfPresent(secondOpinion, forKey: .secondOpinion)
    try container.encodeIfPresent(review, forKey: .review)
    try container.encode(outcome, forKey: .outcome)
    if review != nil { try container.encode(measurements.outcome, forKey: .outcomeBeforeReview) }
    try container.encodeIfPresent(measurements.moreImages, forKey: .moreImages)
    try container.encode(wording.reservations, forKey: .reservations)
  }
}
