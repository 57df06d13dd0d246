import ComdMessages

/// The score of one subject on one evaluation set, in total and by category.
///
/// A run compares its students on the same questions, so an undecided reply counts as incorrect
/// here, like a missing one. A question that has no correct answer gets the credit of its ROUGE-L.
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
  var all = tally.all
  var categories = tally.categories
  for (item, answer) in zip(items, answers) {
    guard case .like(let references) = item.expected, let answer else { continue }
    let credit = references.map { similarity(of: answer, to: $0) }.max() ?? 0
    all.credit += credit
    for name in Set(item.categories) { categories[name]?.credit += credit }
  }
  func whole(_ part: Tally.Part) -> Int { Int(part.credit.rounded()) }
  return EvaluationScore(
    subject: subject.rawValue, set: set, iteration: iteration, items: all.items,
    correct: whole(all),
    categories: categories.sorted { $0.key < $1.key }.map { name, part in
      CategoryScore(name: name, items: part.items, correct: whole(part))
    })
}
