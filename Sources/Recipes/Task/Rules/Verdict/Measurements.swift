extension Verdict {
  /// What was measured on the images that the student was not trained on.
  public struct Measurements: Codable, Equatable, Sendable {
    /// The agreement that the user has asked for: see `agreementMin`.
    public var target: Double
    public var agreement: Agreement
    /// The agreement within each of the teacher's classes, and in each field of the schema.
    public var classes: [Agreement] = []
    public var fields: [Agreement] = []
    /// The precision and recall of each tag. The key is absent unless the schema has a multi-label
    /// field.
    public var tags: [Tag]?
    /// The confusion matrix, with a row for each class of the teacher and a column for each class
    /// of the student, in the order of `classes`.
    public var confusion: [[Int]] = []
    public var accuracy: Accuracy?
    /// The classes and tags that the student significantly often misses or gives falsely; absent if
    /// there is none.
    public var weakClasses: [WeakClass]?
    /// The choices, enum values and tags without a training image; absent if there is none.
    public var untrainedClasses: [String]?
    /// Validation images without a valid answer of the teacher; absent if there is none.
    public var unmeasuredImages: Int?
    /// Validation images on which only a reader could tell whether the answers agree. They count as
    /// disagreements, but never against the student. Absent if there is none.
    public var undecidedImages: Int?

    /// The fraction of the validation set that a fallback sends to the teacher; absent if the set
    /// is too small to choose a threshold.
    public var fallbackShare: Double?
    /// The same fraction for a fallback that only has to reach the target.
    public var fallbackShareAtTarget: Double?
    /// True if a class stays weak even with a fallback. Otherwise it is absent.
    public var isWeakWithFallback: Bool?

    /// Why the validation set may not be new to the student; absent if no reason is known.
    public var leaks: [Leak]?
    /// The signs that the validation set flatters the student; absent if none was found.
    public var gaps: [AgreementGap]?
    /// True if the student was trained to contradict the teacher, so that its low agreement decides
    /// nothing. Otherwise it is absent.
    public var isDisagreementIntended: Bool?
  }

  /// A reason why a validation set may be too easy, or may not be new to the student.
  public enum Leak: Codable, Equatable, Sendable {
    /// The student comes from a run of which validation images were deleted, and is measured on the
    /// remaining ones.
    case deletedValidationImages
    /// The student has been trained on selected images, and is measured on those that were left.
    case selectedTrainingImages
    /// The student comes from a run whose training images are not known.
    case unknownTrainingImages
    /// This many validation images look like most other images.
    case lookalikes(images: Int)
  }
}

extension Verdict.Measurements {
  /// With more classes, `confusion` is empty: it would make a report of many megabytes.
  private static let confusionClassesMax = 200

  /// See `Verdict.init`.
  init(
    _ task: ImageTask, _ answers: [EvaluatedImage], training: [String], hasBaseline: Bool,
    students: Int?, leaks: [Verdict.Leak], gaps: [AgreementGap], target: Double
  ) {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    func measure(_ name: String, _ rows: [EvaluatedImage], at field: [String] = [])
      -> Verdict.Agreement
    {
      .init(name, on: rows, at: field, task, training: training, hasBaseline: hasBaseline)
    }
    self.init(target: target, agreement: measure("all", rows))
    self.leaks = nilIfEmpty(leaks)
    self.gaps = nilIfEmpty(gaps)
    fields = task.fields.map { measure($0.joined(separator: "."), rows, at: $0) }
    accuracy = Verdict.Accuracy(task, answers)
    agreement.student.students = students
    accuracy?.student.students = students

    let unmeasured = answers.count(where: \.isValidation) - rows.count
    unmeasuredImages = unmeasured > 0 ? unmeasured : nil
    let undecided = rows.count { row in
      row.student.map { task.isUndecided($0.text, row.teacher ?? "") } ?? false
    }
    // Descriptions are hardly ever equal. If many long answers are, they are transcriptions or
    // follow a template, and any difference is an error.
    let equal = rows.count { row in
      task.isLongText(row.teacher ?? "") && row.student?.text == row.teacher
    }
    undecidedImages = undecided > 4 * equal ? undecided : nil

    let names = task.choices?.names ?? []
    for name in names {
      let own = rows.filter { $0.teacher == name }
      classes.append(measure(name, own))
      classes[classes.count - 1].examples = training.count { $0 == name }
      guard hasValidationSet, names.count <= Self.confusionClassesMax else { continue }
      confusion.append(names.map { other in own.count { $0.student?.text == other } })
    }
    let answerClasses = AnswerClasses(task)
    tags = nilIfEmpty(answerClasses.measureTags(rows, training: training))
    untrainedClasses = nilIfEmpty(answerClasses.absent(from: training))
    weakClasses = nilIfEmpty(findWeakClasses(answerClasses, in: answers))

    let record = task.confidenceRecord(answers, students: students)
    let threshold = record.threshold(for: assessedFallbackAgreement)
    fallbackShare = threshold.map(record.share)
    fallbackShareAtTarget = record.threshold(for: agreementMin).map(record.share)
    let withFallback = rows.map { row in
      let confidence = row.student?.confidence ?? 0
      let isSent = confidence < (threshold ?? 0)
      return AnswerClasses.Pair(
        expected: row.teacher ?? "", given: isSent ? row.teacher : row.student?.text)
    }
    let remaining = answerClasses.weakClasses(withFallback)
    if remaining.contains(where: { $0.isSignificant(target: target) }) { isWeakWithFallback = true }
  }

  public var hasValidationSet: Bool { agreement.student.total > 0 || unmeasuredImages != nil }

  /// Finds the classes that are significantly weak.
  ///
  /// A few labels have hardly any image of a rare class, so the teacher's answers count even if the
  /// outcome rests on labels, unless the labels clear the class.
  private func findWeakClasses(_ classes: AnswerClasses, in answers: [EvaluatedImage])
    -> [WeakClass]
  {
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
}

private func nilIfEmpty<Element>(_ elements: [Element]) -> [Element]? {
  elements.isEmpty ? nil : elements
}
