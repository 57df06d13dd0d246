import Foundation

extension Verdict {
  public var wording: VerdictWording { VerdictWording(verdict: self) }
}

/// A verdict in sentences, for the terminal, the reports and the model card alike. It decides
/// nothing.
public struct VerdictWording: Sendable {
  public static let noValidationSet =
    "The student has not been evaluated on a validation set, because `comd label` needs none. To "
    + "get a student with a verdict, which can also use a fallback, start `comd run` with the same "
    + "teacher, images and task, and with `--results-from THIS_RUN` to reuse these answers."

  fileprivate let verdict: Verdict

  private var measured: Verdict.Measurements { verdict.measurements }
  private var hasHumanTeacher: Bool { verdict.details.hasHumanTeacher == true }

  /// The name of the fraction of the student's answers that are the teacher's.
  public var measure: String { hasHumanTeacher ? "accuracy" : "agreement" }

  public var headline: String {
    switch verdict.outcome {
    case .goodEnough where hasHumanTeacher: "The student is good enough."
    case .needsFallback where hasHumanTeacher:
      "The student is good enough if a person checks its least confident answers."
    case .goodEnough: "The student is good enough to replace the teacher."
    case .needsFallback:
      "The student needs a fallback: the teacher has to answer its least confident images."
    case .notGoodEnough: "The student is not good enough." + weakClassRemark
    case .unknown: "Inconclusive: the student may or may not be good enough."
    }
  }

  /// The `evidence`, and what a fallback would cost.
  public var reasons: [String] { evidence + fallback }

  /// What the outcome rests on, and what limits it.
  public var evidence: [String] {
    guard measured.hasValidationSet else {
      return (verdict.restsOnReview ? [] : [Self.noValidationSet]) + review + doubts + cautions
    }
    guard verdict.restsOnReview else {
      return agreement + reservations + cautions + review + accuracy + moreImages
    }
    return review + doubts + cautions + [
      "A loss of up to \(allowedLoss) counts as good enough.",
      "The two agree on \(measured.agreement.student.text) of the validation images.",
    ]
  }

  /// The sentences of `evidence` without which the outcome would mislead: the measurement that has
  /// decided it, the first doubt, and the corrections of the teacher's answers.
  public var basis: [String] {
    let decisive = measured.restsOnLabels ? accuracy.first : comparisonWithTarget
    let measurement =
      verdict.restsOnReview ? reviewResult : [agreement.first, decisive].compactMap(\.self)
    let corrections = verdict.details.corrections.map { sentences(about: .corrections($0)) }
    return measurement + [doubts.first].compactMap(\.self) + (corrections ?? [])
  }

  /// The sentences for a model card, which has the figures in a table.
  public var summary: [String] {
    let target = String(format: "The target is %g %% \(measure).", 100 * measured.target)
    return [target] + review + (verdict.restsOnReview ? doubts : reservations + moreImages)
      + cautions
  }

  /// A student may be rejected for one class, although the next lines show a high agreement.
  private var weakClassRemark: String {
    guard !verdict.restsOnReview, measured.agreement.student.value >= measured.agreementMin,
      let weak = measured.weakClasses?.first
    else { return "" }
    return " It is unreliable on '\(weak.name.prefix(nameLengthMax))'."
  }

  // MARK: Measurements

  private var agreement: [String] {
    let share = measured.agreement.student
    let start =
      hasHumanTeacher
      ? "Its accuracy is \(percent(share.value)) on"
      : "It agrees with the teacher on \(percent(share.value)) of"
    var all = ["\(start) \(share.total) validation images (95 % interval \(share.intervalText))."]
    if !measured.restsOnLabels, !verdict.followsNames { all.append(comparisonWithTarget) }
    if let effective = share.effective {
      all.append(
        "Some validation images are related, such as near-duplicates, so the effective sample "
          + "size is \(Int(effective.rounded())) (see --group-by).")
    }
    if let students = share.students {
      all.append(
        "The interval is widened, because \(students) students were measured on the same images.")
    }
    if let unmeasured = measured.unmeasuredImages {
      all.append(
        "Another \(unmeasured) images have no valid answer from the teacher, and count against "
          + "the student.")
    }
    if !measured.beatsMajority, verdict.outcome != .goodEnough {
      all.append(
        "Its \(measure) is not clearly better than always giving the most frequent answer, "
          + "which agrees on \(percent(measured.agreement.majority.value)).")
    }
    return all
  }

