import ComdMessages
public import ComdShapes

/// The best possible answers without the image: the most frequent true answer to the same
/// question in the building split or, if the question is rare, to questions of the same kind.
public struct BlindGuesser: Sendable {
  private var byText: [String: String] = [:]
  private var byKind: [QuestionKind: String] = [:]

  /// - Parameters:
  ///   - perKind: the number of sampled questions of each kind.
  ///   - timesMin: how often a question must occur to be answered from its own statistics.
  public init(perKind: Int = 4_000, timesMin: Int = 10, seed: UInt64) {
    var texts: [String: [String: Int]] = [:]
    var kinds: [QuestionKind: [String: Int]] = [:]
    for item in evaluationQuestions(from: .building, perKind: perKind, seed: seed) {
      let question = item.exercise.question
      let answer = item.exercise.answer.text
      texts[question.text, default: [:]][answer, default: 0] += 1
      kinds[question.query.kind, default: [:]][answer, default: 0] += 1
    }
    for (text, counts) in texts where counts.values.reduce(0, +) >= timesMin {
      byText[text] = mostFrequent(counts)
    }
    for (kind, counts) in kinds { byKind[kind] = mostFrequent(counts) }
  }

  public func answer(to question: Question) -> String {
    byText[question.text] ?? byKind[question.query.kind] ?? ""
  }
}

/// Ties go to the first text in alphabetical order.
private func mostFrequent(_ counts: [String: Int]) -> String {
  counts.max { ($0.value, $1.key) < ($1.value, $0.key) }?.key ?? ""
}
