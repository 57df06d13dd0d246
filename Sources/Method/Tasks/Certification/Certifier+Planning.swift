import Foundation

// Which images the teacher gets next. A round either *chooses* the most likely errors, which lowers
// their number, or *draws* images at random, which bounds it. The student's confidence only steers
// that: if it is wrong, the certificate takes more requests, but holds all the same.

extension Certifier {
  /// The student's own estimate of its error rate counts as much as this many draws.
  private static let priorDraws = 150
  /// A hit costs at least 5 % of the wealth, and at most 80 %.
  private static let betRange = 0.05...0.8
  /// From this many images without an answer on, a sample checks whether the target can be reached.
  private static let suspiciousRefusals = 10

  /// Opens the next round, unless nothing is left to ask, the target is out of reach, or no request
  /// is left. No round may be open, and `takeIn` must have seen these answers.
  ///
  /// - Parameter requestsLeft: nil without a limit.
  /// - Returns: the requests that are still expected, without regard to the limit.
  mutating func planRound(_ answers: KnownAnswers, requestsLeft: Int?) -> Int {
    let tally = tally(answers)
    let left = min(requestsLeft ?? .max, pool.count)
    guard left > 0 else { return 0 }
    // If a limit ends the work, its last requests are drawn: chosen images certify almost nothing.
    let used = Int(sample.chosen) + sample.drawn.count
    let reserve = left < pool.count ? LabelingPlan.reserve(of: left + used) : 0
    let isInReserve = left <= reserve

    // These replies are in the run's ledger already, so they are worth having in any case.
    let incomplete = pool.filter { answers.incomplete.contains(content(at: $0)) }
    if !incomplete.isEmpty, !isInReserve {
      open(Array(incomplete.prefix(left - reserve)), isDrawn: false)
      return incomplete.count
    }
    if isHopeless(tally) { return 0 }
    let invalid = pool.filter { folder.answer(about: members[$0].index) == nil }
    let unmetClaims = sample.claims.indices.compactMap { index -> (index: Int, allowed: Int)? in
      let claim = sample.claims[index]
      guard let allowed = errorsAllowed(by: claim, tally), bound(of: claim) > allowed else {
        return nil
      }
      return (index, max(0, allowed))
    }
    if unmetClaims.isEmpty {
      open(Array(invalid.prefix(left)), isDrawn: false)
      return invalid.count
    }

    var wanted = invalid.isEmpty ? predictedAsRecallClass : invalid
    var forecast = wanted.count
    updateRankings()
    for (index, allowed) in unmetClaims {
      let probabilities = errorProbabilities(ofClaim: index)
      let count = sample.claims[index].count
      let evidenceNeeded = -log(sample.riskPerClaim)
      let plan = RequestForecast(probabilities, allowed: allowed) { found in
        max(0.3, evidenceNeeded - count.evidence(against: Double(allowed + 1) + found))
      }
      forecast = max(forecast, plan.requests)
      if wanted.isEmpty { wanted = Array(rankings[index].prefix(plan.chosen)) }
      sample.claims[index].bet = bet(
        on: probabilities, allowed: allowed, lastDraws: isInReserve ? reserve : nil)
    }

    let mayBeHopeless =
      tally.unanswered >= Self.suspiciousRefusals
      && (sample.drawn.count < Self.drawsToJudgeRefusals || excessUnansweredDraws > 0)
    // Rounds grow, so that there are few of them, and only a little is asked beyond the need.
    if wanted.isEmpty || isInReserve || mayBeHopeless {
      let size = max(12, sample.drawn.count / 10)
      open(draw(min(size, left)), isDrawn: true)
    } else {
      let size = max(20, Int(sample.chosen) / 4)
      open(Array(wanted.prefix(min(size, left - reserve))), isDrawn: false)
    }
    return forecast
  }

  private mutating func open(_ positions: [Int], isDrawn: Bool) {
    if positions.isEmpty { return }
    let images = positions.map { members[$0].id }
    sample.openRound = Sample.Round(isDrawn: isDrawn, images: images)
  }

  /// The images of the pool that the student puts in a class with a recall target. Only those that
  /// the teacher has confirmed count as found.
  private var predictedAsRecallClass: [Int] {
    if targets.recall.isEmpty { return [] }
    return pool.filter { position in
      folder.answer(about: members[position].index).map { targets.recall[$0] != nil } ?? false
    }
  }

  private mutating func updateRankings() {
    if rankings.isEmpty {
      rankings = sample.claims.map { claim in
        let scores = members.map { folder.errorScore(of: $0.index, recallClass: claim.recallClass) }
        return pool.sorted { scores[$0] > scores[$1] }
      }
    }
    rankings = rankings.map { ranking in ranking.filter { !isSeen[$0] } }
  }

  /// For each image of a claim's ranking, the probability that it is an error: the student's
  /// estimate, corrected by the draws among images like those that are left.
  private func errorProbabilities(ofClaim index: Int) -> [Float] {
    let claim = sample.claims[index]
    let scores = rankings[index].map { position in
      let score = folder.errorScore(of: members[position].index, recallClass: claim.recallClass)
      return max(1e-6, min(1, score))
    }
    let expectedRate = Float(scores.reduce(0) { $0 + Double($1) }) / Float(scores.count)
    let similarDraws = zip(claim.drawnScores, claim.count.draws).filter { $0.0 <= scores[0] }
    let hits = Float(similarDraws.count { $0.1.isHit })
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
  /// - Parameter lastDraws: the size of the sample, if a limit ends it. The bet is then at least
  ///   the one that gives the lowest bound at that time.
  private func bet(on probabilities: [Float], allowed: Int, lastDraws: Int?) -> Double {
    let expectedErrors = max(1e-6, probabilities.reduce(0) { $0 + Double($1) })
    var bet = 1 - expectedErrors / Double(allowed + 1)
    if let lastDraws {
      let expectedHits = expectedErrors / Double(probabilities.count) * Double(lastDraws)
      let odds = (-2 * log(sample.riskPerClaim) / expectedHits).squareRoot()
      bet = max(bet, odds / (1 + odds))
    }
    return min(Self.betRange.upperBound, max(Self.betRange.lowerBound, bet))
  }
}
