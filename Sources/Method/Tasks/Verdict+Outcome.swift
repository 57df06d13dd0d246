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
      let bar = max(Self.agreementMin, agreement.majority.value)
      let high = agreement.student.interval(scaledBy: scale).upperBound
      return (agreement.student.value - bar, low - bar, high - bar)
    }
    let (gain, allowed) = (accuracy.difference(scaledBy: scale), Self.accuracyLossMax)
    // Accuracy is lost only where the two disagree, and more images than the labeled ones show
    // that.
    let lowest = max(gain.lowerBound, scale == 1 ? low - 1 : -1)
    let estimate = accuracy.student.value - accuracy.teacher.value
    return (estimate + allowed, lowest + allowed, gain.upperBound + allowed)
  }

  /// - Parameters:
  ///   - doubts: reservations that make every figure doubtful.
  ///   - missed: from `ImageTask.missedClasses`.
  mutating func decide(doubts: [String], missed: [String], isMissedWithFallback: Bool) {
    reservations = doubts + (missed.isEmpty ? [] : [Self.misses(missed)])
    let lead = lead()
    // A student that has learned the corrections of a poor teacher rarely agrees with it.
    let labels = restsOnLabels ? accuracy.map { ($0.student, $0.majority?.value ?? 1) } : nil
    let beatsConstant = beatsMajority || labels.map { $0.interval.lowerBound > $1 } == true
    let mayBeatConstant =
      agreement.student.value > agreement.majority.value || labels.map { $0.value > $1 } == true
    let isOpen = mayBeatConstant && missed.isEmpty && lead.high >= 0
    let isHelped = beatsMajority && fallbackShare ?? 1 <= 0.5 && !isMissedWithFallback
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

  private static let missesPrefix = "The student often misses "

  static func misses(_ classes: [String]) -> String {
    missesPrefix + classes.prefix(20).joined(separator: ", ") + (classes.count > 20 ? ", …." : ".")
  }

  /// The reservations that do not rest on the teacher being right.
  public var doubts: [String] { reservations.filter { !$0.hasPrefix(Self.missesPrefix) } }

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

extension ImageTask {
  /// The answers, or values of a field, that the student gives in fewer than two thirds of their
  /// images, and significantly less often than `Verdict.agreementMin`: each as `name (2 of 13)`.
  func missedClasses(_ answers: [(expected: String, given: String?)]) -> [String] {
    var counts: [String: (right: Int, all: Int)] = [:]
    for (expected, given) in answers {
      let values = fieldValues(of: expected)
      let own = agree(expected, given) ? values : given.map(fieldValues) ?? []
      for value in values {
        let (right, all) = counts[value] ?? (0, 0)
        counts[value] = (right + (own.contains(value) ? 1 : 0), all + 1)
      }
    }
    let tested = counts.filter { $0.value.all >= 3 }
    return tested.filter { _, count in
      let (right, wrong) = (Double(count.right), Double(count.all - count.right))
      return right < 2 * wrong
        && betaCDF(1 - Verdict.agreementMin, wrong, right + 1) < 0.05 / Double(tested.count)
    }.map { "\($0.key.prefix(60)) (\($0.value.right) of \($0.value.all))" }.sorted()
  }
}
