import Domain

// Faulty workers, and results that no worker can confirm.

extension RunMachine {
  /// Excludes faulty workers. The store discards their results and rolls back, and a new state
  /// machine resumes from there.
  mutating func excludeFaultyWorkers(_ effects: inout Effects) {
    var named: Set<String> = []
    for faulty in effects.wrong where named.insert(faulty.name).inserted {
      effects.note(.corruptsResults(faulty))
      effects.persist(.distrusted(worker: faulty.name))
      guard let worker = registry.workers[faulty.name]?.id else { continue }
      effects.send(worker, .refused(.revoked))
      leave(worker, .corruptedResults, &effects)
    }
    effects.list.append(.request(.startAgain))
    isReplaced = true
  }

  /// Ends the wait for confirmations that no worker can give. Lost workers may return for a while.
  mutating func decideUnconfirmed(at now: Moment, _ effects: inout Effects) {
    let isWaiting = now - lastLossAt < settings.timing.confirmationPatience
    let staying = registry.names.filter { registry.workers[$0]?.draining == false }
    let workers = staying + (isWaiting ? absentWorkers.sorted() : [])
    let (servers, trials) = (board.servers, board.trials)
    board.decideUnconfirmed(
      workers: { model in
        let failing = Set(trials[model]?.failures.records.keys.map { $0 } ?? [])
        return workers.filter { servers.mayCompute(model, $0) && !failing.contains($0) }
      }, &effects)
    if backlog.isEmpty, !isPaused { board.endOverdueConfirmations(at: now, &effects) }
  }
}
