import ComdMessages

/// A history that violates an invariant, with the fewest faults that were found to do so.
public struct ShrunkHistory: Sendable {
  /// The outcome with only these faults.
  public var outcome: SimulationOutcome
  /// Number of faults in the original history.
  public var faultsBefore: Int
  /// Number of histories that were simulated in the search.
  public var tries: Int
}

/// Removes faults from a history, first half of them, then a quarter, down to single ones, as long
/// as the rest still violates the same invariant.
///
/// - Returns: nil if the seed violates none.
/// - Source: Zeller & Hildebrandt 2002, "Simplifying and Isolating Failure-Inducing Input" (ddmin).
public func shrink(seed: UInt64, faults: FaultSet, bug: PlantedBug? = nil) -> ShrunkHistory? {
  var tries = 0
  func attempt(_ parts: [FaultPlan.Part]) -> SimulationOutcome {
    tries += 1
    return simulate(seed: seed, faults: faults, bug: bug) { $0.keeping(parts) }
  }
  var parts: [FaultPlan.Part] = []
  var outcome = simulate(seed: seed, faults: faults, bug: bug) { plan in
    parts = plan.parts
    return plan
  }
  guard let kind = outcome.violations.first?.kind else { return nil }
  let before = parts.count
  var chunk = max(1, parts.count / 2)
  while !parts.isEmpty, tries < shrinkingTriesMax {
    var start = 0
    var hasShrunk = false
    while start < parts.count, tries < shrinkingTriesMax {
      let fewer = Array(parts[..<start] + parts[min(start + chunk, parts.count)...])
      let its = attempt(fewer)
      if its.violations.contains(where: { $0.kind == kind }) {
        parts = fewer
        outcome = its
        hasShrunk = true
      } else {
        start += chunk
      }
    }
    if chunk == 1, !hasShrunk { break }
    chunk = max(1, chunk / 2)
  }
  return ShrunkHistory(outcome: outcome, faultsBefore: before, tries: tries)
}

private let shrinkingTriesMax = 500

extension FaultPlan {
  /// A fault that can be removed from a history.
  enum Part: Hashable, Sendable {
    case action(Int)
    case loss, duplication, delay
    case slowness(worker: Int)
    case failures(worker: Int)
  }

  var parts: [Part] {
    var parts = actions.indices.filter { !isNeeded(actions[$0].action) }.map { Part.action($0) }
    if lossShare > 0 { parts.append(.loss) }
    if duplicateShare > 0 { parts.append(.duplication) }
    if delayShare > 0 { parts.append(.delay) }
    return parts + slowness.indices.filter { slowness[$0] > 1 }.map { .slowness(worker: $0) }
      + failures.indices.filter { failures[$0] > 0 }.map { .failures(worker: $0) }
  }

  func keeping(_ parts: [Part]) -> FaultPlan {
    let kept = Set(parts)
    var plan = self
    plan.actions = actions.indices
      .filter { kept.contains(.action($0)) || isNeeded(actions[$0].action) }
      .map { actions[$0] }
    if !kept.contains(.loss) { plan.lossShare = 0 }
    if !kept.contains(.duplication) { plan.duplicateShare = 0 }
    if !kept.contains(.delay) { plan.delayShare = 0 }
    for worker in slowness.indices where !kept.contains(.slowness(worker: worker)) {
      plan.slowness[worker] = 1
    }
    for worker in failures.indices where !kept.contains(.failures(worker: worker)) {
      plan.failures[worker] = 0
    }
    return plan
  }

  /// Without these, a history would have no end, or no workers.
  private func isNeeded(_ action: FaultAction) -> Bool {
    switch action {
    case .heal, .start: true
    case .crash, .stop, .breakLine, .stall, .cut, .slowDisk, .drain, .forge: false
    }
  }

  /// Descriptions of the faults; actions in order of time.
  var words: [String] {
    var words: [String] = []
    func share(_ share: Double) -> String { "\(Int((share * 1000).rounded())) in 1000 messages" }
    if lossShare > 0 { words.append("\(share(lossShare)) vanish") }
    if duplicateShare > 0 { words.append("\(share(duplicateShare)) arrive twice") }
    if delayShare > 0 { words.append("\(share(delayShare)) take up to \(delayMax) longer") }
    for (worker, factor) in slowness.enumerated() where factor > 1 {
      words.append("w\(worker) computes \(Int((factor * 10).rounded())) tenths as long")
    }
    if let faultyWorker { words.append("w\(faultyWorker.number) is faulty") }
    for (worker, count) in failures.enumerated() where count > 0 {
      words.append("w\(worker) fails \(count == .max ? "for ever" : "\(count) times")")
    }
    return words + actions.sorted { $0.at < $1.at }.map { "\($0.at): \($0.action)" }
  }
}
