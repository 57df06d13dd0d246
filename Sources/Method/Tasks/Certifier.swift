import Foundation

/// What is guaranteed about the answers for some images, all of it at 90 % confidence.
public struct Certificate: Codable, Equatable, Sendable {
  /// The probability that anything in it is false.
  public static let risk = 0.1

  public var images: Int
  /// The teacher would give the same answer for at least this fraction of them.
  public var agreement: Double
  /// By class: at least this fraction of the images that the teacher would put in it are in it.
  public var recall: [String: Double]
  /// Whether these reach their targets.
  public var isMet: Bool
  /// The images that the teacher was asked about because the student was unsure, and at random.
  public var chosen: Int
  public var drawn: Int
  /// Those of them without a valid answer, which count as disagreements.
  public var unanswered: Int
  /// Whether they are too many for the target, so that no further image was asked about.
  public var isHopeless: Bool

  static func errorsAllowed(_ agreement: Double, of images: Int) -> Int {
    Int((1 - agreement) * Double(images) + 1e-6)
  }
}

/// Decides which of a frozen student's answers the teacher replaces, until a `Certificate` holds
/// for the others.
///
/// In each round, it either *chooses* the most likely errors, which lowers their number, or *draws*
/// images at random, which bounds it. The student's confidence only steers that: if it is wrong,
/// the certificate takes more requests, but holds all the same. See `CountBound`.
public struct Certifier: Sendable {
  /// A class whose recall has a target of its own. The teacher gets every image that the student
  /// puts in it, so this is meant for rare classes.
  public struct Recall: Sendable {
    public var name: String
    public var target: Double
    /// For each image: the student's probability of the class; negative if it is its answer.
    public var probabilities: [Float] = []
    /// The images of the class that the teacher has answered.
    public var known = 0

    public init(_ name: String, target: Double) { (self.name, self.target) = (name, target) }
  }

  /// The teacher's answer about an image.
  public enum Outcome: Sendable {
    case answer(String, agrees: Bool)
    case unanswered
  }

  /// A bound on one kind of error, and what steers it.
  private struct Claim: Sendable {
    let scores: [Float]
    /// The images that are not seen yet, the highest score first.
    var order: [Int32]
    var count: CountBound
    var sample: [(score: Float, isHit: Bool)] = []
    var bet = 0.5

    init(_ scores: [Float], _ shuffled: [Int32]) {
      (self.scores, count) = (scores, CountBound(images: scores.count))
      order = shuffled.sorted { scores[Int($0)] > scores[Int($1)] }
    }

    /// The scores of the unseen images, corrected by the draws among images like them.
    var probabilities: [Float] {
      let own = order.map { max(1e-6, min(1, scores[Int($0)])) }
      let expected = Float(own.reduce(0) { $0 + Double($1) }) / Float(own.count)
      // The student's own estimate counts as much as 150 draws.
      let alike = sample.filter { $0.score <= own[0] }
      let rate = (Float(alike.count(where: \.isHit)) + 150 * expected) / Float(alike.count + 150)
      return own.map { rate > expected ? min(1, $0 + rate - expected) : $0 * rate / expected }
    }
  }

  /// In place of the probability of an error: the student has no valid answer, so the teacher gets
  /// the image even if the certificate holds without that.
  public static let invalid: Float = 2

  private let (images, agreement): (Int, Double)
  private var recalls: [Recall]
  /// The first is for the agreement, the others for `recalls`.
  private var claims: [Claim]
  private var shuffled: [Int32]
  private var isSeen: [Bool]
  private var requestsLeft: Int
  private let reserve: Int
  private var (chosen, drawn, unanswered, unansweredDraws) = (0, 0, 0, 0)
  /// Whether the images of the current round are drawn.
  public private(set) var isDrawing = false
  /// The requests that are still expected, as of the current round, without regard to a limit.
  public private(set) var forecast = 0

  /// - Parameters:
  ///   - errors: for each answer of the student, the probability that the teacher disagrees.
  ///   - keys: for each, a random number that nothing else depends on.
  ///   - answered: further images, which have the teacher's answer.
  ///   - limit: on the requests; nil for none.
  public init(
    errors: [Float], keys: [UInt64], answered: Int, agreement: Double, recalls: [Recall] = [],
    limit: Int? = nil
  ) {
    let shuffled = errors.indices.map(Int32.init).sorted { keys[Int($0)] < keys[Int($1)] }
    (images, self.agreement, self.recalls) = (errors.count + answered, agreement, recalls)
    claims = ([errors] + recalls.map(\.probabilities)).map { Claim($0, shuffled) }
    (self.shuffled, isSeen) = (shuffled, errors.map { _ in false })
    (requestsLeft, reserve) = (limit ?? .max, limit.map(LabelingPlan.reserve) ?? 0)
  }