  private var comparisonWithTarget: String {
    let interval = measured.agreement.student.interval
    let target = String(format: "the target of %g %%", 100 * measured.agreementMin)
    if interval.lowerBound >= measured.agreementMin {
      return "The whole interval is above \(target)."
    }
    if interval.upperBound < measured.agreementMin {
      return "The whole interval is below \(target)."
    }
    return "The interval includes \(target), so the student alone may fall short of it."
  }

  /// Compares both models on the human labels, and says what those decide.
  private var accuracy: [String] {
    guard let accuracy = measured.accuracy else { return [] }
    let gain = accuracy.student.value - accuracy.teacher.value
    let meaning =
      if measured.restsOnLabels {
        "a loss of up to \(allowedLoss) counts as good enough."
      } else if accuracy.isRepresentative {
        "\(Verdict.labelsMin) labels are needed to judge by them."
      } else {
        "they look like corrections, not a random sample, so they decide nothing."
      }
    var all = [
      "On \(accuracy.student.total) labeled images, its accuracy is "
        + "\(percent(accuracy.student.value)) and the teacher's \(percent(accuracy.teacher.value)) "
        + "(\(points(gain, within: accuracy.difference))); \(meaning)"
    ]
    if verdict.outcome == .goodEnough, measured.restsOnLabels,
      accuracy.difference.lowerBound < -measured.accuracyLossMax
    {
      all.append(
        "The labels alone cannot rule out a larger loss, but the student disagrees with the "
          + "teacher too rarely for one.")
    }
    return all
  }

  private var allowedLoss: String { String(format: "%g points", 100 * measured.accuracyLossMax) }

  /// How much more evidence would decide the outcome, unless the folder is too small for that.
  private var moreImages: [String] {
    guard let more = measured.moreImages, measured.sampleSize + more <= verdict.validationSizeMax
    else { return [] }
    let noun = measured.restsOnLabels ? "labels" : "validation images"
    return ["A conclusive result would take about \(more) more \(noun)."]
  }

  /// The cost of a fallback at `assessedFallbackAgreement`, and at the target if that is cheaper.
  public var fallback: [String] {
    guard measured.hasValidationSet, !verdict.restsOnReview else { return [] }
    let assessed = measured.assessedFallbackAgreement
    let share = measured.fallbackShare.flatMap { $0 > 0 ? $0 : nil }
    if hasHumanTeacher {
      guard let share else { return [] }
      return [
        "For an accuracy of \(percent(assessed)), check the \(percent(share)) of its answers that "
          + "have the lowest confidence."
      ]
    }
    func sentence(agreement: Double, share: Double) -> String {
      "To reach \(percent(agreement)) agreement, the teacher has to answer \(percent(share)) of "
        + "the images: add `--fallback TEACHER --agreement \(agreement)` to `comd predict`."
    }
    var all: [String] = []
    if verdict.outcome != .goodEnough, let lower = measured.fallbackShareAtTarget, lower > 0,
      lower < measured.fallbackShare ?? 1
    {
      all.append(sentence(agreement: measured.agreementMin, share: lower))
    }
    if let share, all.isEmpty {
      all.append(sentence(agreement: assessed, share: share))
    } else if let share {
      all.append("For \(percent(assessed)) agreement, it has to answer \(percent(share)).")
    }
    if !all.isEmpty, measured.restsOnLabels, let accuracy = measured.accuracy,
      accuracy.student.count > accuracy.teacher.count
    {
      all.append("A fallback may lower the accuracy, because the teacher is the weaker model.")
    }
    return all
  }

  // MARK: Review

  /// What the review shows; empty without one.
  public var review: [String] {
    verdict.review == nil ? [] : reviewResult + sentences(about: verdict.weakClassesAfterReview)
  }

  private var reviewResult: [String] {
    guard let review = verdict.review else { return [] }
    let lead = Double(review.wins) - Double(review.losses) - Double(review.cannotTell ?? 0)
    let gain = points(lead / Double(max(1, review.images)), within: review.difference)
    let finding =
      review.better.map { "The \($0.rawValue) is the more accurate model" }
      ?? "That does not show which model is more accurate"
    let noun = review.decisions == 1 ? "disagreement" : "disagreements"
    var all = [
      "A person has decided \(review.decisions) \(noun) among \(review.images) random images: only "
        + "the student was right on \(review.wins), and only the teacher on \(review.losses)."
    ]
    if let cannotTell = review.cannotTell {
      all.append(
        "The person could not tell on \(cannotTell) of them, which count against the student, "
          + "except at the upper end of the interval.")
    }
    all.append("\(finding) (student minus teacher: \(gain)).")
    if review.favorsStudent == true {
      all.append(
        "That may be optimistic: the review cannot draw the images that the student has selected "
          + "or that have labels, which may be the difficult ones. To decide, train a student "
          + "with a larger --validation-size, and review that.")
    }
    return all
  }

