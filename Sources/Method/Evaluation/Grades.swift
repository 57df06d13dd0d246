public import Datasets
import Distillation

/// The grade of a reply.
public enum Grade: Hashable, Sendable {
  /// From 0 for an incorrect reply to 1 for a correct one.
  case credit(Double)
  /// The reply has no answer in the requested format: it is incorrect, and counted separately.
  case unreadable
}

/// Grades a reply by the rules of its benchmark.
///
/// - Returns: nil if only a judge can grade it.
public func grade(_ reply: String, for expected: ExpectedAnswer) -> Grade? {
  if case .like(let other) = expected { return .credit(similarity(of: reply, to: other)) }
  let reply = answerText(of: reply)
  let short = reply.split(whereSeparator: \.isNewline).lazy.compactMap { statedText(in: $0) }.last
  return switch expected {
  case .exact(let text): .credit(normalised(short ?? reply) == normalised(text) ? 1 : 0)
  case .choice(let letter, let choices):
    chosenLetter(in: reply, choices: choices).map { .credit($0 == letter ? 1 : 0) } ?? .unreadable
  case .yesNo(let isYes):
    saysYes(reply).map { .credit($0 == isYes ? 1 : 0) } ?? .unreadable
  case .near(let text): .credit(isNear(short ?? reply, text) ? 1 : 0)
  case .answers(let answers): .credit(agreement(short ?? reply, answers))
  case .like, .reference: nil
  }
}

/// Whether a reply to a yes-or-no question says yes; nil if it says neither or both.
///
/// If the first word is neither, the reply must contain exactly one of the two.
public func saysYes(_ reply: String) -> Bool? {
  let words = normalised(reply).split(separator: " ")
  if words.first == "yes" { return true }
  if words.first == "no" { return false }
  let (yes, no) = (words.contains("yes"), words.contains("no"))
  return yes == no ? nil : yes
}

/// VQA accuracy: full credit if three other annotators gave the same answer, and a third for each
/// if fewer did; averaged over all leave-one-out subsets of annotators.
///
/// - Source: Antol et al. 2015, as the official evaluation computes it for ten answers.
private func agreement(_ reply: String, _ answers: [String]) -> Double {
  let said = normalised(reply)
  let same = answers.filter { normalised($0) == said }.count
  // Omitting one of the `same` annotators who agree reduces the count by one.
  func share(_ others: Int) -> Double { min(1, Double(others) / 3) }
  if answers.count == 1 { return same == 1 ? 1 : 0 }
  return (Double(same) * share(same - 1) + Double(answers.count - same) * share(same))
    / Double(answers.count)
}

/// ChartQA's relaxed match: numbers within 5 % of the expected one, other texts equal.
///
/// - Source: Masry et al. 2022, section 5.1.
private func isNear(_ reply: String, _ expected: String) -> Bool {
  guard let wanted = number(expected) else { return normalised(reply) == normalised(expected) }
  guard let said = number(reply) else { return false }
  return wanted == 0 ? said == 0 : abs(said - wanted) <= 0.05 * abs(wanted)
}

/// Parses `12`, `1,234.5`, `$3`, `45 %` and `45.`; a percentage is divided by 100.
private func number(_ text: String) -> Double? {
  var plain = text.filter { !$0.isWhitespace && !",$€£¥".contains($0) }
  if plain.hasSuffix(".") { plain.removeLast() }
  let isShare = plain.hasSuffix("%")
  if isShare { plain.removeLast() }
  guard plain.allSatisfy({ $0.isNumber || "+-.".contains($0) }), let value = Double(plain) else {
    return nil
  }
  return isShare ? value / 100 : value
}

/// The grades of all replies to an evaluation set.
public struct Tally: Sendable {
  public struct Part: Hashable, Sendable {
    public var items = 0
    public var credit = 0.0
    public var accuracy: Double { items == 0 ? 0 : credit / Double(items) }
  }

  public private(set) var all = Part()
  public private(set) var categories: [String: Part] = [:]
  /// Indices of the items whose replies could not be parsed.
  public private(set) var unreadable: [Int] = []
  /// The credit of each item; nil if only a judge can grade it.
  public private(set) var credits: [Double?] = []

  /// - Parameter replies: one per item; a missing reply (nil) counts as incorrect.
  public init(_ replies: [String?], to items: [EvaluationItem]) {
    precondition(replies.count == items.count, "\(items.count) replies expected, \(replies.count)")
    for (place, (item, reply)) in zip(items, replies).enumerated() {
      guard let grade = grade(reply ?? "", for: item.expected) else {
        credits.append(nil)
        continue
      }
      var credit = 0.0
      switch grade {
      case .credit(let value): credit = value
      case .unreadable: unreadable.append(place)
      }
      credits.append(credit)
      all.add(credit)
      for name in Set(item.categories) { categories[name, default: Part()].add(credit) }
    }
  }
}

extension Tally.Part {
  fileprivate mutating func add(_ credit: Double) {
    items += 1
    self.credit += credit
  }
}

/// The metrics that yes-or-no benchmarks report besides accuracy.
public struct YesNoScores: Hashable, Sendable {
  /// For the answer `yes`, as in POPE (Li et al. 2023).
  public var precision: Double
  public var recall: Double
  public var f1: Double
  /// The fraction of replies that are yes.
  public var yes: Double
  /// The fraction of images with both questions answered correctly: MME's accuracy+ (Fu et al.
  /// 2023); nil if the questions do not come in pairs.
  public var pairs: Double?

  /// - Returns: nil unless every item is a yes-or-no question.
  public init?(_ replies: [String?], to items: [EvaluationItem]) {
    var (right, said, asked) = (0, 0, 0)
    var byImage: [FileName: [Bool]] = [:]
    for (item, reply) in zip(items, replies) {
      guard case .yesNo(let isYes) = item.expected else { return nil }
      let answer = saysYes(reply ?? "")
      asked += isYes ? 1 : 0
      said += answer == true ? 1 : 0
      right += isYes && answer == true ? 1 : 0
      let image = (item.categories.first ?? "") + "\n" + (item.image ?? item.name)
      byImage[FileName(image), default: []].append(answer == isYes)
    }
    if items.isEmpty { return nil }
    func share(_ part: Int, _ all: Int) -> Double { all == 0 ? 0 : Double(part) / Double(all) }
    precision = share(right, said)
    recall = share(right, asked)
    f1 = share(2 * right, said + asked)
    yes = share(said, items.count)
    let isPaired = byImage.values.allSatisfy { $0.count == 2 }
    pairs =
      isPaired
      ? share(byImage.values.count { $0.allSatisfy(\.self) }, byImage.count) : nil
  }
}
