import ComdMessages

/// A score that varies by degrees, for each question of an evaluation set that has one.
public struct QuestionScores: Sendable {
  private let values: [Double?]
  private let groups: [Int?]

  /// - Parameter values: one for each item.
  public init(_ values: [Double?], of items: [EvaluationItem]) {
    precondition(values.count == items.count, "\(items.count) values expected, \(values.count)")
    self.values = values
    groups = ComdData.groups(ofImages: items.map(\.images))
  }

  /// Nil if no question has a score.
  public var mean: Double? { mean(at: values.indices) }

  /// The mean with its 95 % interval; nil unless there are two unrelated questions.
  public var estimate: Estimate? { Estimate(ofScores: observations(values)) }

  /// The mean of each category that has scores.
  public func means(byCategoryOf items: [EvaluationItem]) -> [String: Double] {
    var places: [String: [Int]] = [:]
    for (place, item) in items.enumerated() {
      for name in Set(item.categories) { places[name, default: []].append(place) }
    }
    return places.compactMapValues(mean(at:))
  }

  /// The paired difference from other scores, on the questions that have both.
  public func gain(over other: QuestionScores) -> Estimate? {
    let changes = zip(values, other.values).map { own, base in
      own.flatMap { own in base.map { own - $0 } }
    }
    return Estimate(ofScores: observations(changes))
  }

  /// The ratio of the means.
  ///
  /// - Parameter baseline: positive scores of the same questions.
  public func ratio(to baseline: QuestionScores) -> Estimate? {
    if mean == nil { return nil }
    return Estimate(ofScores: observations(values), over: baseline.values.compactMap(\.self))
  }

  private func mean(at places: some Sequence<Int>) -> Double? {
    let found = places.compactMap { values[$0] }
    return found.isEmpty ? nil : found.reduce(0, +) / Double(found.count)
  }

  private func observations(_ values: [Double?]) -> [Estimate.Observation] {
    zip(values, groups).compactMap { value, group in
      value.map { Estimate.Observation($0, group: group) }
    }
  }
}

/// How similar replies are to the reference answers in their words, which does not say whether they
/// are correct. It covers the questions that have `ExpectedAnswer.references`.
public struct SimilarityScores: Sendable {
  public let cider: QuestionScores
  public let rougeL: QuestionScores

  /// - Parameter replies: one per item; a missing reply (nil) scores 0.
  /// - Returns: nil if no question has references.
  public init?(_ replies: [String?], to items: [EvaluationItem]) {
    let places = items.indices.filter { !items[$0].expected.references.isEmpty }
    if places.isEmpty { return nil }
    let metrics = CaptionMetrics(references: places.map { items[$0].expected.references })
    var cider = [Double?](repeating: nil, count: items.count)
    var rougeL = cider
    for (question, place) in places.enumerated() {
      let answer = replies[place].flatMap(withoutReasoning) ?? ""
      cider[place] = metrics.cider(of: answer, to: question)
      rougeL[place] = metrics.rougeL(of: answer, to: question)
    }
    self.cider = QuestionScores(cider, of: items)
    self.rougeL = QuestionScores(rougeL, of: items)
  }
}