  // MARK: Doubts and cautions

  public var doubts: [String] { measured.doubts.map(\.sentence) }

  /// What the totals hide: the doubts, and the weak classes. It is also a field of `report.json`.
  public var reservations: [String] { doubts + sentences(about: measured.weakClasses ?? []) }

  public var cautions: [String] { verdict.cautions.flatMap { sentences(about: $0) } }

  private func sentences(about caution: Verdict.Caution) -> [String] {
    switch caution {
    case .gap(let gap): return [gap.sentence]
    case .untrainedClasses(let names):
      let knowledge =
        verdict.details.classifier?.usesClassNames == true
        ? "The student knows at most the names of these answers"
        : "The student has not learned these answers"
      let shortened = names.map { String($0.prefix(nameLengthMax)) }
      return ["\(knowledge), which no training image has: \(listed(shortened))."]
    case .secondOpinion(let opinion): return opinion.sentences
    case .undecided(let images):
      return [
        "\(images) of the student's \(measured.agreement.student.total) answers were not measured: "
          + "they differ from the teacher's in wording, and only a reader could compare them. They "
          + "count as disagreements. To compare them yourself, use `comd review`."
      ]
    case .corrections(let corrections):
      return [
        corrections.sentence + " The student is trained on the corrected answers, and is compared "
          + "with them. A run with --no-calibration uses the teacher's own."
      ]
    }
  }

  private func sentences(about classes: [WeakClass]) -> [String] {
    let missed = classes.filter { $0.kind == .missed }.map {
      "\($0.name.prefix(nameLengthMax)) (\($0.count) of \($0.total))"
    }
    let falselyGiven = classes.filter { $0.kind == .falselyGiven }.map {
      "\($0.name.prefix(nameLengthMax)) (right in \($0.count) of \($0.total))"
    }
    var all: [String] = []
    if !missed.isEmpty { all.append("The student often misses \(listed(missed)).") }
    if !falselyGiven.isEmpty {
      all.append("The student often falsely gives \(listed(falselyGiven)).")
    }
    return all
  }

  // MARK: Advice

  /// - Parameter vlm: the vision-language model that is suggested in place of a classifier.
  public func sentence(for advice: Verdict.Advice, vlm: String) -> String {
    let details = verdict.details
    switch advice {
    case .labelUnansweredImages:
      return "The student has not learned the images that the teacher did not answer, and they may "
        + "be of one kind. Its replies are in the run's folder `skipped`. Change the prompt, or "
        + "pass --labels for these images."
    case .addImagesOfClasses(let rare):
      let names = listed(rare.map { "\($0.name) (\($0.trainingImages))" })
      return "These classes have fewer than \(Verdict.examplesMin) training images, too few to "
        + "trust the student on them: \(names). Add images of them."
    case .inspectClasses(let weak):
      let names = listed(weak.map { "\($0.name) (\(percent($0.student.value)))" })
      return "The student often disagrees where the teacher answers \(names). If these classes "
        + "matter, look at the disagreements in report.html."
    case .checkPrompt:
      return "The teacher nearly always gives the same answer. If that is wrong, change the prompt "
        + "and check it with --preview; otherwise add images that have other answers."
    case .raiseResolution(let side):
      return "The largest input that was tried was the best: try --resolution \(side)."
    case .useOCR:
      return "If the task is only to transcribe printed text, an OCR engine is likely to be more "
        + "accurate, and much faster: see docs/tasks.md."
    case .raiseRequestLimit:
      return "Raise --max-teacher-requests: the student was trained on \(details.trainingImages) "
        + "images, and \(details.unusedImages) more are unused."
    case .addImages:
      return "Add images to the folder: the student was trained on \(details.trainingImages)."
    case .searchEncoders:
      return "Let comd choose the encoder: `\(rerun(as: "auto")) --student auto`"
    case .useVLM:
      return "If the answer has to be read or counted, try a vision-language model, which is "
        + "slower: `\(rerun(as: "vlm")) --student \(vlm)`"
    case .useLargerStudent: return "If that does not help, try a larger --student, which is slower."
    case .enlargeValidationSet(let size)
    where details.unusedImages == 0 && details.classifier != nil:
      return "For a clearer verdict, use more of the answered images for validation: "
        + "`\(rerun(as: "validated")) --validation-size \(size)`"
    case .enlargeValidationSet(let size):
      let limit = details.unusedImages > 0 ? ", and raise --max-teacher-requests" : ""
      return "For a clearer verdict, give the next run --validation-size \(size)\(limit)."
    case .reviewDisagreements:
      return "Where the two models disagree, the teacher may be the one that is wrong. Check those "
        + "images with `comd review RUN_FOLDER`. To measure both accuracies, fill in `label` in "
        + "the first \(Verdict.labelsMin) or more rows of the run's review.csv, and pass it as "
        + "--labels."
    case .reviewStudent:
      return "To compare the student with the teacher, run `comd review RUN_FOLDER`."
    }
  }

