/// The number of shards of a vector: few enough that each is worth a message, enough that even in a
/// large group all members get equal shares to within a few percent.
public func shardCount(of elements: Int) -> Int { min(256, max(8, elements >> 16)) }

/// How much slower than optimal the busiest member may be to save traffic, as a fraction.
private let latenessUsual = 0.1
/// The higher tolerance, used if no lower one keeps the traffic within `trafficExcessMax`.
private let latenessMax = 0.25

/// Assigns virtual ranks to members in contiguous blocks, so that the busiest member finishes as
/// early as possible and, within that limit, few sums are sent.
///
/// A member's pace limits its share: at equal paces no member gets more than `⌈V / W⌉` ranks.
/// Within these limits, the ranks are cut where members have the fewest subtrees to send; ties go
/// to the earliest cut. If that causes much traffic even when neighbouring subtrees are added up
/// first, the limits are raised as little as possible: by up to a tenth, or by up to a quarter if
/// that keeps the traffic within `trafficExcessMax`. Every member that is fast enough gets a rank
/// unless there are more members than ranks.
///
/// - Parameter paces: for each member, the time per rank, in any unit.
/// - Returns: (V), the member of each rank, in ascending order.
public func rankOwners(virtualRanks: Int, paces: [Double]) -> [Int] {
  precondition(virtualRanks > 0 && !paces.isEmpty, "at least 1 virtual rank and 1 member expected")
  precondition(paces.allSatisfy { $0 > 0 && $0.isFinite }, "paces above 0 expected")
  // The times at which some member could finish one more rank.
  let ends = paces.flatMap { pace in (1...virtualRanks).map { Double($0) * pace } }.sorted()
  let earliest = ends.indices.dropLast().partitioningIndex {
    rankCaps(virtualRanks: virtualRanks, paces: paces, end: ends[$0]).reduce(0, +) >= virtualRanks
  }
  let first = ends[earliest]
  var best: (owners: [Int], excess: Double)?
  for end in [first] + laterEnds(than: first, among: ends) {
    let caps = rankCaps(virtualRanks: virtualRanks, paces: paces, end: end)
    let owners = cut(virtualRanks: virtualRanks, caps: caps)
    let excess = ReductionPlan(
      rankOwners: owners, shardOwners: Array(paces.indices), members: paces.count
    ).trafficExcess
    if excess <= trafficExcessMax { return owners }
    if end <= first * (1 + latenessUsual), excess < best?.excess ?? .infinity {
      best = (owners, excess)
    }
  }
  return best?.owners ?? []
}

/// Reassigns the ranks of a step that is retried. Members keep their ranks, which they may have
/// computed already; each rank of a lost member goes to the member that would finish it first.
///
/// - Parameters:
///   - before: (V), the member that had each rank in the previous attempt; nil if it is lost.
///   - able: members that can take more ranks.
///   - paces: for each of these, seconds per rank.
///   - elapsed: seconds since the step began.
/// - Returns: (V), the member of each rank.
package func rankOwners(
  again before: [Int?], able: [Int], paces: [Double], elapsed: Double
) -> [Int] {
  var ends = zip(able, paces).map { member, pace in
    max(0, Double(before.count { $0 == member }) * pace - elapsed)
  }
  var more = Array(repeating: 0, count: able.count)
  for _ in 0..<before.count(where: { $0 == nil }) {
    let first = able.indices.min { ends[$0] + paces[$0] < ends[$1] + paces[$1] } ?? 0
    ends[first] += paces[first]
    more[first] += 1
  }
  // Assign contiguous blocks, which need fewer sums.
  var newOwners = able.indices.flatMap { Array(repeating: able[$0], count: more[$0]) }[...]
  return before.compactMap { $0 ?? newOwners.popFirst() }
}

/// A selection of later deadlines to try, up to `latenessMax`.
private func laterEnds(than first: Double, among all: [Double]) -> [Double] {
  let last = first * (1 + latenessMax)
  let ends = Set(all.filter { $0 > first && $0 <= last }).sorted()
  let step = max(1, ends.count / 16)
  return stride(from: step - 1, to: ends.count, by: step).map { ends[$0] }
}

