public import ComdMessages

/// The latest job under a label, as `RunStore.jobs(labeled:)` returns it.
public struct LabeledJob: Hashable, Sendable {
  public enum State: Hashable, Sendable {
    case unfinished
    case done(GenerationResult)
    case quarantined
  }

  public var id: JobID
  public var address: Digest
  public var state: State
}

// What a recipe reads and writes itself. Its writes are durable at once.

extension StoreModel {
  func decision(of phase: RunPhase) -> Workload.Decision? {
    bug == .forgetDecisions ? nil : decisions[phase]
  }

  mutating func decide(_ phase: RunPhase, _ value: Workload.Decision) {
    if decisions[phase] != nil { violations.append(.decidedTwice(phase)) }
    decisions[phase] = value
  }

  func job(labeled label: JobLabel) -> LabeledJob? {
    for id in labels[label, default: []].reversed() {
      guard let stored = self[id] else { continue }
      let state: LabeledJob.State
      switch stored.state {
      case .open, .leased: state = .unfinished
      case .done(let row): state = .done(rows[row].result)
      case .quarantined: state = .quarantined
      case .discarded: continue
      }
      return LabeledJob(id: id, address: stored.job.address, state: state)
    }
    return nil
  }

  /// Discards jobs that have ended.
  mutating func discard(_ ended: [JobID]) {
    for id in ended {
      update(id) { if !$0.isUnfinished { $0.state = .discarded } }
    }
  }
}
