import ComdSharedRules

// What the user can do about a verdict.

extension Verdict {
  public enum Advice: Equatable, Sendable {
    /// The teacher has not answered many images, so the student has not learned them.
    case labelUnansweredImages
    /// These classes or tags have too few training images, the rarest first.
    case addImagesOfClasses([RareClass])
    /// The student is good enough in total, but below the target in these classes.
    case inspectClasses([Agreement])

    /// The teacher nearly always gives the same answer.
    case checkPrompt
    case raiseResolution(side: Int)
    case useOCR
    case raiseRequestLimit
    case addImages
    case searchEncoders
    case useVLM
    case useLargerStudent

    case enlargeValidationSet(size: Int)
    case reviewDisagreements
    /// The student follows the class names, so only a review can compare it with the teacher.
    case reviewStudent
  }

  public struct RareClass: Equatable, Sendable {
    public var name: String
    public var trainingImages: Int
  }

  /// What to do next, the most useful first.
  public var advice: [Advice] {
    guard measurements.hasValidationSet else { return [] }
    let outcome = outcome
    if followsNames, restsOnAgreement, outcome == .unknown { return [.reviewStudent] }
    if outcome == .goodEnough { return adviceOnTraining + adviceOnWeakClasses }

    // A student that reaches the target on the validation set mainly lacks evidence.
    let share = measurements.agreement.student
    let lacksEvidence =
      restsOnAgreement && share.value >= measurements.agreementMin && measurements.moreImages != nil
    let deciding = adviceOnDeciding
    if !lacksEvidence { return adviceOnTraining + adviceOnImproving + deciding }
    let isFlawless = share.count == share.total
    return adviceOnTraining + deciding + (isFlawless && !deciding.isEmpty ? [] : adviceOnImproving)
  }

  /// The largest validation set that is worth advising: half of the folder.
  var validationSizeMax: Int {
    (details.trainingImages + details.unusedImages + measurements.agreement.student.total) / 2
  }

  /// Whether neither labels nor a review have decided, so that only the agreement counts.
  private var restsOnAgreement: Bool { !measurements.restsOnLabels && !restsOnReview }

  /// Faults of the training that matter whatever the outcome.
  private var adviceOnTraining: [Advice] {
    var all: [Advice] = []
    let unanswered = measurements.unmeasuredImages ?? 0
    if 20 * unanswered > measurements.agreement.student.total { all.append(.labelUnansweredImages) }

    let classes = measurements.classes.map {
      RareClass(name: $0.name, trainingImages: $0.examples ?? 0)
    }
    let tags = (measurements.tags ?? []).map {
      RareClass(name: $0.name, trainingImages: $0.examples)
    }
    let rare = (classes + tags).filter { $0.trainingImages < Self.examplesMin }
    if !rare.isEmpty {
      all.append(.addImagesOfClasses(rare.sorted { $0.trainingImages < $1.trainingImages }))
    }
    return all
  }

  private var adviceOnWeakClasses: [Advice] {
    let weak = measurements.classes.filter {
      $0.student.interval.upperBound < measurements.agreementMin
    }
    return restsOnAgreement && !weak.isEmpty ? [.inspectClasses(weak)] : []
  }

  private var adviceOnImproving: [Advice] {
    var all: [Advice] = []
    let agreement = measurements.agreement
    if agreement.majority.value >= max(measurements.agreementMin, Self.defaultTarget) {
      all.append(.checkPrompt)
    }
    if let side = details.input?.nextSide { all.append(.raiseResolution(side: side)) }
    let errorRates = ([agreement] + measurements.fields).compactMap(\.characterErrorRate)
    if let lowest = errorRates.min(), lowest > 0, lowest < 0.25 { all.append(.useOCR) }
    all.append(details.unusedImages > 0 ? .raiseRequestLimit : .addImages)

    guard let classifier = details.classifier else { return all + [.useLargerStudent] }
    return all + (classifier.isAutomatic ? [.useVLM] : [.searchEncoders, .useVLM])
  }

  /// How to get the evidence for a clearer verdict.
  private var adviceOnDeciding: [Advice] {
    guard restsOnAgreement else { return [] }
    var all: [Advice] = []
    let share = measurements.agreement.student
    let size = max(Self.labelsMin, share.total + (measurements.moreImages ?? 0))
    if size > share.total, size <= validationSizeMax {
      all.append(.enlargeValidationSet(size: size))
    }
    let hasEnoughToLabel = share.total >= Self.labelsMin
    if hasEnoughToLabel, share.count < share.total, details.hasHumanTeacher != true {
      all.append(.reviewDisagreements)
    }
    return all
  }
}
