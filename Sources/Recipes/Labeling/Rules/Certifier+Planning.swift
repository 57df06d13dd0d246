import ComdBasics

// Which images the teacher gets next. A round either *chooses* the most likely errors, which lowers
// their number, or *draws* images at random, which bounds it. The student's confidence only steers
// that: if it is wrong, the certificate takes more requests, but holds all the same.
//
// `CountBound` tests by betting. Before each draw, a gambler stakes a fraction of their wealth, the
// *bet*, on the student being right. A correct answer wins a little, and an error (a *hit*) loses
// the stake. The logarithm of the wealth is the *evidence*, and a claim is met when that reaches
// log(1 / risk). A high bet therefore certifies a good student quickly, and a low one loses less
// evidence to each error.

/// The decision about a round, before any of its images is drawn.
struct RoundPlan {
  enum Images {
    case chosen([Certifier.Position])
    case drawn(count: Int)
  }

  var images: Images
  /// The new bet of each claim that misses its target, by its index in `Sample.claims`.
  var bets: [Int: Double] = [:]
  /// The requests that the batch is expected to take from this round on, if there were no limit.
  var forecast: Int
}

extension RoundPlan {
  /// A round with the first of some images, all of which the teacher should see in the end.
  fileprivate init(choosing positions: [Certifier.Position], atMost limit: Int) {
    self.init(images: .chosen(Array(positions.prefix(limit))), forecast: positions.count)
  }
}

extension Certifier {
  /// Decides what the teacher is asked next. It changes nothing but the cached `rankings`.
  ///
  /// - Precondition: no round is open, and `applyAnswers` has seen these answers.
  /// - Parameter requestsLeft: nil without a limit.
  /// - Returns: nil if no request is left, the target is out of reach, or nothing is left to ask.
  mutating func planRound(_ answers: KnownAnswers, requestsLeft: Int?) -> RoundPlan? {
    let budget = usableRequests(requestsLeft)
    if budget.requestsLeft == 0 { return nil }

    // These replies are in the run's ledger already, so they are worth having in any case.
    let incomplete = pool.filter { answers.incomplete.contains(content(at: $0)) }
    if !incomplete.isEmpty, budget.allowsChoosing {
      return RoundPlan(choosing: incomplete, atMost: budget.requestsForChoosing)
    }

    let tally = tally(answers)
    if isHopeless(tally) { return nil }

    let unmetClaims = unmetClaims(tally)
    if !unmetClaims.isEmpty { return planRound(for: unmetClaims, tally, within: budget) }

    // The output needs an answer where the student has none, even if the certificate holds.
    let invalid = withoutStudentAnswer
    return invalid.isEmpty ? nil : RoundPlan(choosing: invalid, atMost: budget.requestsLeft)
  }

  /// Chooses images for as long as that is expected to save requests, and otherwise draws them.
  private mutating func planRound(
    for unmetClaims: [UnmetClaim], _ tally: Tally, within budget: UsableRequests
  ) -> RoundPlan {
    updateRankings()
    let claimPlans = unmetClaims.map { plan(for: $0, within: budget) }
    let required = requiredImages
    let worthChoosing = required.isEmpty ? likelyErrors(in: claimPlans) : required

    let images: RoundPlan.Images
    if !worthChoosing.isEmpty, budget.allowsChoosing, !mayBeHopeless(tally) {
      let count = min(chosenRoundSize, budget.requestsForChoosing)
      images = .chosen(Array(worthChoosing.prefix(count)))
    } else {
      images = .drawn(count: min(drawnRoundSize, budget.requestsLeft))
    }

    // Every answer counts for all claims, so the most expensive claim determines the forecast.
    var round = RoundPlan(images: images, forecast: required.count)
    for claimPlan in claimPlans {
      round.bets[claimPlan.index] = claimPlan.bet
      round.forecast = max(round.forecast, claimPlan.forecast)
    }
    return round
  }

