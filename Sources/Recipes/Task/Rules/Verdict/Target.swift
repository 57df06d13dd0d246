// The bars of a verdict. All follow from one number that the user chooses, and each is proportional
// to the disagreement that this number allows.

extension Verdict {
  public static let defaultTarget = 0.9
  public static let targetRange = 0.01...0.999
  /// The default agreement of a fallback, and of `comd label`.
  public static let fallbackAgreement = fallbackAgreement(forTarget: defaultTarget)
  /// With this many labels, the outcome rests on accuracy instead of agreement.
  public static let labelsMin = 50
  /// A class with fewer training images is called rare.
  public static let examplesMin = 10
  /// A smaller validation set decides nothing.
  public static let validationMin = 20

  public static func fallbackAgreement(forTarget target: Double) -> Double {
    typedValue((1 + target) / 2)
  }
}

extension Verdict.Measurements {
  /// Without labels, a student is good enough from this agreement on, if it also beats the majority
  /// answer.
  public var agreementMin: Double {
    min(max(target, Verdict.targetRange.lowerBound), Verdict.targetRange.upperBound)
  }

  /// With labels or a review, its accuracy may be this far below the teacher's: 4 points for a
  /// target of 90 %.
  public var accuracyLossMax: Double { typedValue(0.4 * (1 - agreementMin)) }

  /// The agreement for which a fallback is assessed: 95 % for a target of 90 %.
  public var assessedFallbackAgreement: Double {
    Verdict.fallbackAgreement(forTarget: agreementMin)
  }
}

/// Rounds to six decimals, which gives the number that a user would type.
private func typedValue(_ value: Double) -> Double { (value * 1e6).rounded() / 1e6 }
