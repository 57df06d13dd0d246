public import ComdMessages

// Weights, moments and master weights sent between members.

extension ExchangeStateMachine {
  /// Records that the moments of a shard have been loaded from the plan's base.
  public func loaded(shard: Int) -> [Action] {
    guard round?.plan.step == step, round?.plan.base != nil else { return [] }
    for cell in grid.cellsOfShard[shard] { moments[cell] = step }
    return voteIfReady()
  }

  func received(
    _ part: StatePart, _ version: Int, _ cell: Int, _ value: Value
  ) -> [Action] {
    switch part {
    case .weights:
      if version > step {
        if early[cell].map({ $0.step < version || $0.isChange }) ?? true {
          early[cell] = Early(step: version, isChange: false, value: value)
        }
        return []
      }
      // With bf16, older weights are useful, too: the next update is added to them.
      guard version == step || version < step && gradientFormat == .bf16, weights[cell] < version,
        !updating.contains(cell)
      else { return [] }
      weights[cell] = version
      if version == step { staleCells -= 1 }
      return [.write(.weights, cell: cell, value)] + begin()
    case .moment, .master:
      let shard = grid.shardOfCell[cell]
      guard keptParts.contains(part), version == step, let round, round.plan.step == step,
        moments[cell] != step, round.wanted.contains(shard)
      else { return [] }
      arrived[cell, default: []].insert(part)
      if arrived[cell]?.count == keptParts.count { moments[cell] = step }
      return [.write(part, cell: cell, value)]
    }
  }

  func receivedChange(_ version: Int, _ cell: Int, _ value: Value) -> [Action] {
    guard gradientFormat == .bf16 else { return [] }
    if version == step + 1 {
      // Prefer full weights to an update.
      if early[cell] == nil {
        early[cell] = Early(step: version, isChange: true, value: value)
      }
      return []
    }
    guard version == step, weights[cell] == step - 1, !updating.contains(cell) else { return [] }
    weights[cell] = step
    staleCells -= 1
    return [.add(cell: cell, value)] + begin()
  }

  /// The state that a replica stores for a shard besides its weights.
  var keptParts: [StatePart] {
    (0..<optimizerMoments).map { .moment($0) } + (gradientFormat == .f32 ? [] : [.master])
  }

  /// Handles a member's request for a shard of the state after `version` steps.
  public func asked(
    _ part: StatePart, shard: Int, step version: Int, by peer: WorkerID
  ) -> [Action] {
    guard grid.cellsOfShard.indices.contains(shard) else { return [] }
    let cells = grid.cellsOfShard[shard]
    let versions = part == .weights ? weights : moments
    let to = round?.plan.members.firstIndex { $0.worker == peer }
    let isEarly = version > step || to == nil || cells.contains { versions[$0] == step - 1 }
    if version >= step, isEarly {
      if asks.count < 4 * grid.cellsOfShard.count {
        asks.append(Ask(part: part, shard: shard, step: version, from: peer))
      }
      return []
    }
    guard version == step, let to, cells.allSatisfy({ versions[$0] == step }) else { return [] }
    let parts = part == .weights ? [.weights] : keptParts
    return cells.flatMap { cell in
      parts.map { .send(.state($0, step: step), cell: cell, nil, to: [to]) }
    }
  }

  /// Retries requests that could not be answered yet.
  func answer() -> [Action] {
    let waiting = asks
    asks = []
    return waiting.flatMap { asked($0.part, shard: $0.shard, step: $0.step, by: $0.from) }
  }

  /// The inputs that this member still needs before it can vote, as log text; nil if only its own
  /// computation is unfinished.
  public var missingInputs: String? {
    guard let round, round.plan.step == step, round.voted == nil, let reduction = round.reduction
    else { return nil }
    let own = reduction.contributions[round.me].count * grid.cells.count
    if round.isComputing, round.computed < own { return nil }
    let cells = round.wanted.flatMap { grid.cellsOfShard[$0] }
    let silent = round.statistics.indices.filter { round.statistics[$0] == nil }
    // Computing gradients requires all weights.
    let needed = reduction.contributions[round.me].isEmpty ? cells : Array(grid.cells.indices)
    let found = [
      (needed.count { weights[$0] != step }, "weights"),
      (cells.count { moments[$0] != step }, "moments"),
      (cells.count { sums[$0] == nil }, "sums"),
    ]
    let words = found.filter { $0.0 > 0 }.map { "\($0.1) of \($0.0) cells" }
    let ranks = silent.isEmpty ? [] : ["ranks " + silent.map(String.init).joined(separator: ", ")]
    return "\(round.plan.training) step \(step), attempt \(round.plan.attempt): waiting for "
      + (words + ranks).joined(separator: "; ")
  }

  func takeEarly() -> [Action] {
    let waiting = early
    early = [:]
    return waiting.keys.sorted().flatMap { cell -> [Action] in
      guard let early = waiting[cell] else { return [] }
      return early.isChange
        ? receivedChange(early.step, cell, early.value)
        : received(.weights, early.step, cell, early.value)
    }
  }
}