  /// The next images that the teacher has to see, whatever the sample shows.
  private var requiredImages: [Position] {
    let invalid = withoutStudentAnswer
    return invalid.isEmpty ? predictedAsRecallClass : invalid
  }

  /// The images to choose for the first claim that has any.
  private func likelyErrors(in plans: [ClaimPlan]) -> [Position] {
    guard let plan = plans.first(where: { !$0.likelyErrors.isEmpty }) else { return [] }
    return Array(plan.likelyErrors)
  }

  private var withoutStudentAnswer: [Position] { pool.filter { studentAnswer(at: $0) == nil } }

  /// The images of the pool that the student puts in a class with a recall target. Only those that
  /// the teacher has confirmed count as found.
  private var predictedAsRecallClass: [Position] {
    if targets.recall.isEmpty { return [] }
    return pool.filter { position in
      guard let answer = studentAnswer(at: position) else { return false }
      return targets.recall[answer] != nil
    }
  }

  /// Once this many images have no answer, a sample checks whether the target can be reached.
  private static let suspiciousRefusals = 10

  /// Whether the teacher refuses so many images that draws have to show if choosing is of any use.
  private func mayBeHopeless(_ tally: Tally) -> Bool {
    guard tally.unanswered >= Self.suspiciousRefusals else { return false }
    return sample.drawn.count < Self.drawsToJudgeRefusals || excessUnansweredDraws > 0
  }
}

// MARK: - The size of a round

extension Certifier {
  // Each round adds a fraction to the images so far. There are thus few rounds, and the last one
  // asks only a little more than the certificate needs.
  private var drawnRoundSize: Int { max(12, sample.drawn.count / 10) }
  private var chosenRoundSize: Int { max(20, Int(sample.chosen) / 4) }

  /// The requests that the batch can still use.
  private struct UsableRequests {
    var requestsLeft: Int
    /// Under a limit, this many of the last requests are kept for the random sample, because chosen
    /// images certify almost nothing. The number stays the same while they are being sent.
    var finalDraws: Int

    var allowsChoosing: Bool { requestsLeft > finalDraws }
    var requestsForChoosing: Int { requestsLeft - finalDraws }
  }

  private func usableRequests(_ requestsLeft: Int?) -> UsableRequests {
    guard let requestsLeft, requestsLeft < pool.count else {
      return UsableRequests(requestsLeft: pool.count, finalDraws: 0)
    }
    let requestsSent = Int(sample.chosen) + sample.drawn.count
    let finalDraws = LabelingPlan.reserve(of: requestsLeft + requestsSent)
    return UsableRequests(requestsLeft: requestsLeft, finalDraws: finalDraws)
  }
}

// MARK: - The plan for one claim

extension Certifier {
  /// The student's own estimate of its error rate counts as much as this many draws.
  private static let priorDraws = 150
  /// A drawn error costs the gambler at least 5 % of the wealth, and at most 80 %.
  private static let betRange = 0.05...0.8
  /// The least evidence, in nats, that a forecast expects to need from further draws. Without this
  /// floor, a plan that expects to find many errors by choosing would expect no draws at all.
  private static let minMissingEvidence = 0.3

  /// A claim whose bound is still above the errors that its target allows in the pool.
  private struct UnmetClaim {
    /// Its index in `Sample.claims` and in `rankings`.
    var index: Int
    var allowedErrors: Int
  }

  /// The way to meet a claim that is expected to take the fewest requests.
  private struct ClaimPlan {
    var index: Int
    /// The images to choose before the rest is sampled, with the most likely error first.
    var likelyErrors: ArraySlice<Position>
    var bet: Double
    /// The requests for those images and for the sample.
    var forecast: Int
  }

  private func unmetClaims(_ tally: Tally) -> [UnmetClaim] {
    sample.claims.enumerated().compactMap { index, claim in
      guard case .unmet(let allowedErrors) = status(of: claim, tally) else { return nil }
      return UnmetClaim(index: index, allowedErrors: allowedErrors)
    }
  }

