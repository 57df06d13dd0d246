import Distillation
public import Domain
import Evaluation
import Foundation
import JSON

/// Whether a task's student can be used, and the measurements behind that. It is `verdict` in
/// `report.json`; fractions are from 0 to 1.
public struct Verdict: Codable, Equatable, Sendable {
  public enum Outcome: String, Codable, Sendable {
    case goodEnough = "good-enough"
    /// Not good enough alone, but with the teacher for at most half of the images.
    case needsFallback = "needs-fallback"
    case notGoodEnough = "not-good-enough"
    /// The validation set is too small to tell.
    case unknown
  }

  public struct Proportion: Codable, Equatable, Sendable {
    public var count: Int
    public var total: Int

    public var value: Double { Double(count) / Double(max(1, total)) }
    /// The 95 % confidence interval.
    public var interval: ClosedRange<Double> {
      (0...max(0, total)).contains(count)
        ? confidenceInterval(correct: Double(count), of: total) ?? 0...1 : 0...1
    }
  }

  /// Agreement with the teacher on the validation set: in total, in one class or in one field.
  public struct Agreement: Codable, Equatable, Sendable {
    public var name: String
    public var student: Proportion
    /// The student before fine-tuning; absent for a classifier whose encoder is frozen.
    public var untrained: Proportion?
    /// Of always giving the most frequent answer of the training set.
    public var majority: Proportion
    /// For a class: its images in the training set.
    public var examples: Int?
  }

  /// On the validation images that have a human label.
  public struct Accuracy: Codable, Equatable, Sendable {
    public var teacher: Proportion
    public var student: Proportion
    /// The half-width of the 95 % confidence interval of their paired difference.
    public var margin: Double?
    /// Of always giving the most frequent label.
    public var majority: Proportion?
    /// False if the labeled images seem to have been chosen for a model's mistakes, so that these
    /// accuracies say nothing about the other images.
    public var isRepresentative: Bool
  }

  public struct Disagreement: Codable, Equatable, Sendable {
    public var image: String
    public var digest: Digest
    public var teacher: String
    public var student: String
    /// The student's own, before Platt scaling.
    public var confidence: Double
    public var label: String?
  }

  /// What a model costs, as measured in the run.
  public struct Speed: Codable, Equatable, Sendable {
    /// Of one worker, or of an endpoint at the concurrency that the run reached.
    public var imagesPerSecond: Double?
    /// Of one worker: weights, KV cache and activations.
    public var peakBytes: Int?
    public var costPerImage: Double?
    public var isEndpoint: Bool

    public init(
      imagesPerSecond: Double?, peakBytes: Int?, costPerImage: Double?, isEndpoint: Bool
    ) {
      (self.imagesPerSecond, self.peakBytes) = (imagesPerSecond, peakBytes)
      (self.costPerImage, self.isEndpoint) = (costPerImage, isEndpoint)
    }
  }

  /// Without labels, a student is good enough from this agreement on, if it also beats the majority
  /// answer. With `labelsMin` or more, its accuracy may be this far below the teacher's.
  public static let agreementMin = 0.9
  public static let accuracyLossMax = 0.04
  public static let labelsMin = 50
  /// The agreement for which a fallback is assessed.
  public static let fallbackAgreement = 0.95
  /// A class with fewer training images is called rare.
  public static let examplesMin = 10
  static let validationMin = 20
  private static let disagreementsMax = 12

  public var outcome = Outcome.unknown
  public var prompt: String
  public var agreement: Agreement
  /// By the teacher's class, or by the schema's field.
  public var classes: [Agreement] = []
  public var fields: [Agreement] = []
  /// (teacher's class, student's class), in the order of `classes`.
  public var confusion: [[Int]] = []
  public var accuracy: Accuracy?
  /// The fraction of the validation set that a fallback sends to the teacher; absent if the set is
  /// too small to choose a threshold.
  public var fallbackShare: Double?
  /// The most confident first.
  public var disagreements: [Disagreement]
  /// Validation images without a valid answer of the teacher; absent if there is none.
  public var unmeasuredImages: Int?
  /// Validation images that look like so many others that similar ones may have been trained on;
  /// absent if there is none.
  public var lookalikeImages: Int?
  public var trainingImages: Int
  /// Images of the folder that `max_teacher_requests` left unused.
  public var unusedImages = 0
  /// The resolution that the student had before it was shrunk; absent if it was not, or if the
  /// images are so small that it still sees all their pixels.
  public var fullResolution: Int?
  public var teacher: Speed?
  public var student: Speed?
  /// Absent if the student is a vision-language model.
  public var classifier: ClassifierReport?
  /// After how many images the student has saved what the run cost: in requests to an endpoint,
  /// otherwise in compute time. Absent if it saves nothing.
  public var breakEvenImages: Int?
  /// How the teacher was asked, and what else the reader should know.
  public var notes: [String] = []
}

