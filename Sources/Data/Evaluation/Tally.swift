/// The grades of all replies to an evaluation set.
///
/// A letter, yes or no is extracted by VLMEvalKit's rules. If they find none, VLMEvalKit asks a
/// judge model, and comd uses `grade`. A question with rotated choices counts once, and is correct
/// only if every rotation is: circular evaluation (Liu et al. 2023, MMBench).
public struct Tally: Sendable {
  public struct Part: Hashable, Sendable {
    public var items = 0
    public var credit = 0.0
    /// Those of the items whose replies only a reader could grade.
    public var undecided = 0

    /// The accuracy of the measured replies. It is nil if they are fewer than half, because they
    /// are no random sample: rules measure the replies that are plainly right or plainly wrong.
    public var accuracy: Double? {
      items > 0 && 2 * undecided <= items ? credit / Double(items - undecided) : nil
    }

    /// The accuracy of all replies if all undecided ones are incorrect, and if all are correct.
    public var bounds: ClosedRange<Double> {
      items == 0 ? 0...1 : credit / Double(items)...(credit + Double(undecided)) / Double(items)
    }

    /// - Parameter credit: nil for an undecided reply.
    fileprivate mutating func add(_ credit: Double?, times: Int = 1) {
      items += times
      if let credit { self.credit += Double(times) * credit } else { undecided += times }
    }
  }

  public private(set) var all = Part()
  public private(set) var categories: [String: Part] = [:]
  /// The total under VLMEvalKit's rules alone: its `exact_matching` policy.
  public private(set) var exactMatching = Part()
  /// The total if each rotation counts as a question.
  public private(set) var rows = Part()
  /// Indices of the items whose replies could not be parsed.
  public private(set) var unreadable: [Int] = []
  /// The number of replies in which only `grade` found an answer.
  public private(set) var recovered = 0
  /// The credit of each item; nil for a rotation, and for an undecided reply.
  public private(set) var credits: [Double?] = []
  /// `Estimate.Observation.group` of each item.
  private let groups: [Int?]
  private let weights: [Int]

  /// - Parameter replies: one per item; a missing reply (nil) counts as incorrect.
  public init(_ replies: [String?], to items: [EvaluationItem]) {
    precondition(replies.count == items.count, "\(items.count) replies expected, \(replies.count)")
    groups = ComdData.groups(ofImages: items.map(\.images))
    weights = items.map(\.weight)
    var strict: [Double?] = []
    for (place, (item, reply)) in zip(items, replies).enumerated() {
      let matched = matchedGrade(reply ?? "", item.expected)
      let found =
        matched.flatMap { $0 == .unreadable ? nil : $0 }
        ?? grade(reply ?? "", for: item.expected, question: item.question)
      let credit: Double? =
        switch found {
        case _ where reply == nil: 0
        case .unreadable: 0
        case .credit(let value): value
        case .undecided: nil
        }
      if found == .unreadable { unreadable.append(place) }
      let isRecovered = matched == .unreadable && found != .unreadable
      recovered += isRecovered ? 1 : 0
      credits.append(credit)
      strict.append(isRecovered ? 0 : credit)
      rows.add(credit)
    }
    // If a question was skipped, the first of its rotations stands for it.
    var firsts = Dictionary(zip(items.map(\.name), items.indices)) { first, _ in first }
    var repetitions: Set<Int> = []
    for (place, item) in items.enumerated() {
      guard let name = item.rotationOf else { continue }
      let first = firsts[name] ?? place
      firsts[name] = first
      if first == place { continue }
      credits[first] = min(credits[first] ?? 0, credits[place] ?? 0)
      strict[first] = min(strict[first] ?? 0, strict[place] ?? 0)
      credits[place] = nil
      repetitions.insert(place)
    }
    for (place, item) in items.enumerated() where !repetitions.contains(place) {
      let credit = credits[place]
      all.add(credit, times: item.weight)
      exactMatching.add(strict[place], times: item.weight)
      for name in Set(item.categories) { categories[name, default: Part()].add(credit) }
    }
  }