/// Cuts the ranks into contiguous blocks with the fewest subtrees; no member gets more than its
/// cap.
private func cut(virtualRanks: Int, caps: [Int]) -> [Int] {
  // fewest[m][v]: the fewest subtrees that the first m members can send for the first v ranks.
  let unreachable = Int.max / 2
  var fewest = [[Int]](
    repeating: Array(repeating: unreachable, count: virtualRanks + 1), count: caps.count + 1)
  var share = fewest
  fewest[0][0] = 0
  let least = virtualRanks >= caps.count ? 1 : 0
  for member in 0..<caps.count {
    for start in 0...virtualRanks where fewest[member][start] < unreachable {
      let most = min(caps[member], virtualRanks - start)
      for count in stride(from: min(least, caps[member]), through: most, by: 1) {
        let sent = fewest[member][start] + subtrees(in: start..<start + count, of: virtualRanks)
        if sent < fewest[member + 1][start + count] {
          fewest[member + 1][start + count] = sent
          share[member + 1][start + count] = count
        }
      }
    }
  }
  var owners: [Int] = []
  var end = virtualRanks
  for member in caps.indices.reversed() {
    let count = share[member + 1][end]
    owners += Array(repeating: member, count: count)
    end -= count
  }
  return owners.reversed()
}

/// How many ranks each member can finish by `end`.
private func rankCaps(virtualRanks: Int, paces: [Double], end: Double) -> [Int] {
  paces.map { pace in Int(min(Double(virtualRanks), (end / pace * (1 + 1e-9)).rounded(.down))) }
}

/// How many maximal subtrees of the summation tree make up these ranks.
func subtrees(in ranks: Range<Int>, of virtualRanks: Int) -> Int {
  var count = 0
  var start = ranks.lowerBound
  while start < ranks.upperBound {
    var size = 1
    // The last node of a level may extend beyond the last rank.
    while start % (2 * size) == 0,
      min(start + 2 * size, virtualRanks) <= ranks.upperBound, start + size < virtualRanks
    {
      size *= 2
    }
    count += 1
    start = min(start + size, virtualRanks)
  }
  return count
}

