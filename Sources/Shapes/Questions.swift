public import ComdMessages

/// A question with its true answer.
public struct Exercise: Hashable, Sendable {
  public var question: Question
  public var answer: Answer

  public init(question: Question, answer: Answer) {
    self.question = question
    self.answer = answer
  }
}

extension Scene {
  /// A random question of `kind` in a random wording, or nil if the scene allows none.
  ///
  /// Samples one of the possible answers first, then a question with that answer, so that all
  /// answers are equally likely within an image.
  public func exercise(
    of kind: QuestionKind, using random: inout SeededRandom
  ) -> Exercise? {
    let queries = queries(of: kind, using: &random)
    guard let query = balanced(queries, using: &random) else { return nil }
    let wording = random.below(Question.wordingsPerKind)
    return Exercise(question: Question(query.query, wording: wording), answer: query.answer)
  }

  /// Up to `count` distinct questions about this scene, of the given kinds. For each, a dimension
  /// is sampled first, then one of its kinds.
  public func exercises(
    _ count: Int, of kinds: [QuestionKind], using random: inout SeededRandom
  ) -> [Exercise] {
    let byDimension = Dimension.allCases
      .map { dimension in kinds.filter { $0.dimension == dimension } }.filter { !$0.isEmpty }
    var found: [Exercise] = []
    // Some kinds suit few scenes: stop after five draws per question.
    for _ in 0..<count * 5 where found.count < count {
      let group = byDimension[random.below(byDimension.count)]
      let kind = group[random.below(group.count)]
      guard let exercise = exercise(of: kind, using: &random),
        !found.contains(where: { $0.question.query == exercise.question.query })
      else { continue }
      found.append(exercise)
    }
    return found
  }
}

/// Samples one of the answers, then a query with that answer.
package func balanced(
  _ queries: [(query: Query, answer: Answer)], using random: inout SeededRandom
) -> (query: Query, answer: Answer)? {
  guard !queries.isEmpty else { return nil }
  var answers: [Answer] = []
  for (_, answer) in queries where !answers.contains(answer) { answers.append(answer) }
  let answer = answers[random.below(answers.count)]
  let matching = queries.filter { $0.answer == answer }
  return matching[random.below(matching.count)]
}
