public import Datasets
public import Distillation
import Domain

/// A question with a correct and an incorrect answer, for testing a judge.
public struct JudgePair: Hashable, Sendable {
  public var question: String
  /// The image's name, as in the evaluation item.
  public var image: String?
  public var right: String
  public var wrong: String
}

/// Builds pairs from labeled questions: the correct choice and another one, or the correct answer
/// and that of another question in the same category.
///
/// - Parameters:
///   - count: the maximum number of pairs; they are chosen at random.
///   - seed: the random seed.
public func judgePairs(
  of items: [EvaluationItem], count: Int, seed: UInt64
) -> [JudgePair] {
  var random = SeededRandom(seed: seed, "judge pairs")
  let answers = items.map { item -> String? in
    switch item.expected {
    case .exact(let text), .near(let text): text
    case .answers(let texts, _): texts.first
    case .choice, .yesNo, .like, .reference: nil
    }
  }
  var byCategory: [[String]: [String]] = [:]
  for (item, answer) in zip(items, answers) {
    if let answer { byCategory[item.categories, default: []].append(answer) }
  }
  var pairs: [JudgePair] = []
  for place in random.shuffled(Array(items.indices)) where pairs.count < count {
    let item = items[place]
    if item.images.count > 1 { continue }
    let texts: (right: String, wrong: String)?
    switch item.expected {
    case .choice(let letter, let choices):
      let written = zip(letters, choices).map { "\($0). \($1)" }
      guard let right = letters.firstIndex(of: letter), right < written.count else { continue }
      let others = written.indices.filter { $0 != right }
      texts = others.isEmpty ? nil : (written[right], written[others[random.below(others.count)]])
    case .yesNo(let isYes): texts = isYes ? ("Yes", "No") : ("No", "Yes")
    case .exact, .near, .answers:
      let right = answers[place] ?? ""
      let known = normalised(right)
      let others = (byCategory[item.categories] ?? []).filter { normalised($0) != known }
      texts = others.isEmpty ? nil : (right, others[random.below(others.count)])
    case .like, .reference: texts = nil
    }
    guard let texts else { continue }
    pairs.append(
      JudgePair(
        question: item.question, image: item.images.first, right: texts.right, wrong: texts.wrong))
  }
  return pairs
}

/// Converts an answer from an instruction file to ground truth; nil if it is too long for string
/// matching.
public func expectedAnswer(_ answer: String, to question: String) -> ExpectedAnswer? {
  guard answer.count <= 80 else { return nil }
  if let asked = ChoiceQuestion(question) {
    let choices = asked.choices.map { String($0.dropFirst(3)) }
    return chosenLetter(in: answer, choices: choices).map { .choice(letter: $0, choices: choices) }
  }
  switch normalised(answer) {
  case "yes": return .yesNo(true)
  case "no": return .yesNo(false)
  case "": return nil
  case let text: return text.split(separator: " ").count <= 4 ? .exact(answer) : nil
  }
}

extension JudgeCheck {
  /// The 95 % confidence interval of `agreement`.
  public var interval: ClosedRange<Double>? {
    confidenceInterval(correct: agreement * Double(pairs), of: pairs)
  }

  /// Whether the judge is significantly better than a coin toss.
  public var canJudge: Bool { (interval?.lowerBound ?? 0) > 0.5 }
}
