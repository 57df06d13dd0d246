import ComdBasics
import ComdData

// The figures that a verdict's measurements consist of. Fractions are from 0 to 1.

extension Verdict {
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
    /// The agreement of the student before fine-tuning. It is absent for a classifier.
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
}

extension Verdict.Proportion {
  init(of rows: [EvaluatedImage], where holds: (EvaluatedImage) -> Bool) {
    let credits = rows.map { Estimate.Observation(holds($0) ? 1 : 0, group: $0.image.group) }
    self.init(
      count: credits.count { $0.value == 1 }, total: rows.count,
      effective: effectiveCount(of: credits))
  }
}

extension Verdict.Agreement {
  /// - Parameter field: the path of a part of the answers; empty for the whole.
  init(
    _ name: String, on rows: [EvaluatedImage], at field: [String] = [], _ task: ImageTask,
    training: [String], hasBaseline: Bool
  ) {
    let majority = mostFrequent(training, by: { task.value(of: $0, at: field) })
    func share(_ answer: (EvaluatedImage) -> String?) -> Verdict.Proportion {
      Verdict.Proportion(of: rows) { task.agree(answer($0), $0.teacher, at: field) }
    }
    self.init(
      name: name, student: share(\.student?.text),
      untrained: hasBaseline ? share(\.untrained) : nil, majority: share { _ in majority },
      characterErrorRate: task.characterErrorRate(
        rows.map { ($0.student?.text, $0.teacher) }, at: field))
  }
}

extension Verdict.Accuracy {
  init?(_ task: ImageTask, _ answers: [EvaluatedImage]) {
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
        student: accuracy(of: \.student?.text), characterErrorRates: rates.isEmpty ? nil : rates)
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
