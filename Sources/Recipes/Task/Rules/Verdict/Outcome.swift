import ComdData

// From the evidence of a verdict to its outcome. `VerdictSimulationTests` checks how often that is
// wrong.

extension Verdict {
  public enum Outcome: String, Codable, Sendable {
    /// The whole confidence interval is on the good side, and there is no doubt.
    case goodEnough = "good-enough"
    /// The student is not good enough alone, but it is if the teacher gets at most half of the
    /// images.
    case needsFallback = "needs-fallback"
    case notGoodEnough = "not-good-enough"
    /// The validation set cannot tell: see `moreImages` and `doubts`.
    case unknown
  }

  /// A reason to distrust every figure. With any, the student is not called good enough, neither
  /// alone nor with a fallback.
  public enum Doubt: Equatable, Sendable {
    case leak(Leak)
    /// The student misses the target on images that are unrelated to its training images.
    case gap(AgreementGap)
    /// The teacher gave no valid answer about many validation images, which may all be of one kind.
    case unanswered(images: Int, total: Int, absentClasses: [String])
  }

  /// A limit of the result that, unlike a doubt, does not change the outcome.
  public enum Caution: Equatable, Sendable {
    /// The student is worse on unrelated images, but may still reach the target.
    case gap(AgreementGap)
    case untrainedClasses([String])
    case secondOpinion(SecondOpinion)
    /// Only a reader could compare this many of the student's answers with the teacher's.
    case undecided(images: Int)
    case corrections(Corrections)
  }

  /// The outcome of the measurements, unless a review decides or finds a weak class.
  public var outcome: Outcome {
    let measured = measurements.outcome
    let hasWeakClass = !weakClassesAfterReview.isEmpty
    guard let review, restsOnReview || hasWeakClass else { return measured }
    guard review.difference.lowerBound > -measurements.accuracyLossMax, !hasWeakClass else {
      return measured == .needsFallback ? .needsFallback : .notGoodEnough
    }
    // A student that follows the class names is not meant to agree with the teacher.
    let hasLearned = measurements.beatsMajority || (followsNames && review.better == .student)
    return measurements.doubts.isEmpty && hasLearned ? .goodEnough : .unknown
  }

  public var cautions: [Caution] {
    let harmless = (measurements.gaps ?? []).filter {
      !$0.undermines(target: measurements.agreementMin)
    }
    var all = harmless.map(Caution.gap)
    if let names = measurements.untrainedClasses { all.append(.untrainedClasses(names)) }
    if let secondOpinion { all.append(.secondOpinion(secondOpinion)) }
    if let images = measurements.undecidedImages { all.append(.undecided(images: images)) }
    if let corrections = details.corrections { all.append(.corrections(corrections)) }
    return all
  }
}

extension Verdict.Measurements {
  /// Whether the outcome rests on human labels, and not on agreement with the teacher.
  public var restsOnLabels: Bool {
    accuracy.map { $0.isRepresentative && $0.student.total >= Verdict.labelsMin } ?? false
  }

  /// Whether the student agrees with the teacher significantly more often than a constant does.
  public var beatsMajority: Bool {
    agreement.student.interval.lowerBound > agreement.majority.value
  }

  public var doubts: [Verdict.Doubt] {
    let serious = (gaps ?? []).filter { $0.undermines(target: agreementMin) }
    var all = (leaks ?? []).map(Verdict.Doubt.leak) + serious.map(Verdict.Doubt.gap)
    if !restsOnLabels, let doubtOfUnansweredImages { all.append(doubtOfUnansweredImages) }
    return all
  }

  /// The outcome without a review.
  var outcome: Verdict.Outcome {
    if agreement.student.total < Verdict.validationMin || isDisagreementIntended == true {
      return .unknown
    }
    let lead = lead()
    let mayBeGoodEnough = mayBeGoodEnough(with: lead)
    if mayBeGoodEnough, lead.low >= 0, beatsConstant {
      return doubts.isEmpty ? .goodEnough : .unknown
    }
    let fallbackHelps = beatsMajority && (fallbackShare ?? 1) <= 0.5 && isWeakWithFallback != true
    if fallbackHelps, lead.estimate < 0 || !mayBeGoodEnough {
      return doubts.isEmpty ? .needsFallback : .unknown
    }
    return mayBeGoodEnough ? .unknown : .notGoodEnough
  }