  /// The errors that each claim still allows; negative if it cannot be met.
  private var allowed: [Int] {
    let recall = recalls.map { Int(Double($0.known) * (1 - $0.target) / $0.target + 1e-6) }
    return ([Certificate.errorsAllowed(agreement, of: images)] + recall).map { $0 - unanswered }
  }

  private var risk: Double { Certificate.risk / Double(claims.count) }

  /// The draws without an answer, less those that the target allows for.
  private var excessUnanswered: Double { Double(unansweredDraws) - (1 - agreement) * Double(drawn) }

  /// Whether too many images get no answer: already, or by two standard deviations in the sample.
  private var isHopeless: Bool {
    allowed[0] < 0 || drawn >= 200 && excessUnanswered > 2 * Double(unansweredDraws).squareRoot()
  }

  /// The next round's images; none if nothing is left to ask, the certificate cannot be met, or no
  /// request is left. Their outcomes have to be added in this order, but may end early.
  public mutating func nextRound() -> [Int] {
    shuffled.removeAll { isSeen[Int($0)] }
    for index in claims.indices { claims[index].order.removeAll { isSeen[Int($0)] } }
    let (allowed, risk) = (allowed, risk)
    let open = claims.indices.filter { claims[$0].count.bound(risk: risk) > allowed[$0] }
    if isHopeless || shuffled.isEmpty || requestsLeft <= 0 { return [] }
    let invalid = claims[0].order.prefix { claims[0].scores[Int($0)] == Self.invalid }
    if open.isEmpty {
      (isDrawing, forecast) = (false, invalid.count)
      return invalid.prefix(requestsLeft).map(Int.init)
    }

    let predicted = shuffled.filter { image in recalls.contains { $0.probabilities[Int(image)] < 0 }
    }
    var wanted = predicted[...]
    forecast = predicted.count
    for index in open where predicted.isEmpty || requestsLeft <= reserve {
      let (claim, most) = (claims[index], max(0, allowed[index]))
      let probabilities = claim.probabilities
      let plan = RequestForecast(probabilities, allowed: most) { found in
        max(0.3, -log(risk) - claim.count.evidence(against: Double(most + 1) + found))
      }
      forecast = max(forecast, plan.requests)
      if wanted.isEmpty { wanted = claim.order.prefix(plan.chosen) }
      // The best bet against the target (Kelly) or, if a limit ends the sample sooner, for the
      // lowest bound at that time.
      let expected = max(1e-6, probabilities.reduce(0) { $0 + Double($1) })
      let hits = expected / Double(probabilities.count) * Double(max(1, reserve))
      let last = requestsLeft <= reserve ? (-2 * log(risk) / hits).squareRoot() : 0
      claims[index].bet = min(0.8, max(0.05, 1 - expected / Double(most + 1), last / (1 + last)))
    }
    // Many failures of the teacher call for a sample, which shows whether there is any hope.
    let isDoubtful = unanswered >= 10 && (drawn < 200 || excessUnanswered > 0)
    isDrawing = wanted.isEmpty || requestsLeft <= reserve || isDoubtful
    let round =
      isDrawing
      ? shuffled.prefix(min(requestsLeft, max(12, drawn / 10)))
      : wanted.prefix(min(requestsLeft - reserve, max(20, chosen / 4)))
    return round.map(Int.init)
  }

  public mutating func add(_ outcome: Outcome, about image: Int) {
    var hits = claims.map { _ in true }
    if case .answer(let answer, let agrees) = outcome {
      hits = [!agrees] + recalls.map { !agrees && $0.name == answer }
      for index in recalls.indices where recalls[index].name == answer { recalls[index].known += 1 }
    } else {
      (unanswered, unansweredDraws) = (unanswered + 1, unansweredDraws + (isDrawing ? 1 : 0))
    }
    for (index, isHit) in hits.enumerated() {
      let (bet, score) = (claims[index].bet, claims[index].scores[image])
      claims[index].count.add(isHit: isHit, bet: isDrawing ? bet : nil)
      if isDrawing { claims[index].sample.append((score, isHit)) }
    }
    if isDrawing { drawn += 1 } else { chosen += 1 }
    (isSeen[image], requestsLeft) = (true, requestsLeft - 1)
  }

  /// What the answers so far guarantee.
  public var certificate: Certificate {
    let bounds = claims.map { $0.count.bound(risk: risk) }
    var recall: [String: Double] = [:]
    for (own, missed) in zip(recalls, bounds.dropFirst()) {
      let all = own.known + missed + unanswered
      recall[own.name] = all == 0 ? 1 : Double(own.known) / Double(all)
    }
    return Certificate(
      images: images, agreement: 1 - Double(bounds[0] + unanswered) / Double(max(1, images)),
      recall: recall, isMet: zip(bounds, allowed).allSatisfy(<=), chosen: chosen, drawn: drawn,
      unanswered: unanswered, isHopeless: isHopeless)
  }
}
