import ComdDistillation
public import ComdDomain
import ComdEvaluation
import Foundation
import ComdJSON

/// Whether a task's student can be used, and the measurements behind that. It is `verdict` in
/// `report.json`; fractions are from 0 to 1.
public struct Verdict: Codable, Equatable, Sendable {
  public enum Outcome: String, Codable, Sendable {
    /// The whole confidence interval is on the good side, and there is no reservation.
    case goodEnough = "good-enough"
    /// The student is not good enough alone, but it is if the teacher gets at most half of the
    /// images.
    case needsFallback = "needs-fallback"
    case notGoodEnough = "not-good-enough"
    /// The validation set cannot tell: see `moreImages` and `reservations`.
    case unknown
  }

  public struct Proportion: Codable, Equatable, Sendable {
    public var count: Int
    public var total: Int
    /// How many independent images they are worth; absent if no two are in one group.
    public var effective: Double?
    /// How many students were measured on these images; absent for one. The interval is widened so
    /// that it holds for whichever of them is chosen (Bonferroni).
    public var students: Int?

    public var value: Double { Double(count) / Double(max(1, total)) }
    /// The exact 95 % confidence interval.
    public var interval: ClosedRange<Double> { interval(scaledBy: 1) }

    var size: Double { max(0, min(effective ?? .infinity, Double(total))) }
    var tail: Double { Estimate.standardTail / Double(max(1, students ?? 1)) }

    /// The interval of the same proportion in a sample that is `scale` times as large.
    func interval(scaledBy scale: Double) -> ClosedRange<Double> {
      guard (0...1).contains(value) else { return 0...1 }
      return Estimate(fraction: value, of: size * scale, tail: tail).interval
    }
  }

  /// Agreement with the teacher on the validation set: in total, in one class or in one field.
  public struct Agreement: Codable, Equatable, Sendable {
    public var name: String
    public var student: Proportion
    /// The agreement of the student before fine-tuning. It is absent for a classifier whose encoder
    /// is frozen.
    public var untrained: Proportion?
    /// The agreement of a model that always gives the most frequent answer of the training set.
    public var majority: Proportion
    /// The number of training images of a class. It is absent for the total and for a field.
    public var examples: Int?
    /// The student's character error rate against the teacher. It is absent unless the answers are
    /// free text.
    public var characterErrorRate: Double?
  }

  /// The accuracy of both models on the evaluated images that have a human label.
  public struct Accuracy: Codable, Equatable, Sendable {
    public var teacher: Proportion
    public var student: Proportion
    /// The labels that only the student gets right.
    public var wins: Int
    /// The accuracy of a model that always gives the most frequent label.
    public var majority: Proportion?
    /// False if the labeled images seem to have been chosen for a model's mistakes, so that these
    /// accuracies say nothing about the other images.
    public var isRepresentative: Bool
    /// The accuracies in each field of the schema or, for free text, in total. They are absent for
    /// choices.
    public var parts: [Part]?

    public struct Part: Codable, Equatable, Sendable {
      public var name: String
      public var teacher: Proportion
      public var student: Proportion
      /// The character error rates of the student and the teacher, in this order. They are absent
      /// unless the answers are free text.
      public var characterErrorRates: [Double]?
    }

    /// The 95 % confidence interval of the student's accuracy minus the teacher's.
    public var difference: ClosedRange<Double> { difference(scaledBy: 1) }

    func difference(scaledBy scale: Double) -> ClosedRange<Double> {
      let weight = scale * student.size / Double(max(1, student.total))
      let losses = Double(wins) + Double(teacher.count) - Double(student.count)
      return pairedInterval(
        wins: weight * Double(wins), losses: weight * losses, of: scale * student.size,
        tail: student.tail)
    }
  }

  public struct Disagreement: Codable, Equatable, Sendable {
    public var image: String
    public var digest: Digest
    public var teacher: String
    public var student: String
    /// The student's own confidence, before Platt scaling.
    public var confidence: Double
    public var label: String?
  }

  /// An image that illustrates the task in the report.
  public struct Example: Codable, Equatable, Sendable {
    public var image: String
    public var digest: Digest
    public var teacher: String
    /// Absent for a training image.
    public var student: String?