  /// About how many more validation images would decide, if the result on them is the same; more
  /// labels, if it `restsOnLabels`. It is nil if the outcome is decided, or if a sample of 100,000
  /// images would not do.
  public var moreImages: Int? {
    let lead = lead()
    guard isDisagreementIntended != true, mayBeGoodEnough(with: lead), lead.low < 0 else {
      return nil
    }
    let images = Double(sampleSize)
    let scaleMax = 100_000 / images
    guard images > 0, scaleMax > 1 else { return nil }
    // A larger validation set takes another run, and the user will keep the better student.
    var next = self
    if !restsOnLabels { next.agreement.student.students = (agreement.student.students ?? 1) + 1 }
    let scale = bisect(1...scaleMax) { next.lead(scaledBy: $0).isDecisive }
    guard scale < 0.99 * scaleMax else { return nil }
    return Int(((scale - 1) * images).rounded(.up))
  }

  /// The number of images that the outcome rests on.
  var sampleSize: Int { decidingAccuracy?.student.total ?? agreement.student.total }

  /// Nil unless the outcome rests on labels.
  private var decidingAccuracy: Verdict.Accuracy? { restsOnLabels ? accuracy : nil }

  /// Whether the student is significantly better than a constant answer. One that has learned the
  /// corrections of a poor teacher rarely agrees with it, so the labels may show that, too.
  private var beatsConstant: Bool {
    if beatsMajority { return true }
    guard let accuracy = decidingAccuracy else { return false }
    return accuracy.student.interval.lowerBound > accuracy.majority?.value ?? 1
  }

  private var mayBeatConstant: Bool {
    if agreement.student.value > agreement.majority.value || undecidedImages != nil { return true }
    guard let accuracy = decidingAccuracy else { return false }
    return accuracy.student.value > accuracy.majority?.value ?? 1
  }

  private func mayBeGoodEnough(with lead: Lead) -> Bool {
    mayBeatConstant && weakClasses == nil && lead.high >= 0
  }

  /// How far the student is above the bar that it has to reach. It is negative below the bar.
  private struct Lead {
    var estimate: Double
    /// The ends of the confidence interval.
    var low: Double
    var high: Double

    /// Whether the whole interval is on one side of the bar.
    var isDecisive: Bool { low >= 0 || high < 0 }
  }

  /// The student's lead in accuracy if the outcome rests on labels, and otherwise in agreement.
  ///
  /// - Parameter scale: the interval is that of a sample that is this many times as large.
  private func lead(scaledBy scale: Double = 1) -> Lead {
    // The student may be wrong wherever the teacher gave no answer.
    var worstCase = agreement.student
    worstCase.total += unmeasuredImages ?? 0
    let lowestAgreement = worstCase.interval(scaledBy: scale).lowerBound
    guard let accuracy = decidingAccuracy else {
      let bar = max(agreementMin, agreement.majority.value)
      // It may be right wherever only a reader could tell.
      var bestCase = agreement.student
      bestCase.count += undecidedImages ?? 0
      let highestAgreement = bestCase.interval(scaledBy: scale).upperBound
      return Lead(
        estimate: agreement.student.value - bar, low: lowestAgreement - bar,
        high: highestAgreement - bar)
    }
    let gain = accuracy.difference(scaledBy: scale)
    // Accuracy is lost only where the two disagree, and more images than the labeled ones show
    // that.
    let lowestGainByAgreement = scale == 1 ? lowestAgreement - 1 : -1
    let lowestGain = max(gain.lowerBound, lowestGainByAgreement)
    let estimatedGain = accuracy.student.value - accuracy.teacher.value
    return Lead(
      estimate: estimatedGain + accuracyLossMax, low: lowestGain + accuracyLossMax,
      high: gain.upperBound + accuracyLossMax)
  }

  private var doubtOfUnansweredImages: Verdict.Doubt? {
    let unmeasured = unmeasuredImages ?? 0
    let measured = agreement.student.total
    let absent = classes.filter { $0.student.total == 0 && $0.examples == 0 }.prefix(20).map(\.name)
    // More than 10 % are too many, or more than 2 % if they may be the images of an absent class.
    let oneIn = absent.isEmpty ? 10 : 50
    guard unmeasured * oneIn > measured + unmeasured else { return nil }
    return .unanswered(images: unmeasured, total: measured + unmeasured, absentClasses: absent)
  }
}
