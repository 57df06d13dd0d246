package import ComdData
import ComdMessages
import ComdOpenEndedRules

/// What a judge has said about one reply and its reference answer.
struct EvaluationJudgment: Codable, Sendable {
  /// The judgment in one order.
  struct Scores: Codable, Sendable {
    var reference: Double
    var answer: Double
    /// The judge's reply.
    var text: String

    fileprivate var pair: ScorePair { ScorePair(teacher: reference, student: answer) }
  }

  var id: String
  var reference: String
  var answer: String
  /// Nil if the judge has given no scores in this order.
  var referenceFirst: Scores?
  var answerFirst: Scores?

  private enum CodingKeys: String, CodingKey {
    case id, reference, answer
    case referenceFirst = "reference_first"
    case answerFirst = "answer_first"
  }
}

/// A judge's scores of one model's replies, and how far they depend on the order of the answers.
///
/// - Source: Li et al. 2023, section 3.3.2; Liu et al. 2023 for the relative score.
package struct JudgedScores: Sendable {
  /// If the position decides a larger fraction of the comparisons, the scores measure nothing.
  private static let positionalMax = 0.75

  /// The scores from 1 to 10, each the mean of both orders.
  package let answers: QuestionScores
  package let references: QuestionScores
  /// The replies that have scores in both orders.
  package let judged: Int
  /// The other questions with a reference answer. They count in no score.
  package let unjudged: Int
  /// The fraction of the comparisons with the same winner in both orders, or a tie in both. A reply
  /// that equals its reference is no comparison. Nil if there is none.
  package let consistency: Double?
  /// The fraction of the comparisons that the same position wins in both orders.
  package let positional: Double?

  /// - Parameter judgments: one per item; nil if the judge was not asked.
  init(_ judgments: [EvaluationJudgment?], of items: [EvaluationItem]) {
    let orders = judgments.map { judgment -> (ScorePair, ScorePair)? in
      guard let one = judgment?.referenceFirst, let other = judgment?.answerFirst else {
        return nil
      }
      return (one.pair, other.pair)
    }
    let means = orders.map { $0.map { meanScores(teacherFirst: $0, studentFirst: $1) } }
    answers = QuestionScores(means.map { $0?.student }, of: items)
    references = QuestionScores(means.map { $0?.teacher }, of: items)
    judged = means.count { $0 != nil }
    unjudged = items.count { !$0.expected.references.isEmpty } - judged

    let comparisons = zip(judgments, orders).compactMap { judgment, both in
      judgment.map { trimmed($0.answer) == trimmed($0.reference) } == true ? nil : both
    }
    func fraction(where isMet: (ScorePair, ScorePair) -> Bool) -> Double? {
      if comparisons.isEmpty { return nil }
      return Double(comparisons.count { isMet($0.0, $0.1) }) / Double(comparisons.count)
    }
    consistency = fraction { isOrderConsistent(teacherFirst: $0, studentFirst: $1) }
    positional = fraction { ($0.teacher - $0.student) * ($1.teacher - $1.student) < 0 }
  }

  /// Why the scores are no measurement, as a sentence for the user; nil if they are one.
  package var problem: String? {
    if judged == 0 || judged < unjudged {
      return "only \(judged) of \(judged + unjudged) questions have a reply that the judge has "
        + "scored in both orders"
    }
    guard let positional, positional > Self.positionalMax else { return nil }
    return "the judge follows the position of the answers: the same position wins both orders in "
      + "\(Int((100 * positional).rounded())) % of the comparisons. Use a stronger judge"
  }

  /// The replies' mean score divided by the references'; nil if there is a `problem`.
  package var relative: Double? {
    guard problem == nil, let own = answers.mean, let other = references.mean else { return nil }
    return own / other
  }

  /// `relative` with its 95 % interval.
  package var estimate: Estimate? { problem == nil ? answers.ratio(to: references) : nil }

  /// `relative` for each category.
  package func relative(byCategoryOf items: [EvaluationItem]) -> [String: Double] {
    if problem != nil { return [:] }
    return answers.means(byCategoryOf: items)
      .merging(references.means(byCategoryOf: items), uniquingKeysWith: /)
  }
}