    public init(image: String, digest: Digest, teacher: String, student: String? = nil) {
      self.image = image
      self.digest = digest
      self.teacher = teacher
      self.student = student
    }
  }

  /// What a model costs, as measured in the run.
  public struct Speed: Codable, Equatable, Sendable {
    /// The speed of one worker, or of an endpoint at the concurrency that the run reached.
    public var imagesPerSecond: Double?
    /// The peak memory of one worker, with weights, KV cache and activations.
    public var peakBytes: Int?
    public var costPerImage: Double?
    public var isEndpoint: Bool

    public init(
      imagesPerSecond: Double?, peakBytes: Int?, costPerImage: Double?, isEndpoint: Bool
    ) {
      self.imagesPerSecond = imagesPerSecond
      self.peakBytes = peakBytes
      self.costPerImage = costPerImage
      self.isEndpoint = isEndpoint
    }
  }

  /// With this many labels, the outcome rests on accuracy instead of agreement.
  public static let labelsMin = 50
  /// A class with fewer training images is called rare.
  public static let examplesMin = 10
  /// A smaller validation set decides nothing.
  public static let validationMin = 20
  private static let disagreementsMax = 12

  public var outcome = Outcome.unknown
  /// The agreement that the user has asked for: see `agreementMin`.
  public var target: Double?
  /// About how many more validation images would decide, if the result on them is the same; more
  /// labels, if it `restsOnLabels`. Absent if it is decided, or no number would do.
  public var moreImages: Int?
  /// Sentences about what the totals hide. With any, the outcome is not `goodEnough`.
  public var reservations: [String] = []
  /// The classes and tags that the student significantly often misses or gives falsely; absent if
  /// there is none. `reservations` names them, too.
  public var weakClasses: [WeakClass]?
  /// The choices, enum values and tags without a training image; absent if there is none.
  public var untrainedClasses: [String]?
  /// The signs that the validation set flatters the student. The key is absent if none was found.
  public var gaps: [AgreementGap]?
  public var prompt: String
  /// True if a person was the teacher, so that agreement is accuracy. Otherwise it is absent.
  public var hasHumanTeacher: Bool?
  public var agreement: Agreement
  /// The agreement within each of the teacher's classes, and in each field of the schema.
  public var classes: [Agreement] = []
  public var fields: [Agreement] = []
  /// The precision and recall of each tag. The key is absent unless the schema has a multi-label
  /// field.
  public var tags: [Tag]?
  /// The confusion matrix, with a row for each class of the teacher and a column for each class of
  /// the student, in the order of `classes`.
  public var confusion: [[Int]] = []
  /// With more classes, `confusion` is empty: it would make a report of many megabytes.
  static let confusionClassesMax = 200
  public var accuracy: Accuracy?
  /// Absent unless the teacher often disagrees with the class names.
  public var secondOpinion: SecondOpinion?
  /// The result of `comd review`, and the outcome that the verdict had without it.
  public internal(set) var review: Review?
  var outcomeBeforeReview: Outcome?
  /// The fraction of the validation set that a fallback sends to the teacher; absent if the set is
  /// too small to choose a threshold.
  public var fallbackShare: Double?
  /// The same fraction for a fallback that only has to reach the target.
  public var fallbackShareAtTarget: Double?
  /// A few disagreements with the teacher, beginning with those of which the student is most
  /// confident.
  public var disagreements: [Disagreement]
  /// A few images with different answers, chosen without regard to the student's. They are
  /// validation images, or training images if the run has no validation set.
  public var examples: [Example]?
  /// Validation images without a valid answer of the teacher; absent if there is none.
  public var unmeasuredImages: Int?
  /// Validation images on which only a reader could tell whether the answers agree. They count as
  /// disagreements, but never against the student. Absent if there is none.
  public var undecidedImages: Int?
  /// The teacher's answers that calibration has corrected, among those about the training images
  /// and the evaluated images; absent if there is none.
  public var corrections: Corrections?
  public var trainingImages: Int
  /// Images of the folder that `max_teacher_requests` left unused.
  public var unusedImages = 0
  /// How the input of a vision-language student was chosen; absent if it was given.
  public var input: InputTrial?
  public var teacher: Speed?
  public var student: Speed?
  /// How the classifier was chosen. It is absent if the student is a vision-language model.
  public var classifier: ClassifierReport?
  /// After how many images the student has saved what the run cost: in requests to an endpoint,
  /// otherwise in compute time. Absent if it saves nothing.
  public var breakEvenImages: Int?
  /// How the teacher was asked, and what else the reader should know.
  public var notes: [String] = []
}

