import ComdData
import Foundation

extension RunReport {
  /// The results of one evaluation set.
  package struct EvaluationRun {
    package var name: String
    /// The student's results after projector pretraining (0) and after each iteration.
    package var student: [(iteration: Int, evaluation: Evaluation)]
    /// The results of subjects that are evaluated once: the teacher, the student without images.
    package var baselines: [Evaluation]
    /// The iteration whose student the run saves, if it is known.
    var savedIteration: Int?

    /// The result of the saved student, or else the latest result.
    package var saved: Evaluation? {
      (student.first { $0.iteration == savedIteration } ?? student.last)?.evaluation
    }

    /// The change in a category's accuracy from the first evaluation to the saved student; nil
    /// with a single evaluation.
    ///
    /// - Parameter category: nil for all questions.
    package func change(_ category: String?) -> ScoreChange? {
      guard student.count > 1, let first = student.first?.evaluation,
        let last = saved
      else { return nil }
      func share(_ evaluation: Evaluation) -> Double? {
        category.map { evaluation.byCategory?[$0] } ?? evaluation.accuracy
      }
      guard let before = share(first), let after = share(last) else { return nil }
      return ScoreChange(
        before: before, after: after,
        items: category.map { last.itemsByCategory?[$0] } ?? last.size.map { Int($0) })
    }

    /// The categories of all evaluations, sorted.
    package var categories: [String] {
      let all = student.map(\.evaluation) + baselines
      return Set(all.flatMap { $0.byCategory?.keys.map(\.self) ?? [] }).sorted()
    }
  }

  /// The results of each evaluation set, in the order of the sets.
  package var evaluationRuns: [EvaluationRun] {
    let first = firstEvaluations ?? []
    let evaluated = [(0, first)] + iterations.map { ($0.index, $0.evaluations ?? []) }
    var names: [String] = []
    for evaluation in evaluated.flatMap(\.1) where !names.contains(evaluation.set) {
      names.append(evaluation.set)
    }
    return names.map { name in
      let student = evaluated.flatMap { iteration, evaluations in
        evaluations.filter { $0.set == name && $0.subject == "student" }
          .map { (iteration: iteration, evaluation: $0) }
      }
      return EvaluationRun(
        name: name, student: student,
        baselines: first.filter { $0.set == name && $0.subject != "student" },
        savedIteration: self.student?.iteration)
    }
  }
}

extension RunReport.Evaluation {
  /// How many independent questions the items are worth; nil if that is unknown.
  var size: Double? {
    items.flatMap { $0 > 0 ? max(1, min(Double($0), effectiveItems ?? .infinity)) : nil }
  }

  /// The accuracy's 95 % confidence interval.
  private var interval: ClosedRange<Double>? {
    size.map { Estimate(fraction: accuracy, of: $0).interval }
  }

  /// Half the width of the accuracy's 95 % confidence interval.
  package var margin: Double? { interval.map { ($0.upperBound - $0.lowerBound) / 2 } }

  /// The ends of that interval, for a chart. They coincide if the number of items is unknown.
  package var errorBar: (lower: Double, upper: Double) {
    (interval?.lowerBound ?? accuracy, interval?.upperBound ?? accuracy)
  }
}

/// Two accuracies on the same questions.
package struct ScoreChange {
  var before: Double
  var after: Double
  /// The number of independent questions, if it is known.
  var items: Int?

  /// Whether the change is within two standard errors of the difference of two proportions. This
  /// is conservative: both evaluations use the same questions, which reduces the variance.
  var mayBeChance: Bool {
    guard let items, items > 0 else { return false }
    let mean = (before + after) / 2
    let standardError = (2 * mean * (1 - mean) / Double(items)).squareRoot()
    return abs(after - before) <= 2 * standardError
  }

  /// Whether there is a change, and it may be chance.
  package var isInsignificant: Bool { after != before && mayBeChance }

  /// In percentage points.
  package var text: String {
    if after == before { return "same" }
    let points = String(format: "%+.1f", (after - before) * 100)
    return isInsignificant ? points + " (?)" : points
  }
}
