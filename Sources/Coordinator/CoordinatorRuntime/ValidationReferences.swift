import Datasets
import Distillation
import Domain
import Evaluation
import Store

extension ReportWriter {
  /// Adds a score against the instruction file's references for each of `evaluations` that is on
  /// the validation set, which itself measures agreement with the teacher. This needs no request.
  ///
  /// A short reference is graded as correct or incorrect, a long one by its ROUGE-L with the
  /// answer. Questions without a reference do not count.
  func withReferenceScores(
    _ evaluations: [RunReport.Evaluation]?, iteration: Int
  ) throws -> [RunReport.Evaluation]? {
    guard var all = evaluations, let set = input.validation else { return evaluations }
    let questions = input.evaluationSets[set].items
    guard questions.contains(where: { $0.reference != nil }) else { return all }
    let expected = questions.map { question in
      question.reference.map { expectedAnswer($0, to: question.text) ?? .like($0) }
    }
    for agreement in all where agreement.set == Preparation.validationTitle {
      guard let subject = EvaluationSubject(rawValue: agreement.subject) else { continue }
      let answers = try store.results(of: subject, set: set, iteration: iteration).mapValues(\.text)
      let credits = expected.enumerated().compactMap { item, expected in
        expected.map {
          if case .credit(let credit) = grade(answers[item] ?? "", for: $0) { credit } else { 0.0 }
        }
      }
      var score = agreement
      (score.set, score.items) = ("validation-references", credits.count)
      score.accuracy = credits.reduce(0, +) / Double(max(1, credits.count))
      all.append(score)
    }
    return all
  }
}