extension Verdict {
  /// - Parameters:
  ///   - training: the answers that the student was fine-tuned on.
  ///   - hasBaseline: whether there was a student before fine-tuning.
  ///   - students: how many students have been measured on these images, or nil for one.
  ///   - leaks: sentences about why the validation set may not be new to the student.
  ///   - target: the agreement that the user has asked for.
  public init(
    _ task: ImageTask, _ answers: [EvaluatedImage], training: [String], hasBaseline: Bool = true,
    students: Int? = nil, leaks: [String] = [], gaps: [AgreementGap] = [],
    target: Double = defaultTarget
  ) {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    func agreement(_ name: String, _ rows: [EvaluatedImage], at field: [String] = []) -> Agreement {
      let majority = mostFrequent(training, by: { task.value(of: $0, at: field) })
      func share(_ answer: (EvaluatedImage) -> String?) -> Proportion {
        Proportion(of: rows) { task.agree(answer($0), $0.teacher, at: field) }
      }
      return Agreement(
        name: name, student: share(\.student?.text),
        untrained: hasBaseline ? share(\.untrained) : nil,
        majority: share { _ in majority },
        characterErrorRate: task.characterErrorRate(
          rows.map { ($0.student?.text, $0.teacher) }, at: field))
    }
    let different = rows.filter { !task.agree($0.student?.text, $0.teacher) }.map {
      Disagreement(
        image: $0.image.name, digest: $0.image.digest, teacher: $0.teacher ?? "",
        student: $0.student?.text ?? "", confidence: $0.student?.confidence ?? 0, label: $0.label)
    }.sorted { ($1.confidence, $0.image) < ($0.confidence, $1.image) }
    self.init(
      target: target, gaps: gaps.isEmpty ? nil : gaps, prompt: task.prompt,
      agreement: agreement("all", rows),
      disagreements: Array(different.prefix(Self.disagreementsMax)), trainingImages: training.count)
    let unmeasured = answers.count(where: \.isValidation) - rows.count
    unmeasuredImages = unmeasured > 0 ? unmeasured : nil
    let undecided = rows.count { row in
      row.student.map { task.isUndecided($0.text, row.teacher ?? "") } ?? false
    }
    undecidedImages = undecided > 0 ? undecided : nil
    let names = task.choices?.names ?? []
    for name in names {
      let own = rows.filter { $0.teacher == name }
      classes.append(agreement(name, own))
      classes[classes.count - 1].examples = training.count { $0 == name }
      guard hasValidationSet, names.count <= Self.confusionClassesMax else { continue }
      confusion.append(names.map { other in own.count { $0.student?.text == other } })
    }
    fields = task.fields.map { agreement($0.joined(separator: "."), rows, at: $0) }
    accuracy = Accuracy(task, answers)
    self.agreement.student.students = students
    accuracy?.student.students = students
    let record = task.confidenceRecord(answers, students: students)
    let threshold = record.threshold(for: assessedFallbackAgreement)
    fallbackShare = threshold.map(record.share)
    fallbackShareAtTarget = record.threshold(for: agreementMin).map(record.share)
    let answerClasses = AnswerClasses(task)
    tags = nilIfEmpty(answerClasses.measureTags(rows, training: training))
    untrainedClasses = nilIfEmpty(answerClasses.absent(from: training))
    weakClasses = nilIfEmpty(findWeakClasses(answerClasses, in: answers))
    let withFallback = rows.map { row in
      let confidence = row.student?.confidence ?? 0
      let isSent = confidence < (threshold ?? 0)
      return AnswerClasses.Pair(
        expected: row.teacher ?? "", given: isSent ? row.teacher : row.student?.text)
    }
    let seriousGaps = gaps.filter { $0.undermines(target: target) }
    var doubts = leaks + seriousGaps.map(\.sentence)
    if !restsOnLabels { doubts += unansweredImagesReservation }
    let isWeakWithFallback = answerClasses.weakClasses(withFallback).contains {
      $0.isSignificant(target: target)
    }
    decide(doubts: doubts, isWeakWithFallback: isWeakWithFallback)
  }
}