  /// `ClassifierReport.rerun` with another suffix for its folder, so that the user can try several
  /// suggestions.
  private func rerun(as suffix: String) -> String {
    (verdict.details.classifier?.rerun ?? "").replacing(/next(?='?$)/, with: suffix)
  }
}

extension Verdict.Doubt {
  fileprivate var sentence: String {
    switch self {
    case .leak(let leak): return leak.sentence
    case .gap(let gap): return gap.sentence
    case .unanswered(let images, let total, let absent):
      let end = absent.isEmpty ? "" : ", and never answered \(absent.joined(separator: ", "))"
      return "The teacher gave no valid answer about \(images) of \(total) validation images\(end)."
    }
  }
}

extension Verdict.Leak {
  public var sentence: String {
    let reason =
      switch self {
      case .deletedValidationImages:
        "the student comes from a run of which validation images were deleted, and is measured "
          + "on the remaining ones. Start from the original student."
      case .selectedTrainingImages:
        "the student has been trained on the difficult images, and is measured on those that "
          + "were left. Start from the original student."
      case .unknownTrainingImages:
        "the student comes from a run that is not beside it, and may have been trained on "
          + "validation images."
      case .lookalikes(let images):
        "\(images) validation images look like most others. If they are frames of a few sources, "
          + "use --group-by folder; if they are independent, as forms are, --group-by none."
      }
    return "The result may be optimistic: " + reason
  }
}

extension AgreementGap {
  /// A warning that states both agreements, and says what the user can do.
  fileprivate var sentence: String {
    let high = percent(related.value)
    let low = percent(unrelated.value)
    let finding =
      switch relation {
      case .folder:
        "in cross-validation, agreement is \(high) within folders, but \(low) across them. To "
          + "measure it on new folders, use --group-by folder"
      case .series:
        "in cross-validation, agreement is \(high) within series of consecutive file names, but "
          + "\(low) across them. To measure it on new series, put each into a folder and use "
          + "--group-by folder"
      case .neighbor:
        "agreement is \(high) on the \(related.total) validation images that look like a training "
          + "image, but \(low) on the other \(unrelated.total). To measure it on new scenes, put "
          + "each into a folder and use --group-by folder"
      }
    return "The result may be optimistic: \(finding); if new images come from the same sources, "
      + "use --group-by none."
  }
}

extension Verdict.Proportion {
  /// The value and its interval, such as `92.5 % (88 to 96)`.
  public var text: String { total == 0 ? "–" : "\(percent(value)) (\(intervalText))" }

  fileprivate var intervalText: String {
    String(format: "%.0f to %.0f", 100 * interval.lowerBound, 100 * interval.upperBound)
  }
}

/// A class's name is cut off after this many characters.
private let nameLengthMax = 60
/// A list ends with the name that reaches this many characters, so that its sentence stays short.
private let listLength = 120

private func listed(_ names: [String]) -> String {
  var list = ""
  for (index, name) in names.enumerated() {
    if list.count >= listLength { return list + ", and \(names.count - index) more" }
    list += (index == 0 ? "" : ", ") + name
  }
  return list
}

private func percent(_ fraction: Double) -> String { String(format: "%.1f %%", 100 * fraction) }

private func points(_ gain: Double, within interval: ClosedRange<Double>) -> String {
  String(
    format: "%+.1f points, from %+.1f to %+.1f", 100 * gain, 100 * interval.lowerBound,
    100 * interval.upperBound)
}