/// Computes the replicas of each shard for the next step from the current placement.
///
/// Leaving members and shards with too few replicas come first, then load balancing. Only a limited
/// number of shards moves per step, so that training continues meanwhile. Changing the owner to
/// another replica costs nothing, so ownership is always balanced.
package struct ShardPlacement {
  /// Members by their index in the plan.
  package struct Member {
    /// Has all weights of the step, so it can take over shards.
    package var isWhole: Bool
    /// Is handing its shards over to other members.
    package var isLeaving: Bool

    package init(isWhole: Bool, isLeaving: Bool) {
      self.isWhole = isWhole
      self.isLeaving = isLeaving
    }
  }

  let members: [Member]
  /// Target number of replicas per shard; 0 means every member.
  let replicaCount: Int
  private(set) var replicas: [[Int]]
  private var joining: [Int?]
  private var load: [Int]

  /// - Parameter replicas: for each shard, the members that have its moments; the owner first.
  package init(members: [Member], replicaCount: Int, replicas: [[Int]]) {
    self.members = members
    self.replicaCount = replicaCount
    self.replicas = replicas
    joining = Array(repeating: nil, count: replicas.count)
    load = Array(repeating: 0, count: members.count)
    for member in replicas.joined() { load[member] += 1 }
  }

  /// Places all shards from scratch, for a step that members with all weights can begin without
  /// moments from others.
  ///
  /// A shard's replicas are spaced evenly over the list of members. This minimises the number of
  /// groups of members whose joint loss would lose a shard.
  package static func fresh(members: [Member], replicaCount: Int, shards: Int) -> [ShardReplicas] {
    let staying = members.indices.filter { members[$0].isWhole && !members[$0].isLeaving }
    let able = staying.isEmpty ? members.indices.filter { members[$0].isWhole } : staying
    let wanted = replicaCount == 0 ? able.count : min(replicaCount, able.count)
    let replicas = (0..<shards).map { shard in
      let first = shard * able.count / shards
      return (0..<wanted).map { able[(first + $0 * (able.count / wanted)) % able.count] }
    }
    return ShardPlacement(members: members, replicaCount: replicaCount, replicas: replicas).owned()
  }

  /// Shards that one step may move to balance load.
  package static func movesMax(shards: Int) -> Int { max(1, shards / 16) }
  /// Shards that may get a new replica in one step: as many as one of four members keeps if each
  /// shard has two replicas. Repairs are urgent: a second loss before they are done costs all steps
  /// since the checkpoint. Sending them takes less traffic than the step itself.
  package static func repairsMax(shards: Int) -> Int { max(1, (shards + 1) / 2) }

  private var staying: [Int] {
    members.indices.filter { members[$0].isWhole && !members[$0].isLeaving }
  }

  /// - Parameter movesMax: shards that may be sent to new replicas, on top of the limits above.
  package mutating func place(movesMax: Int = .max) -> [ShardReplicas] {
    let staying = staying
    let wanted = replicaCount == 0 ? staying.count : min(replicaCount, staying.count)
    for shard in replicas.indices { release(shard, wanted: wanted) }
    repair(wanted: wanted, staying, movesMax: movesMax)
    even(staying, movesMax: movesMax - joining.count { $0 != nil })
    return owned()
  }

  /// Drops surplus replicas: first those of leaving members, then those of the busiest.
  private mutating func release(_ shard: Int, wanted: Int) {
    let isEnough = replicas[shard].count { !members[$0].isLeaving } >= max(wanted, 1)
    if isEnough {
      for member in replicas[shard] where members[member].isLeaving { load[member] -= 1 }
      replicas[shard].removeAll { members[$0].isLeaving }
    }
    while wanted > 0, replicas[shard].count > wanted,
      let busiest = replicas[shard].filter({ !members[$0].isLeaving })
        .max(by: { (load[$0], $0) < (load[$1], $1) }), isEnough
    {
      replicas[shard].removeAll { $0 == busiest }
      load[busiest] -= 1
    }
  }

  private mutating func repair(wanted: Int, _ staying: [Int], movesMax: Int) {
    var left = min(movesMax, Self.repairsMax(shards: replicas.count))
    // Shards with the fewest replicas first.
    let underReplicated = replicas.indices
      .filter { shard in replicas[shard].count { !members[$0].isLeaving } < wanted }
      .sorted { a, b in (replicas[a].count, a) < (replicas[b].count, b) }
    for shard in underReplicated where left > 0 {
      guard
        let newMember = staying.filter({ !replicas[shard].contains($0) })
          .min(by: { (load[$0], $0) < (load[$1], $1) })
      else { continue }
      joining[shard] = newMember
      load[newMember] += 1
      left -= 1
    }
  }

  /// Moves a few shards from the busiest to the least busy members.
  private mutating func even(_ staying: [Int], movesMax: Int) {
    var left = min(movesMax, Self.movesMax(shards: replicas.count))
    while left > 0, let idlest = staying.min(by: { (load[$0], $0) < (load[$1], $1) }),
      let busiest = staying.max(by: { (load[$0], -$0) < (load[$1], -$1) }),
      load[busiest] - load[idlest] > 1,
      let shard = replicas.indices.first(where: {
        joining[$0] == nil && replicas[$0].contains(busiest) && !replicas[$0].contains(idlest)
      })
    {
      joining[shard] = idlest
      // Count the load as it will be after the move.
      load[idlest] += 1
      load[busiest] -= 1
      left -= 1
    }
  }

  /// Balances ownership over the replicas and gives neighbouring shards to one owner where
  /// possible.
  private func owned() -> [ShardReplicas] {
    var owns = Array(repeating: 0, count: members.count)
    let share = (replicas.count + members.count - 1) / max(1, members.count)
    var last: Int?
    var owners = replicas.map { $0[0] }
    // Shards with the most replicas last: they leave the most choice.
    for shard in replicas.indices.sorted(by: {
      (replicas[$0].count, $0) < (replicas[$1].count, $1)
    }) {
      let owner =
        last.flatMap { replicas[shard].contains($0) && owns[$0] < share ? $0 : nil }
        ?? replicas[shard].min { (owns[$0], $0) < (owns[$1], $1) } ?? owners[shard]
      owns[owner] += 1
      last = owner
      owners[shard] = owner
    }
    return replicas.indices.map { shard in
      ShardReplicas(
        [owners[shard]] + replicas[shard].filter { $0 != owners[shard] },
        joining: joining[shard])
    }
  }
}
