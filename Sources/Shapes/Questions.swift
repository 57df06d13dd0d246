public import Domain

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

  /// A new question about the same scene, with the same task type and dimension: another one of the
  /// same kind if there is one, else one of a related kind, else the same question. Always in
  /// another wording. Nil if the scene has no answer to the question.
  public func variation(
    of question: Question, using random: inout SeededRandom
  ) -> Question? {
    let kind = question.query.kind
    let wording =
      (question.wording + 1 + random.below(Question.wordingsPerKind - 1))
      % Question.wordingsPerKind
    let same = queries(of: kind, using: &random)
      .filter { isNew($0.query, beside: question.query) }
    if let query = balanced(same, using: &random) {
      return Question(query.query, wording: wording)
    }
    let relatedKinds = QuestionKind.allCases.filter {
      $0 != kind && $0.dimension == kind.dimension && $0.type == kind.type
    }
    for related in random.shuffled(relatedKinds) {
      if let query = balanced(queries(of: related, using: &random), using: &random) {
        return Question(query.query, wording: random.below(Question.wordingsPerKind))
      }
    }
    // No related kind either, as for the description: ask the same in another wording.
    return answer(to: question.query).map { _ in Question(question.query, wording: wording) }
  }

  /// Whether two queries ask about different things. Another name for the same object is not new.
  private func isNew(_ query: Query, beside other: Query) -> Bool {
    func resolved(_ query: Query) -> [Argument] {
      query.arguments.map { argument in
        guard case .reference(let one) = argument, let object = object(one) else {
          return argument
        }
        return .thing(object.colour, object.form)
      }
    }
    return resolved(query) != resolved(other)
  }
}

private func balanced(
  _ queries: [(query: Query, answer: Answer)], using random: inout SeededRandom
) -> (query: Query, answer: Answer)? {
  guard !queries.isEmpty else { return nil }
  var answers: [Answer] = []
  for (_, answer) in queries where !answers.contains(answer) { answers.append(answer) }
  let answer = answers[random.below(answers.count)]
  let matching = queries.filter { $0.answer == answer }
  return matching[random.below(matching.count)]
}
