import Foundation

// From the measurements of a verdict to its outcome. `VerdictSimulationTests` checks how often that
// is wrong.

extension Verdict {
  /// Whether the outcome rests on human labels, and not on agreement with the teacher.
  public var restsOnLabels: Bool {
    accuracy.map { $0.isRepresentative && $0.student.total >= Self.labelsMin } ?? false
  }

  /// Whether the student agrees with the teacher significantly more often than a constant does.
  public var beatsMajority: Bool {
    agreement.student.interval.lowerBound > agreement.majority.value
  }

  /// How far the student is above the bar: the estimate, and its interval for a sample that is this
  /// many times as large.
  private func lead(scaledBy scale: Double = 1) -> (estimate: Double, low: Double, high: Double) {
    // The student may be wrong wherever the teacher gave no answer.
    var worst = agreement.student
    worst.total += unmeasuredImages ?? 0
    let low = worst.interval(scaledBy: scale).lowerBound
    guard restsOnLabels, let accuracy else {
      let bar = max(agreementMin, agreement.majority.value)
      let high = agreement.student.interval(scaledBy: scale).upperBound
      return (agreement.student.value - bar, low - bar, high - bar)
    }
    let (gain, allowed) = (accuracy.difference(scaledBy: scale), accuracyLossMax)
    // Accuracy is lost only where the two disagree, and more images than the labeled ones show
    // that.
    let lowest = max(gain.lowerBound, scale == 1 ? low - 1 : -1)
    let estimate = accuracy.student.value - accuracy.teacher.value
    return (estimate + allowed, lowest + allowed, gain.upperBound + allowed)
  }

  /// - Parameter doubts: reservations that make every figure doubtful.
  mutating func decide(doubts: [String], isWeakWithFallback: Bool) {
    reservations = doubts + WeakClass.sentences(about: weakClasses ?? [])
    let lead = lead()
    // A student that has learned the corrections of a poor teacher rarely agrees with it.
    let labels = restsOnLabels ? accuracy.map { ($0.student, $0.majority?.value ?? 1) } : nil
    let beatsConstant = beatsMajority || labels.map { $0.interval.lowerBound > $1 } == true
    let mayBeatConstant =
      agreement.student.value > agreement.majority.value || labels.map { $0.value > $1 } == true
    let isOpen = mayBeatConstant && weakClasses == nil && lead.high >= 0
    let isHelped = beatsMajority && fallbackShare ?? 1 <= 0.5 && !isWeakWithFallback
    if agreement.student.total < Self.validationMin {
      outcome = .unknown
    } else if isOpen, lead.low >= 0, beatsConstant {
      outcome = doubts.isEmpty ? .goodEnough : .unknown
    } else if isHelped, lead.estimate < 0 || !isOpen {
      outcome = doubts.isEmpty ? .needsFallback : .unknown
    } else {
      outcome = isOpen ? .unknown : .notGoodEnough
    }
    let images = Double(labels?.0.total ?? agreement.student.total)
    guard isOpen, lead.low < 0, case let most = 100_000 / images, most > 1 else { return }
    let scale = bisect(1...most) { scale in
      let (_, low, high) = self.lead(scaledBy: scale)
      return low >= 0 || high < 0
    }
    moreImages = scale < 0.99 * most ? Int(((scale - 1) * images).rounded(.up)) : nil
  }

  /// The reservations that do not rest on the teacher being right.
  public var doubts: [String] {
    reservations.dropLast(WeakClass.sentences(about: weakClasses ?? []).count)
  }

  /// Sentences about the limits of the result that, unlike `reservations`, do not change the
  /// outcome.
  public var cautions: [String] {
    let names = (untrainedClasses ?? []).map { String($0.prefix(60)) }
    return (gaps ?? []).filter { !$0.undermines(target: agreementMin) }.map(\.sentence)
      + WeakClass.sentence(
        "The student has not learned these answers, which no training image has:", names)
  }

  /// The significant ones. A few labels have hardly any image of a rare class, so the teacher's
  /// answers count even if the outcome rests on labels, unless those clear the class.
  func findWeakClasses(_ classes: AnswerClasses, in answers: [EvaluatedImage]) -> [WeakClass] {
    func find(against expected: (EvaluatedImage) -> String?) -> [WeakClass] {
      let pairs = answers.compactMap { row in
        expected(row).map { AnswerClasses.Pair(expected: $0, given: row.student?.text) }
      }
      return classes.weakClasses(pairs).filter { $0.isSignificant(target: agreementMin) }
    }
    let againstTeacher = find { $0.isValidation ? $0.teacher : nil }
    guard restsOnLabels else { return againstTeacher }
    let againstLabels = find { $0.label }
    let cleared = classes.cleared(
      by: answers.compactMap { row in row.label.map { (row.teacher, row.student?.text, $0) } })
    let settled = Set(againstLabels.map(\.name) + cleared)
    return againstLabels + againstTeacher.filter { !settled.contains($0.name) }
  }

  /// The images that the teacher gave no valid answer about may all be of one kind.
  var unansweredClasses: [String] {
    let (unmeasured, measured) = (unmeasuredImages ?? 0, agreement.student.total)
    let absent = classes.filter { $0.student.total == 0 && $0.examples == 0 }.prefix(20).map(\.name)
    guard unmeasured * (absent.isEmpty ? 10 : 50) > measured + unmeasured else { return [] }
    return [
      "The teacher gave no valid answer about \(unmeasured) of \(measured + unmeasured) validation "
        + "images"
        + (absent.isEmpty ? "." : ", and never answered \(absent.joined(separator: ", ")).")
    ]
  }
}
