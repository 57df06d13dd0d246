import ComdEvaluation
import Foundation

// From the measurements of a verdict to its outcome. `VerdictSimulationTests` checks how often that
// is wrong.

extension Verdict {
  public static let noValidationSentence =
    "The student has not been evaluated on a validation set, because `comd label` needs none. To "
    + "get a student with a verdict, which can also use a fallback, start `comd run` with the same "
    + "teacher, images and task, and with `--results-from THIS_RUN` to reuse these answers."

  public var hasValidationSet: Bool { agreement.student.total > 0 || unmeasuredImages != nil }

  /// The name of the fraction of the student's answers that are the teacher's.
  public var measure: String { hasHumanTeacher == true ? "accuracy" : "agreement" }

  /// Whether the outcome rests on human labels, and not on agreement with the teacher.
  public var restsOnLabels: Bool {
    accuracy.map { $0.isRepresentative && $0.student.total >= Self.labelsMin } ?? false
  }

  /// Whether the student agrees with the teacher significantly more often than a constant does.
  public var beatsMajority: Bool {
    agreement.student.interval.lowerBound > agreement.majority.value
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
    guard restsOnLabels, let accuracy else {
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

  /// Sets `outcome`, `reservations` and `moreImages` from the measurements.
  ///
  /// - Parameters:
  ///   - doubts: reservations that make every figure doubtful.
  ///   - isWeakWithFallback: whether a class stays weak even if the teacher gets the unsure images.
  mutating func decide(doubts: [String], isWeakWithFallback: Bool) {
    reservations = doubts + weakClassReservations
    var beatsConstant = beatsMajority
    var mayBeatConstant =
      agreement.student.value > agreement.majority.value || undecidedImages != nil
    var sampleSize = agreement.student.total
    if restsOnLabels, let accuracy {
      // A student that has learned the corrections of a poor teacher rarely agrees with it.
      let constantAccuracy = accuracy.majority?.value ?? 1
      if accuracy.student.interval.lowerBound > constantAccuracy { beatsConstant = true }
      if accuracy.student.value > constantAccuracy { mayBeatConstant = true }
      sampleSize = accuracy.student.total
    }
    let lead = lead()
    let mayBeGoodEnough = mayBeatConstant && weakClasses == nil && lead.high >= 0
    let fallbackHelps = beatsMajority && (fallbackShare ?? 1) <= 0.5 && !isWeakWithFallback
    if agreement.student.total < Self.validationMin {
      outcome = .unknown
    } else if mayBeGoodEnough, lead.low >= 0, beatsConstant {
      outcome = doubts.isEmpty ? .goodEnough : .unknown
    } else if fallbackHelps, lead.estimate < 0 || !mayBeGoodEnough {
      outcome = doubts.isEmpty ? .needsFallback : .unknown
    } else {
      outcome = mayBeGoodEnough ? .unknown : .notGoodEnough
    }
    if mayBeGoodEnough, lead.low < 0 { moreImages = imagesToDecide(beyond: sampleSize) }
  }

  /// How many more images would put the interval on one side of the bar, if the result on them is
  /// the same. It is nil if a sample of 100,000 images would not do.
  private func imagesToDecide(beyond sampleSize: Int) -> Int? {
    let images = Double(sampleSize)
    let scaleMax = 100_000 / images
    guard scaleMax > 1 else { return nil }
    // A larger validation set takes another run, whose student widens the interval.
    var next = self
    if !restsOnLabels { next.agreement.student.students = (agreement.student.students ?? 1) + 1 }
    let scale = bisect(1...scaleMax) { next.lead(scaledBy: $0).isDecisive }
    guard scale < 0.99 * scaleMax else { return nil }
    return Int(((scale - 1) * images).rounded(.up))
  }

  /// The largest validation set that is worth advising: half of the folder.
  public var validationSizeMax: Int {
    (trainingImages + unusedImages + agreement.student.total) / 2
  }

  /// Says how much more evidence would decide the outcome; nil if the folder is too small for that.
  public var moreImagesSentence: String? {
    let measured = restsOnLabels ? accuracy?.student.total ?? 0 : agreement.student.total
    guard let moreImages, measured + moreImages <= validationSizeMax else { return nil }
    let noun = restsOnLabels ? "labels" : "validation images"
    return "A conclusive result would take about \(moreImages) more \(noun)."
  }

  /// The sentences about `weakClasses`, with which `reservations` ends.
  private var weakClassReservations: [String] { WeakClass.sentences(about: weakClasses ?? []) }

  /// The reservations that do not rest on the teacher being right.
  public var doubts: [String] { reservations.dropLast(weakClassReservations.count) }

  /// Sentences about the limits of the result that, unlike `reservations`, do not change the
  /// outcome.
  public var cautions: [String] {
    let names = (untrainedClasses ?? []).map { String($0.prefix(60)) }
    let knowledge =
      classifier?.usesClassNames == true
      ? "The student knows at most the names of these answers"
      : "The student has not learned these answers"
    var sentences = (gaps ?? []).filter { !$0.undermines(target: agreementMin) }.map(\.sentence)
    sentences += WeakClass.sentence("\(knowledge), which no training image has:", names)
    sentences += secondOpinion?.sentences ?? []
    if let undecidedImages {
      sentences.append(
        "\(undecidedImages) of the student's \(agreement.student.total) answers were not measured: "
          + "they differ from the teacher's in wording, and only a reader could compare them. They "
          + "count as disagreements. To compare them yourself, use `comd review`.")
    }
    if let corrections {
      sentences.append(
        corrections.sentence + " The student is trained on the corrected answers, and is compared "
          + "with them. A run with --no-calibration uses the teacher's own.")
    }
    return sentences
  }

  /// Finds the classes that are significantly weak.
  ///
  /// A few labels have hardly any image of a rare class, so the teacher's answers count even if the
  /// outcome rests on labels, unless the labels clear the class.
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
    let labeled = answers.compactMap { row in
      row.label.map {
        AnswerClasses.LabeledAnswers(teacher: row.teacher, student: row.student?.text, label: $0)
      }
    }
    let cleared = classes.cleared(by: labeled)
    let settled = Set(againstLabels.map(\.name) + cleared)
    return againstLabels + againstTeacher.filter { !settled.contains($0.name) }
  }

  /// A reservation if the teacher gave no valid answer about many validation images, which may all
  /// be of one kind. Otherwise it is empty.
  var unansweredImagesReservation: [String] {
    let unmeasured = unmeasuredImages ?? 0
    let measured = agreement.student.total
    let absent = classes.filter { $0.student.total == 0 && $0.examples == 0 }.prefix(20).map(\.name)
    // More than 10 % are too many, or more than 2 % if they may be the images of an absent class.
    let oneIn = absent.isEmpty ? 10 : 50
    guard unmeasured * oneIn > measured + unmeasured else { return [] }
    return [
      "The teacher gave no valid answer about \(unmeasured) of \(measured + unmeasured) validation "
        + "images"
        + (absent.isEmpty ? "." : ", and never answered \(absent.joined(separator: ", ")).")
    ]
  }
}
