public import ComdMessages

// Routing of partial sums to the shards' owners, and the vote.

extension ExchangeStateMachine {
  /// Accepts a sum that this member computed, or some of its cells. `value` returns the value of a
  /// cell.
  public func computed(
    _ node: TreeNode, ranks: [RankStatistics], cells: [Int]? = nil, value: (Int) -> Value
  ) -> [Action] {
    guard round?.plan.step == step, let slot = round?.reduction?.tree.slot(of: node) else {
      return []
    }
    note(ranks)
    var actions: [Action] = []
    let cells = cells ?? Array(grid.cells.indices)
    for cell in cells { actions += take(value(cell), at: slot, cell) }
    round?.computed += cells.count
    return actions + voteIfReady()
  }

  /// Accepts a sum of the open attempt, or a part of the state, from another member. Any message
  /// may be the last one that the vote needs.
  public func received(
    _ what: PeerCell, cell: Int, _ value: Value, ranks: [RankStatistics], from member: WorkerID
  ) -> [Action] {
    guard grid.cells.indices.contains(cell) else { return [] }
    return takeIn(what, cell, value, ranks, member) + voteIfReady()
  }

  private func takeIn(
    _ what: PeerCell, _ cell: Int, _ value: Value, _ ranks: [RankStatistics], _ member: WorkerID
  ) -> [Action] {
    switch what {
    case .state(let part, let version):
      return isOwner(member, of: cell) ? received(part, version, cell, value) : []
    case .change(let version):
      return isOwner(member, of: cell) ? receivedChange(version, cell, value) : []
    case .partial, .sum: break
    }
    guard let plan = round?.plan, plan.step == step, let me = round?.me,
      let reduction = round?.reduction,
      let sender = plan.members.firstIndex(where: { $0.worker == member }),
      ranks.allSatisfy({ reduction.rankOwners.indices.contains($0.rank) })
    else { return [] }
    let owner = plan.shards[grid.shardOfCell[cell]].owner
    switch what {
    case .partial(let node):
      let tree = reduction.tree
      let makers = reduction.makers[owner]
      guard let slot = tree.slot(of: node), makers[slot] == sender,
        tree.destination(of: slot, makers, owner: owner) == me
      else { return [] }
      note(ranks)
      return take(value, at: slot, cell)
    case .sum:
      guard owner == sender, sender != me else { return [] }
      note(ranks)
      if sums[cell] == nil { sums[cell] = value }
      return []
    case .state, .change: return []
    }
  }

  /// Only a shard's owner sends its state. State from any other member is ignored.
  private func isOwner(_ member: WorkerID, of cell: Int) -> Bool {
    [round?.plan, planBefore].contains { plan in
      guard let plan, plan.shards.count == grid.cellsOfShard.count else { return false }
      return plan.members[plan.shards[grid.shardOfCell[cell]].owner].worker == member
    }
  }

  func note(_ ranks: [RankStatistics]) {
    for rank in ranks { round?.statistics[rank.rank] = rank }
  }

  /// Reduces the sums assigned to this member, and forwards the operands of all other sums.
  func take(_ value: Value, at slot: Int, _ cell: Int) -> [Action] {
    guard let round, let reduction = round.reduction else { return [] }
    let me = round.me
    let shard = round.plan.shards[grid.shardOfCell[cell]]
    let tree = reduction.tree
    let makers = reduction.makers[shard.owner]
    func send(_ value: Value, _ slot: Int) -> Action? {
      let target = tree.destination(of: slot, makers, owner: shard.owner)
      return target == me
        ? nil : .send(.partial(tree.slots[slot].node), cell: cell, value, to: [target])
    }
    if let sent = send(value, slot) { return [sent] }
    let taken = round.open[cell, default: CellSum()].take(
      value, at: slot, of: tree, isMade: { makers[$0] == me }, add: add)
    guard let (sum, made) = taken else { return [] }
    if round.open[cell]?.isEmpty ?? false { round.open[cell] = nil }
    if let sent = send(sum, made) { return [sent] }
    if sums[cell] == nil { sums[cell] = sum }
    let others = shard.replicas.dropFirst() + (shard.joining.map { [$0] } ?? [])
    return others.isEmpty ? [] : [.send(.sum, cell: cell, sums[cell], to: Array(others))]
  }

  func voteIfReady() -> [Action] {
    guard let round, round.voted == nil, round.reduction != nil, round.plan.step == step,
      round.statistics.allSatisfy({ $0 != nil })
    else { return [] }
    func isReady(_ shard: Int) -> Bool { grid.cellsOfShard[shard].allSatisfy(canUpdate) }
    // Ready shards stay ready: continue with the first that was not, instead of checking all of
    // them with every message.
    while round.ready < round.wanted.count, isReady(round.wanted[round.ready]) { round.ready += 1 }
    guard round.ready == round.wanted.count, !round.wanted.isEmpty else { return [] }
    let shards = round.wanted.sorted()
    round.voted = shards
    return [.vote(shards: shards)]
  }

  /// Whether all inputs of the cell's update have arrived.
  func canUpdate(_ cell: Int) -> Bool {
    moments[cell] == step && weights[cell] == step && sums[cell] != nil
  }
}