private func nilIfEmpty<Element>(_ elements: [Element]) -> [Element]? {
  elements.isEmpty ? nil : elements
}

extension Verdict.Proportion {
  init(of rows: [EvaluatedImage], where holds: (EvaluatedImage) -> Bool) {
    let credits = rows.map { Estimate.Observation(holds($0) ? 1 : 0, group: $0.image.group) }
    self.init(
      count: credits.count { $0.value == 1 }, total: rows.count,
      effective: effectiveCount(of: credits))
  }
}

extension Verdict.Speed {
  /// A local model's speed on images that it has not seen. It is unknown if the vision encoder's
  /// output always came from the feature cache.
  ///
  /// - Parameters:
  ///   - cost: what the model's answers have cost.
  ///   - earlier: the cost of a model with a vision encoder of the same shape. A frozen encoder
  ///     runs only in the first evaluation, so its time is taken from there.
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
    func teacherIsRight(_ row: EvaluatedImage) -> Bool { task.agree(row.teacher, row.label) }
    func studentIsRight(_ row: EvaluatedImage) -> Bool { task.agree(row.student?.text, row.label) }
    // In a random sample, the models agree as often as on the other images.
    let others = answers.filter { $0.label == nil && $0.teacher != nil }
    func agreement(on rows: [EvaluatedImage]) -> ClosedRange<Double> {
      Verdict.Proportion(of: rows) { task.agree($0.student?.text, $0.teacher) }.interval
    }
    let agreesAsOften = agreement(on: labeled).overlaps(agreement(on: others))
    let teacher = Verdict.Proportion(of: labeled, where: teacherIsRight)
    let majority = mostFrequent(labeled.compactMap(\.label)) { task.value(of: $0) }
    self.init(
      teacher: teacher, student: Verdict.Proportion(of: labeled, where: studentIsRight),
      wins: labeled.count { studentIsRight($0) && !teacherIsRight($0) },
      majority: Verdict.Proportion(of: labeled) { task.agree(majority, $0.label) },
      isRepresentative: agreesAsOften && !areCorrections(teacher, unlabeled: others.count))
    // `difference` uses the student's size, which therefore has to hold for the difference too.
    let changes = labeled.map { row in
      let change = (studentIsRight(row) ? 1.0 : 0) - (teacherIsRight(row) ? 1 : 0)
      return Estimate.Observation(change, group: row.image.group)
    }
    student.effective = [student.effective, effectiveCount(of: changes)].compactMap(\.self).min()
    guard task.choices == nil else { return }
    parts = (task.fields.isEmpty ? [[]] : task.fields).map { field in
      func accuracy(of answer: (EvaluatedImage) -> String?) -> Verdict.Proportion {
        Verdict.Proportion(of: labeled) { task.agree(answer($0), $0.label, at: field) }
      }
      func errorRate(of answer: (EvaluatedImage) -> String?) -> Double? {
        task.characterErrorRate(labeled.map { (answer($0), $0.label) }, at: field)
      }
      let rates = [errorRate(of: \.student?.text), errorRate(of: \.teacher)].compactMap(\.self)
      return Part(
        name: field.joined(separator: "."), teacher: accuracy(of: \.teacher),
        student: accuracy(of: \.student?.text), characterErrorRates: nilIfEmpty(rates))
    }
  }
}

/// Whether someone has labeled only the images that the teacher got wrong.
///
/// - Parameter correct: the teacher's accuracy on the labels.
func areCorrections(_ correct: Verdict.Proportion, unlabeled: Int) -> Bool {
  unlabeled > 0 && correct.value < 0.25
}

/// The first text whose key is the most frequent.
private func mostFrequent(_ texts: [String], by key: (String) -> JSONValue) -> String? {
  let keys = texts.map(key)
  let counts = keys.reduce(into: [JSONValue: Int]()) { $0[$1, default: 0] += 1 }
  let most = counts.values.max()
  return keys.firstIndex { counts[$0] == most }.map { texts[$0] }
}