/// All answers about one validation image, each nil if there is no valid one.
public struct EvaluatedImage: Hashable, Sendable {
  public var image: TaskSplit.Item
  /// Whether it is in the random validation set, and not evaluated only for its label.
  public var isValidation: Bool
  public var teacher: String?
  public var untrained: String?
  public var student: TaskAnswer?

  var label: String? { image.label?.isHuman == true ? image.label?.text : nil }
}

extension ImageTask {
  func agree(_ a: String?, _ b: String?) -> Bool {
    if let a, let b { agree(a, b) } else { false }
  }

  /// Images that the teacher did not answer do not count; those that the student did not answer
  /// count as disagreements without any confidence.
  public func confidenceRecord(_ answers: [EvaluatedImage]) -> ConfidenceRecord {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    let task = discountingWords(sharedBy: rows.compactMap(\.teacher))
    func confidences(_ agrees: Bool) -> [Double] {
      rows.filter { task.agree($0.student?.text, $0.teacher) == agrees }
        .map { $0.student?.confidence ?? 0 }.sorted()
    }
    return ConfidenceRecord(agreed: confidences(true), disagreed: confidences(false))
  }

  /// Whether the student agrees with the teacher, for each image of `confidenceRecord`.
  public func agreements(_ answers: [EvaluatedImage]) -> [Bool] {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    let task = discountingWords(sharedBy: rows.compactMap(\.teacher))
    return rows.map { task.agree($0.student?.text, $0.teacher) }
  }

  /// Whether to correct the teacher's choices by its prior: unless there are at least 20 human
  /// labels that are not mere corrections of it, and it does not get more of them right.
  ///
  /// - Parameters:
  ///   - labeled: the teacher's replies about validation images, with their labels.
  ///   - unlabeled: the number of the other validation images.
  /// - Returns: also the number of correct answers with and without it.
  public func keepsPrior(
    _ prior: [Double], labeled: [(GenerationResult, String)], unlabeled: Int
  )
    -> (keeps: Bool, with: Int, without: Int)
  {
    let correct = [prior, nil].map { prior in
      labeled.count { answer(in: $0.0, prior: prior)?.text == $0.1 }
    }
    let canTell =
      labeled.count >= 20
      && !areCorrections(.init(count: correct[0], total: labeled.count), unlabeled: unlabeled)
    return (!canTell || correct[0] > correct[1], correct[0], correct[1])
  }
}

extension Verdict {
  /// - Parameters:
  ///   - training: the answers that the student was fine-tuned on.
  ///   - hasBaseline: whether there was a student before fine-tuning.
  public init(
    _ task: ImageTask, _ answers: [EvaluatedImage], training: [String], hasBaseline: Bool = true
  ) {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    let task = task.discountingWords(sharedBy: rows.compactMap(\.teacher))
    func agreement(_ name: String, _ rows: [EvaluatedImage], at field: [String] = []) -> Agreement {
      let majority = mostFrequent(training, by: { task.value(of: $0, at: field) })
      func share(_ answer: (EvaluatedImage) -> String?) -> Proportion {
        let count = rows.count { row in
          guard let given = answer(row), let teacher = row.teacher else { return false }
          return field.isEmpty
            ? task.agree(given, teacher)
            : task.agree(task.value(of: given, at: field), task.value(of: teacher, at: field))
        }
        return Proportion(count: count, total: rows.count)
      }
      return Agreement(
        name: name, student: share(\.student?.text),
        untrained: hasBaseline ? share(\.untrained) : nil,
        majority: share { _ in majority })
    }
    let different = rows.filter { !task.agree($0.student?.text, $0.teacher) }.map {
      Disagreement(
        image: $0.image.name, digest: $0.image.digest, teacher: $0.teacher ?? "",
        student: $0.student?.text ?? "", confidence: $0.student?.confidence ?? 0, label: $0.label)
    }.sorted { ($1.confidence, $0.image) < ($0.confidence, $1.image) }
    self.init(
      prompt: task.prompt, agreement: agreement("all", rows),
      disagreements: Array(different.prefix(Self.disagreementsMax)), trainingImages: training.count)
    let unmeasured = answers.count(where: \.isValidation) - rows.count
    unmeasuredImages = unmeasured > 0 ? unmeasured : nil
    let names = task.choices?.names ?? []
    for name in names {
      let own = rows.filter { $0.teacher == name }
      classes.append(agreement(name, own))
      classes[classes.count - 1].examples = training.count { $0 == name }
      confusion.append(names.map { other in own.count { $0.student?.text == other } })
    }
    fields = task.fields.map { agreement($0.joined(separator: "."), rows, at: $0) }
    accuracy = Accuracy(task, answers)
    let record = task.confidenceRecord(answers)
    fallbackShare = record.threshold(for: Self.fallbackAgreement).map(record.share)
    outcome =
      if rows.count < Self.validationMin { .unknown } else if isGoodEnough {
        .goodEnough
      } else if beatsMajority, fallbackShare ?? 1 <= 0.5 { .needsFallback } else { .notGoodEnough }
  }