  /// The accuracy with its 95 % interval, in which the questions about one image are related; nil
  /// if `all` has none.
  public var accuracy: Estimate? {
    all.accuracy == nil ? nil : Estimate(ofCredits: observations(credits))
  }

  /// The accuracy minus that of other replies, on the questions where both are measured; nil if
  /// either has no accuracy.
  public func gain(over other: Tally) -> Estimate? {
    if all.accuracy == nil || other.all.accuracy == nil { return nil }
    let changes = zip(credits, other.credits).map { own, base in
      own.flatMap { own in base.map { own - $0 } }
    }
    let observations = observations(changes)
    return observations.isEmpty ? nil : Estimate(ofChanges: observations)
  }

  private func observations(_ values: [Double?]) -> [Estimate.Observation] {
    values.enumerated().compactMap { item, value in
      value.map { Estimate.Observation($0, group: groups[item], weight: Double(weights[item])) }
    }
  }
}

/// The grade by VLMEvalKit's rules; nil unless a letter, yes or no is expected.
private func matchedGrade(_ reply: String, _ expected: ExpectedAnswer) -> Grade? {
  switch expected {
  case .choice(let letter, let choices):
    Grade(MatchedAnswer.letter(in: reply, choices: choices), expected: letter)
  case .yesNo(let isYes): Grade(MatchedAnswer.isYes(reply), expected: isYes)
  case .exact, .answers, .like: nil
  }
}

/// The names of the metrics that score these items, such as `ANLS`, separated by semicolons.
public func metricName(of items: [EvaluationItem]) -> String {
  let isCircular = items.contains { $0.rotationOf != nil }
  let names = items.map { item in
    switch item.expected {
    case .choice: isCircular ? "circular accuracy" : "accuracy"
    case .yesNo: "accuracy"
    case .exact: "agreement"
    case .answers(_, let metric): metric.rawValue
    case .like: "ROUGE-L"
    }
  }
  return Set(names).sorted().joined(separator: "; ")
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
  /// MME's score: accuracy plus accuracy+ in percent, summed over the categories; nil like `pairs`.
  public var mmeScore: Double?

  /// - Returns: nil unless every item is a yes-or-no question.
  public init?(_ replies: [String?], to items: [EvaluationItem]) {
    var right = 0
    var said = 0
    var asked = 0
    var total = 0
    var byCategory: [String: [[FileName]: [Bool]]] = [:]
    for (item, reply) in zip(items, replies) {
      guard case .yesNo(let isYes) = item.expected else { return nil }
      let answer = MatchedAnswer.isYes(reply ?? "") ?? saysYes(answerText(of: reply ?? ""))
      total += item.weight
      asked += isYes ? item.weight : 0
      said += answer == true ? item.weight : 0
      right += isYes && answer == true ? item.weight : 0
      let images = (item.images.isEmpty ? [item.name] : item.images).map { FileName($0) }
      byCategory[item.categories.first ?? "", default: [:]][images, default: []]
        .append(answer == isYes)
    }
    if items.isEmpty { return nil }
    func share(_ part: Int, _ all: Int) -> Double { all == 0 ? 0 : Double(part) / Double(all) }
    precision = share(right, said)
    recall = share(right, asked)
    f1 = share(2 * right, said + asked)
    yes = share(said, total)
    let isMME = items[0].source?.benchmark == .mme
    let categories = byCategory.sorted { $0.key < $1.key }.map { category in
      // Several pairs may show copies of one image.
      category.value.values.flatMap { all in
        isMME ? stride(from: 0, to: all.count, by: 2).map { Array(all[$0...].prefix(2)) } : [all]
      }
    }
    guard categories.joined().allSatisfy({ $0.count == 2 }) else { return }
    func both(_ pairs: [[Bool]]) -> Double { share(pairs.count { $0[0] && $0[1] }, pairs.count) }
    pairs = both(Array(categories.joined()))
    mmeScore = categories.reduce(0.0) { sum, pairs in
      sum + 100 * (share(pairs.joined().count { $0 }, 2 * pairs.count) + both(pairs))
    }
  }
}
