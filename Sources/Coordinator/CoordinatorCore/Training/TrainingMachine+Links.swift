import ComdMessages

// Which workers can connect to each other. All members of a step exchange data, so two workers with
// a broken link between them are never members of the same step.

extension TrainingMachine {
  /// Handles a worker's complete list of the peers that it cannot connect to.
  mutating func heard(
    unreachable peers: [UnreachablePeer], from worker: WorkerID, at now: Moment,
    _ effects: inout Effects
  ) {
    guard participants[worker] != nil else { return }
    let before = brokenLinks[worker] ?? [:]
    var broken: [WorkerID: UnreachablePeer] = [:]
    for peer in peers where participants[peer.worker] != nil && peer.worker != worker {
      broken[peer.worker] = peer
      if before[peer.worker] != nil { continue }
      records[peer.worker.name, default: MemberRecord()].unreachableFrom.insert(worker.name)
      effects.note(.unreachable(from: worker, peer))
      // With only two workers, there is no way to determine which one is at fault.
      if participants.count > 2, record(of: worker).linksIgnoredUntil.map({ $0 <= now }) ?? true {
        linksKnownAt = now + Self.testsAfterEachOther
      }
    }
    if broken.keys.contains(where: { before[$0] == nil }) {
      records[worker.name, default: MemberRecord()].linksIgnoredUntil = now + Self.reportsHeardEvery
    }
    for peer in before.keys.sorted() where broken[peer] == nil {
      effects.note(.reachable(from: worker, to: peer))
    }
    brokenLinks[worker] = broken.isEmpty ? nil : broken
  }

  /// A broken link between two of these workers.
  func brokenLink(among workers: some Sequence<WorkerID>) -> (from: WorkerID, to: WorkerID)? {
    if brokenLinks.isEmpty { return nil }
    let all = Set(workers)
    for worker in brokenLinks.keys.sorted() where all.contains(worker) {
      if let peer = brokenLinks[worker]?.keys.sorted().first(where: all.contains) {
        return (worker, peer)
      }
    }
    return nil
  }

  /// Which workers cannot reach this one and which it cannot reach, and why.
  func brokenLinks(of worker: WorkerID) -> [String] {
    brokenLinks.keys.sorted().flatMap { from in
      (brokenLinks[from] ?? [:]).values.filter { from == worker || $0.worker == worker }
        .map { "\(from.name) cannot reach \($0.worker.name) at \($0.reason)" }.sorted()
    }
  }

  /// The workers to exclude so that the rest can all reach each other.
  ///
  /// The worker with the most broken links is excluded first. Ties go to one that several workers
  /// could not reach before, as not all may have reported this time; then to one that no other
  /// worker reports, if there are others that could; then to one that was not a member of the last
  /// step; and then to the last by id.
  func disconnected(among workers: [WorkerID]) -> Set<WorkerID> {
    if brokenLinks.isEmpty { return [] }
    var left = workers
    var out: Set<WorkerID> = []
    while brokenLink(among: left) != nil {
      let all = Set(left)
      func rank(_ worker: WorkerID) -> (Int, Int, Int, Int) {
        let broken = all.count {
          brokenLinks[worker]?[$0] != nil || brokenLinks[$0]?[worker] != nil
        }
        let isOnlyItsWord = participants.count > 2 && !isReported(worker)
        // A single report may be false.
        let complaints = record(of: worker).unreachableFrom.count
        return (
          broken, broken > 0 && complaints > 1 ? complaints : 0,
          isOnlyItsWord && broken > 0 ? 1 : 0,
          lastMembers.contains(worker) ? 0 : 1
        )
      }
      guard let worst = left.reversed().max(by: { rank($0) < rank($1) }) else { break }
      left.removeAll { $0 == worst }
      out.insert(worst)
    }
    return out
  }

  /// Whether other workers report that they cannot reach this one.
  func isReported(_ worker: WorkerID) -> Bool { brokenLinks.values.contains { $0[worker] != nil } }

  /// Sends the peer list to all workers when it has changed, so that they can test the links while
  /// they prepare.
  mutating func tellPeers(at now: Moment, _ effects: inout Effects) {
    let isTooSoon = peersToldAt.map { now - $0 < Self.peersToldEvery } ?? false
    guard hasNewPeers, participants.count > 1, !isTooSoon else { return }
    hasNewPeers = false
    peersToldAt = now
    let peers = participants.keys.sorted().compactMap { participants[$0]?.member }
    for worker in peers.map(\.worker) {
      effects.send(worker, .testLinks(plan.training, peers.filter { $0.worker != worker }))
    }
  }

  /// Workers do not test their links at the same moment, and only all reports together show whose
  /// machine is at fault.
  private static let testsAfterEachOther = Duration.milliseconds(2500)
  /// A worker whose link reports keep changing can delay the others at most this often.
  private static let reportsHeardEvery = Duration.seconds(60)
  /// The list grows with the number of workers: when many join at once, it is sent once.
  private static let peersToldEvery = Duration.milliseconds(500)
}
