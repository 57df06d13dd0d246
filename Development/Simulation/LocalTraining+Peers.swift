import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

// Messages between the members of a training run.

extension Simulator {
  func tellPeer(_ parts: [PeerPart], _ peer: WorkerID, _ worker: SimulatedWorker) {
    guard let local = worker.training, let number = workerNumbers[peer.name] else { return }
    if worker.number == hostile?.number, hostile?.letsPeersKnow == false { return }
    let message = PeerMessage(
      training: local.plan.training, attempt: local.attemptSeen, parts: parts)
    let copies = network.fate(from: .worker(worker.number), to: .worker(number), at: now)
    if copies.isEmpty { worker.training?.lost[peer, default: []] += parts }
    for delay in copies {
      queue.schedule(.toPeer(message, from: worker.id, peer), at: now + delay)
    }
  }

  /// Resends lost messages, because a real open connection is reliable.
  func exchangeAgain(attempt: UInt64, _ worker: SimulatedWorker) {
    guard let local = worker.training, local.attemptSeen == attempt, local.member?.plan != nil
    else {
      return
    }
    let lost = local.lost
    worker.training?.lost = [:]
    for peer in lost.keys.sorted() {
      let parts = lost[peer]?.filter { if case .ask = $0 { false } else { true } } ?? []
      if !parts.isEmpty { tellPeer(parts, peer, worker) }
    }
    decide(worker) { $0.askAgain() }
    schedule(.exchange(attempt: attempt), for: worker, after: .seconds(1))
  }

  func hear(_ message: PeerMessage, from sender: WorkerID, _ worker: SimulatedWorker) {
    guard let local = worker.training, message.training == local.plan.training else { return }
    let isEarly = local.member == nil || message.attempt > local.attemptSeen
    if isEarly, local.early.count < 64 {
      var kept = message
      kept.parts = message.parts.filter { !$0.isState }
      worker.training?.early.append((kept, sender))
    }
    // Parts of the state are used immediately or dropped: a worker that lacks them requests them.
    if local.member == nil { return }
    for part in isEarly ? message.parts.filter(\.isState) : message.parts {
      if case .cell(_, let cell, let values, _) = part {
        let cells = simulatedGrid.cells
        guard cells.indices.contains(cell), values.count == cells[cell].count else { continue }
      }
      switch part {
      case .ask(let what, let shard, let step):
        decide(worker) { $0.asked(what, shard: shard, step: step, by: sender) }
      case .cell(.state(let what, let step), let cell, let values, _):
        decide(worker) {
          $0.received(.state(what, step: step), cell: cell, values, ranks: [], from: sender)
        }
      case .cell(.change(let step), let cell, let values, _):
        decide(worker) {
          $0.received(.change(step: step), cell: cell, values, ranks: [], from: sender)
        }
      case .cell(let what, let cell, let values, let ranks):
        guard message.attempt == worker.training?.attemptSeen else { continue }
        var values = values
        if bug == .sumInArrivalOrder, case .partial = what {
          values = inArrivalOrder(values, cell, worker)
        }
        decide(worker) { $0.received(what, cell: cell, values, ranks: ranks, from: sender) }
      }
    }
  }

  /// The planted bug `sumInArrivalOrder`: contributions are added as they arrive, wherever they
  /// belong in the tree.
  func inArrivalOrder(
    _ values: [Float], _ cell: Int, _ worker: SimulatedWorker
  ) -> [Float] {
    if let first = worker.training?.held.removeValue(forKey: cell) {
      return zip(first, values).map { $0 + $1 }
    }
    worker.training?.held[cell] = values
    return values.map { _ in 0 }
  }
}
