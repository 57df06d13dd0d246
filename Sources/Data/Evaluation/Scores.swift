import ComdMessages

/// The score of one subject on one evaluation set, in total and by category.
///
/// An unanswered question counts as incorrect.
/// The sum of partial credits is rounded.
///
/// - Parameters:
///   - answers: one per item; nil if the subject gave none.
///   - set: the index of the evaluation set in the settings.
/// - Returns: categories sorted by name; an item counts in every category that it belongs to.
public func score(
  _ answers: [String?], to items: [EvaluationItem], subject: EvaluationSubject, set: Int,
  iteration: Int
) -> EvaluationScore {
  let tally = Tally(answers, to: items)
  func whole(_ part: Tally.Part) -> Int { Int(part.credit.rounded()) }
  return EvaluationScore(
    subject: subject.rawValue, set: set, iteration: iteration, items: tally.all.items,
    correct: whole(tally.all),
    categories: tally.categories.sorted { $0.key < $1.key }.map { name, part in
      CategoryScore(name: name, items: part.items, correct: whole(part))
    })
}