  private func plan(for unmet: UnmetClaim, within budget: UsableRequests) -> ClaimPlan {
    let claim = sample.claims[unmet.index]
    let ranking = rankings[unmet.index]
    let probabilities = errorProbabilities(of: ranking, for: claim)

    // To show at most n errors, the sample has to refute that there are n + 1.
    let evidenceNeeded = -PortableMath.log(sample.riskPerClaim)
    let forecast = RequestForecast(probabilities, allowed: unmet.allowedErrors) { errorsFound in
      let evidence = claim.count.evidence(against: Double(unmet.allowedErrors + 1) + errorsFound)
      return max(Self.minMissingEvidence, evidenceNeeded - evidence)
    }
    let finalDraws = budget.allowsChoosing ? nil : budget.finalDraws
    return ClaimPlan(
      index: unmet.index,
      likelyErrors: ranking.prefix(forecast.chosen),
      bet: bet(on: probabilities, allowed: unmet.allowedErrors, finalDraws: finalDraws),
      forecast: forecast.requests)
  }

  /// Sorts the pool for each claim, or removes the seen images if it has been sorted before.
  private mutating func updateRankings() {
    if rankings.isEmpty {
      rankings = sample.claims.map { claim in
        let scores = members.map {
          folder.errorScore(of: $0.folderIndex, recallClass: claim.recallClass)
        }
        return pool.sorted { scores[$0] > scores[$1] }
      }
    }
    rankings = rankings.map { ranking in ranking.filter { !isSeen[$0] } }
  }

  /// For each image of a claim's ranking, the probability that it is an error: the student's
  /// estimate, corrected by the draws among images like those that are left.
  private func errorProbabilities(of ranking: [Position], for claim: Sample.Claim) -> [Float] {
    let scores = ranking.map { position in
      let score = folder.errorScore(
        of: members[position].folderIndex, recallClass: claim.recallClass)
      return max(1e-6, min(1, score))
    }
    let expectedRate = Float(scores.reduce(0) { $0 + Double($1) }) / Float(scores.count)

    // A draw with a higher score than any that is left says little about the remaining images.
    let highestScore = scores[0]
    let similarDraws = zip(claim.drawnScores, claim.count.draws).compactMap { score, draw in
      score <= highestScore ? draw : nil
    }
    let hits = Float(similarDraws.count(where: \.isHit))
    let priorHits = Float(Self.priorDraws) * expectedRate
    let rate = (hits + priorHits) / Float(similarDraws.count + Self.priorDraws)

    if rate > expectedRate {
      // The errors that the student does not expect may be anywhere.
      return scores.map { min(1, $0 + rate - expectedRate) }
    }
    return scores.map { $0 * rate / expectedRate }
  }

  /// The bet that refutes one error more than is allowed in the fewest draws (Kelly 1956).
  ///
  /// - Parameter finalDraws: the size of the sample, if a limit ends it. The bet is then at least
  ///   the one that gives the lowest bound at that time.
  private func bet(on probabilities: [Float], allowed: Int, finalDraws: Int?) -> Double {
    let expectedErrors = max(1e-6, probabilities.reduce(0) { $0 + Double($1) })
    var bet = 1 - expectedErrors / Double(allowed + 1)
    if let finalDraws {
      let expectedHits = expectedErrors / Double(probabilities.count) * Double(finalDraws)
      // After h hits, the bound is about h + h * odds / 2 + log(1 / risk) / odds hits, where
      // odds = bet / (1 - bet). These odds minimize it.
      let odds = (-2 * PortableMath.log(sample.riskPerClaim) / expectedHits).squareRoot()
      bet = max(bet, odds / (1 + odds))
    }
    return min(Self.betRange.upperBound, max(Self.betRange.lowerBound, bet))
  }
}
