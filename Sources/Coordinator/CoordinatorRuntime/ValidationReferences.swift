import Datasets
import Distillation
import Domain
import Evaluation
import Store

/// Scores the answers to the validation set against the references in the instruction file. The
/// validation set itself measures agreement with the teacher; this needs no further request.
struct ValidationReferences {
  /// The name of these scores in reports, beside those of the evaluation sets.
  static let title = "validation-references"

  let store: RunStore

  /// The score against the references for each of `evaluations` that is on the validation set.
  ///
  /// A short reference is graded as correct or incorrect, a long one by its ROUGE-L with the
  /// answer. Questions without a reference do not count.
  ///
  /// - Parameter set: the index of the validation set, whose questions are `questions`.
  func scores(
    beside evaluations: [RunReport.Evaluation], set: Int, questions: [EvaluationQuestion],
    iteration: Int
  ) throws -> [RunReport.Evaluation] {
    let scored = evaluations.filter { $0.set == Preparation.validationTitle }
    guard questions.contains(where: { $0.reference != nil }) else { return [] }
    let expected = questions.map { question in
      question.reference.map { expectedAnswer($0, to: question.text) ?? .like($0) }
    }
    return try scored.compactMap { agreement in
      guard let subject = EvaluationSubject(rawValue: agreement.subject) else { return nil }
      let answers = try store.answers(of: subject, set: set, iteration: iteration)
      let credits = expected.enumerated().compactMap { item, expected in
        expected.map {
          if case .credit(let credit) = grade(answers[item] ?? "", for: $0) { credit } else { 0.0 }
        }
      }
      var score = agreement
      (score.set, score.items) = (Self.title, credits.count)
      score.accuracy = credits.reduce(0, +) / Double(max(1, credits.count))
      return score
    }
  }
}
