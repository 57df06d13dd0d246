import ComdLocations
import ComdSettings
import ComdTasks

// What the user can do about a verdict.

extension Verdict {
  /// Whether neither labels nor a review have decided, so that only the agreement counts.
  private var restsOnAgreement: Bool { !restsOnLabels && !restsOnReview }

  var advice: [String] {
    guard hasValidationSet else { return [] }
    if followsNames, restsOnAgreement, outcome == .unknown {
      return ["To compare the student with the teacher, run `comd review RUN_FOLDER`."]
    }
    if outcome == .goodEnough { return adviceOnTraining + adviceOnWeakClasses }
    // A student that reaches the target on the validation set mainly lacks evidence.
    let lacksEvidence =
      restsOnAgreement && moreImages != nil && agreement.student.value >= agreementMin
    let isFlawless = agreement.student.count == agreement.student.total
    var all = adviceOnTraining
    if !lacksEvidence {
      all += adviceOnImproving + adviceOnDeciding
    } else if isFlawless, !adviceOnDeciding.isEmpty {
      all += adviceOnDeciding
    } else {
      all += adviceOnDeciding + adviceOnImproving
    }
    // The advice for a classifier has the whole command.
    if classifier == nil {
      all.append(
        "Give the next run another --dir and --results-from this one: no answer is paid for twice.")
    }
    return all
  }

  /// Faults of the training that matter whatever the outcome.
  private var adviceOnTraining: [String] {
    var all: [String] = []
    let hasManyUnanswered = 20 * (unmeasuredImages ?? 0) > agreement.student.total
    if hasManyUnanswered {
      all.append(
        "The student has not learned the images that the teacher did not answer, and they may be "
          + "of one kind. Its replies are in the run's folder `skipped`. Change the prompt, or "
          + "pass --labels for these images.")
    }
    var examples: [(name: String, count: Int)] = classes.map { ($0.name, $0.examples ?? 0) }
    for tag in tags ?? [] { examples.append((tag.name, tag.examples)) }
    let rare = examples.filter { $0.count < Self.examplesMin }.sorted { $0.count < $1.count }
    if !rare.isEmpty {
      var names = rare.prefix(Self.rowsMax).map { name, count in "\(name) (\(count))" }
      if rare.count > names.count { names.append("…") }
      all.append(
        "These classes have fewer than \(Self.examplesMin) training images, too few to trust the "
          + "student on them: \(names.joined(separator: ", ")). Add images of them.")
    }
    return all
  }

  private var adviceOnWeakClasses: [String] {
    let weak = classes.filter { $0.student.interval.upperBound < agreementMin }
    guard restsOnAgreement, !weak.isEmpty else { return [] }
    let names = weak.prefix(Self.rowsMax).map { "\($0.name) (\(percent($0.student.value)))" }
    return [
      "The student often disagrees where the teacher answers " + names.joined(separator: ", ")
        + ". If these classes matter, look at the disagreements in report.html."
    ]
  }

  private var adviceOnImproving: [String] {
    var all: [String] = []
    if agreement.majority.value >= max(agreementMin, Self.defaultTarget) {
      all.append(
        "The teacher nearly always gives the same answer. If that is wrong, change the prompt and "
          + "check it with --preview; otherwise add images that have other answers.")
    }
    if let side = input?.nextSide {
      all.append("The largest input that was tried was the best: try --resolution \(side).")
    }
    let errorRates = ([agreement] + fields).compactMap(\.characterErrorRate)
    if let lowest = errorRates.min(), lowest > 0, lowest < 0.25 {
      all.append(
        "If the task is only to transcribe printed text, an OCR engine is likely to be more "
          + "accurate, and much faster: see docs/tasks.md.")
    }
    if unusedImages > 0 {
      all.append(
        "Raise --max-teacher-requests: the student was trained on \(trainingImages) images, and "
          + "\(unusedImages) more are unused.")
    } else {
      all.append("Add images to the folder: the student was trained on \(trainingImages).")
    }
    if let classifier {
      all += nextStudents(after: classifier)
    } else {
      all.append("If that does not help, try a larger --student, which is slower.")
    }
    return all
  }

  /// How to get the evidence for a clearer verdict.
  private var adviceOnDeciding: [String] {
    guard restsOnAgreement else { return [] }
    var all: [String] = []
    let hasEnoughToLabel = agreement.student.total >= Self.labelsMin
    let size = max(Self.labelsMin, agreement.student.total + (moreImages ?? 0))
    if size > agreement.student.total, size <= validationSizeMax {
      all.append(adviceOnValidationSize(size))
    }
    let hasDisagreements = agreement.student.count < agreement.student.total
    if hasEnoughToLabel, hasDisagreements, hasHumanTeacher != true {
      all.append(
        "Where the two models disagree, the teacher may be the one that is wrong. Check those "
          + "images with `comd review RUN_FOLDER`. To measure both accuracies, fill in `label` in "
          + "the first \(Self.labelsMin) or more rows of the run's review.csv, and pass it as "
          + "--labels.")
    }
    return all
  }

  private func adviceOnValidationSize(_ size: Int) -> String {
    let option = "--validation-size \(size)"
    guard unusedImages == 0, let classifier else {
      let limit = unusedImages > 0 ? ", and raise --max-teacher-requests" : ""
      return "For a clearer verdict, give the next run \(option)\(limit)."
    }
    return "For a clearer verdict, use more of the answered images for validation: "
      + "`\(classifier.rerun(as: "validated")) \(option)`"
  }

  /// The commands for other students on the same answers, the cheapest first.
  private func nextStudents(after classifier: ClassifierReport) -> [String] {
    var all: [String] = []
    if !classifier.isAutomatic {
      all.append("Let comd choose the encoder: `\(classifier.rerun(as: "auto")) --student auto`")
    }
    return all + [
      "If the answer has to be read or counted, try a vision-language model, which is slower: "
        + "`\(classifier.rerun(as: "vlm")) --student \(TaskSettings.defaultStudent)`"
    ]
  }
}

extension ClassifierReport {
  /// `rerun` with another suffix for its folder, so that the user can try several suggestions.
  fileprivate func rerun(as suffix: String) -> String {
    rerun.replacing(/next(?='?$)/, with: suffix)
  }
}
