public import ComdDatasets
public import ComdDomain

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

/// The 95 % confidence interval of a proportion, 0…1; nil without items.
///
/// - Source: Wilson 1927; also valid for few items and near 0 and 1.
public func confidenceInterval(correct: Double, of items: Int) -> ClosedRange<Double>? {
  guard items > 0 else { return nil }
  let n = Double(items)
  let z = 1.959964
  let share = correct / n
  let centre = (share + z * z / (2 * n)) / (1 + z * z / n)
  let half = z / (1 + z * z / n) * (share * (1 - share) / n + z * z / (4 * n * n)).squareRoot()
  // Rounding errors would put the ends slightly inside 0 and 1.
  let low = correct == 0 ? 0 : centre - half
  let high = correct == Double(items) ? 1 : centre + half
  return low...high
}
