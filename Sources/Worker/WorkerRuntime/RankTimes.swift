import ComdMessages
import ComdTransformer

/// Estimates how long a member's ranks take in total, even if some were computed in an earlier
/// attempt at the step.
struct RankTimes {
  /// Number of ranks that the plan gives to this member.
  var ranks = 0
  private var computed = 0
  private var sum = Duration.zero

  mutating func took(_ time: Duration) {
    computed += 1
    sum += time
  }

  /// The mean time of the ranks computed now, times `ranks`; zero if there were none.
  var ofAll: Duration { computed == 0 ? .zero : sum * ranks / computed }
}

extension RankStatistics {
  init(rank: Int, _ sum: LossSum) {
    self.init(rank: rank, lossSum: sum.loss, tokens: Int64(sum.tokens))
  }
}