  /// Whether the outcome rests on human labels, and not on agreement with the teacher.
  public var restsOnLabels: Bool {
    accuracy.map { $0.isRepresentative && $0.student.total >= Self.labelsMin } ?? false
  }

  /// Whether the whole 95 % confidence interval meets the condition for `goodEnough`.
  public var isClearlyGoodEnough: Bool {
    guard outcome == .goodEnough, lookalikeImages == nil else { return false }
    guard restsOnLabels, let accuracy else {
      return agreement.student.interval.lowerBound >= Self.agreementMin
    }
    let loss = accuracy.teacher.value - accuracy.student.value
    return loss + (accuracy.margin ?? 1) <= Self.accuracyLossMax
  }

  /// Whether the student agrees with the teacher significantly more often than a constant does.
  public var beatsMajority: Bool {
    agreement.student.interval.lowerBound > agreement.majority.value
  }

  private var isGoodEnough: Bool {
    guard restsOnLabels, let accuracy else {
      return beatsMajority && agreement.student.value >= Self.agreementMin
    }
    // A student that has learned the corrections of a poor teacher rarely agrees with it.
    guard beatsMajority || accuracy.student.interval.lowerBound > accuracy.majority?.value ?? 1
    else { return false }
    return Double(accuracy.teacher.count - accuracy.student.count)
      <= Self.accuracyLossMax * Double(accuracy.student.total)
  }
}

extension Verdict.Speed {
  /// A local model's speed on images that it has not seen. It is unknown if the vision encoder's
  /// output always came from the feature cache.
  ///
  /// - Parameters:
  ///   - cost: of the model's answers.
  ///   - earlier: of a model with a vision encoder of the same shape. A frozen encoder runs only
  ///     in the first evaluation, so its time is taken from there.
  public init(_ cost: WorkCost, earlier: WorkCost = WorkCost()) {
    func encoderSeconds(_ cost: WorkCost) -> Double? {
      let encoded = cost.images - cost.imagesCached
      return encoded > cost.imagesCached ? cost.towerSeconds / Double(encoded) : nil
    }
    var seconds = 0.0
    if let encoder = [cost, earlier].compactMap(encoderSeconds).max() {
      seconds = cost.seconds - cost.towerSeconds + encoder * Double(cost.images)
    }
    self.init(
      imagesPerSecond: seconds > 1e-6 && cost.images > 0 ? Double(cost.images) / seconds : nil,
      peakBytes: cost.peakBytes, costPerImage: nil, isEndpoint: false)
  }
}

extension Verdict.Accuracy {
  fileprivate init?(_ task: ImageTask, _ answers: [EvaluatedImage]) {
    let labeled = answers.filter { $0.label != nil }
    if labeled.isEmpty { return nil }
    func proportion(of rows: [EvaluatedImage], _ holds: (EvaluatedImage) -> Bool)
      -> Verdict.Proportion
    {
      .init(count: rows.count(where: holds), total: rows.count)
    }
    func teacherIsRight(_ row: EvaluatedImage) -> Bool { task.agree(row.teacher, row.label) }
    func studentIsRight(_ row: EvaluatedImage) -> Bool { task.agree(row.student?.text, row.label) }
    // In a random sample, the models agree as often as on the other images.
    let others = answers.filter { $0.label == nil && $0.teacher != nil }
    let agreement = [labeled, others].map { rows in
      proportion(of: rows) { task.agree($0.student?.text, $0.teacher) }.interval
    }
    let teacher = proportion(of: labeled, teacherIsRight)
    let scores = [teacherIsRight, studentIsRight].map { isRight in
      labeled.map { isRight($0) ? 1.0 : 0 }
    }
    let majority = mostFrequent(labeled.compactMap(\.label)) { task.value(of: $0) }
    self.init(
      teacher: teacher, student: proportion(of: labeled, studentIsRight),
      margin: pairedDifference(scores[0], scores[1])?.margin,
      majority: proportion(of: labeled) { task.agree(majority, $0.label) },
      isRepresentative: agreement[0].overlaps(agreement[1])
        && !areCorrections(teacher, unlabeled: others.count))
  }
}

/// Whether someone has labeled only the images that the teacher got wrong.
///
/// - Parameter correct: the teacher's accuracy on the labels.
private func areCorrections(_ correct: Verdict.Proportion, unlabeled: Int) -> Bool {
  unlabeled > 0 && correct.value < 0.25
}

/// The first text whose key is the most frequent.
private func mostFrequent(_ texts: [String], by key: (String) -> JSONValue) -> String? {
  let keys = texts.map(key)
  let counts = keys.reduce(into: [JSONValue: Int]()) { $0[$1, default: 0] += 1 }
  let most = counts.values.max()
  return keys.firstIndex { counts[$0] == most }.map { texts[$0] }
}
