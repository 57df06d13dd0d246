import ComdMessages

/// Compares a step's gradients as computed by several members, to detect silent data corruption.
///
/// Gradients are deterministic: they depend only on weights and samples. So some steps, which no
/// member can predict, are computed twice, each virtual rank by a different member, and committed
/// if the sums match. Otherwise the ranks rotate until the faulty worker is identified.
struct StepCheck: Sendable {
  private struct Attempt {
    /// The member that computed each virtual rank, by name.
    var ranks: [String]
    /// The owner of each shard, which computes its sum; nil if no other member could.
    var shards: [String?]
    /// The members' votes: loss, tokens, and a checksum of each shard's sum.
    var result: [UInt64]
  }

  private var attempts: [Attempt] = []
  /// Checksums of the weights with which members compute, by name; from the second attempt on.
  private var weights: [String: UInt64] = [:]
  /// For each virtual rank, the gradient that each member reported, by name.
  private var claims: [[String: UInt64]]
  /// Members that reported two different gradients for one rank, and that rank.
  private var contradictions: [String: Int] = [:]

  /// A worker with an intermittent fault contradicts itself on a retry. If the members still
  /// disagree after this many attempts, the dispute cannot be settled.
  static let attemptsMax = 8
  /// The same limit for when the sums differ but the reported gradients do not.
  private static let attemptsWithoutClaimsMax = 3

  init(virtualRanks: Int) { claims = Array(repeating: [:], count: virtualRanks) }

  var attemptCount: Int { attempts.count }
  var isUnsettled: Bool {
    let isWithoutClaims = hasDiffered && opponents.isEmpty
    return attempts.count >= (isWithoutClaims ? Self.attemptsWithoutClaimsMax : Self.attemptsMax)
  }
  /// Members whose weights differ from the majority's, so that their gradients cannot be compared.
  /// Of two members with different weights, this is the later one by name.
  var membersWithOtherWeights: Set<String> {
    let groups = Dictionary(grouping: weights.keys.sorted()) { weights[$0] ?? 0 }
    let most = groups.values.max { ($0.count, $1[0]) < ($1.count, $0[0]) } ?? []
    return Set(weights.keys).subtracting(most)
  }

  mutating func add(
    ranks: [String], shards: [String?], totals: StepTotals, sums: [ShardSum],
    votes: [(name: String, vote: StepVote)]
  ) {
    attempts.append(
      Attempt(
        ranks: ranks, shards: shards,
        // NaNs may have a different bit pattern each time.
        result: totals.isFinite
          ? [totals.loss.bitPattern, UInt64(bitPattern: totals.tokens)] + sums.map(\.check) : []))
    for (name, vote) in votes {
      // Others may not have all weights yet.
      if vote.weightsCheck != 0, ranks.contains(name) { weights[name] = vote.weightsCheck }
      for said in vote.ranks where claims.indices.contains(said.rank) && ranks[said.rank] == name {
        if let before = claims[said.rank][name], before != said.check {
          contradictions[name] = said.rank
        }
        claims[said.rank][name] = said.check
      }
    }
  }

  /// Whether two members have computed each rank, and two have computed each sum, in attempts with
  /// the latest result, and no member disagrees.
  var isConfirmed: Bool {
    guard let last = attempts.last, opponents.isEmpty else { return false }
    let same = attempts.filter { $0.result == last.result }
    return last.ranks.indices.allSatisfy { rank in Set(same.map { $0.ranks[rank] }).count > 1 }
      && last.shards.indices.allSatisfy { shard in
        let makers = Set(same.map { $0.shards[shard] })
        return makers.count > 1 || makers.contains(nil)
      }
  }

  /// Whether the step can be committed. With constant churn it may never be confirmed; then it is
  /// enough that no attempt had a different result.
  var isOver: Bool { isConfirmed || isUnsettled && !hasDiffered }

  /// Whether two attempts had different results.
  var hasDiffered: Bool { Set(attempts.map(\.result)).count > 1 || !opponents.isEmpty }

  /// Members whose gradient for a rank differs from that of two others, or from their own earlier
  /// one.
  var wrong: [(name: String, rank: Int, confirmedBy: [String])] {
    if !membersWithOtherWeights.isEmpty { return [] }
    var faulty: [String: (rank: Int, confirmedBy: [String])] = [:]
    for (rank, said) in claims.enumerated() {
      let known = said.keys.filter { weights[$0] != nil }.sorted()
      let groups = Dictionary(grouping: known) { said[$0] ?? 0 }
      guard groups.count > 1, let right = groups.values.max(by: { $0.count < $1.count }),
        groups.values.count(where: { $0.count == right.count }) == 1
      else { continue }
      for name in known where !right.contains(name) { faulty[name] = (rank, right) }
    }
    for (name, rank) in contradictions where faulty[name] == nil && weights[name] != nil {
      faulty[name] = (rank, [])
    }
    return faulty.sorted { $0.key < $1.key }.map { ($0.key, $0.value.rank, $0.value.confirmedBy) }
  }

  /// Pairs of members that disagree about a rank.
  var opponents: [(String, String)] {
    claims.flatMap { said in
      let names = said.keys.sorted()
      return names.indices.flatMap { first in
        names[(first + 1)...].filter { said[$0] != said[names[first]] }.map { (names[first], $0) }
      }
    }
  }

  /// The members that compute the next attempt: for each rank the one that has computed it least
  /// often, and of these the next after the last one, so that neighboring ranks stay together.
  ///
  /// - Parameter able: names of the members that can compute; not empty.
  /// - Returns: for each rank, an index in `able`.
  func owners(among able: [String]) -> [Int] {
    claims.indices.map { rank in
      let done = attempts.map { $0.ranks[rank] }
      let last = done.last.flatMap(able.firstIndex) ?? able.count - 1
      let others = able.indices.map { (last + 1 + $0) % able.count }
      return others.min { a, b in
        done.count { $0 == able[a] } < done.count { $0 == able[b] }
      } ?? 0
    }
  }
}
