public import ComdMessages
public import ComdShapes

extension Scene {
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
