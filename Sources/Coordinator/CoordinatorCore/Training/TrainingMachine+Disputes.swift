import ComdMessages

// Votes that contradict each other.

extension TrainingMachine {
  /// Two members whose votes on the same sums differ. The first is in the minority.
  struct Dispute: Hashable {
    var worker: WorkerID
    var other: WorkerID
  }

  /// Compares the votes on each shard and on the loss.
  ///
  /// - Parameter owners: the owner of each shard. It wins a tie, because the others received the
  ///   sum from it.
  func disputes(
    _ votes: [(worker: WorkerID, vote: StepVote)], owners: [Int: WorkerID]
  ) -> Set<Dispute> {
    var disputes: Set<Dispute> = []
    func compare(_ said: [(worker: WorkerID, value: [UInt64])], _ believed: WorkerID?) {
      let counts = Dictionary(said.map { ($0.value, 1) }, uniquingKeysWith: +)
      if counts.count < 2 { return }
      func rank(_ said: (worker: WorkerID, value: [UInt64])) -> (Int, Int) {
        (counts[said.value] ?? 0, said.worker == believed ? 1 : 0)
      }
      guard let right = said.max(by: { rank($0) < rank($1) })?.value else { return }
      for faulty in said where faulty.value != right {
        for other in said where other.value == right {
          disputes.insert(Dispute(worker: faulty.worker, other: other.worker))
        }
      }
    }
    compare(
      votes.map { ($0.worker, [$0.vote.loss.bitPattern, UInt64(bitPattern: $0.vote.tokens)]) }, nil)
    var sums: [Int: [(worker: WorkerID, value: [UInt64])]] = [:]
    for (worker, vote) in votes {
      for sum in vote.sums {
        sums[sum.shard, default: []].append((worker, [sum.check, sum.sumOfSquares.bitPattern]))
      }
    }
    for shard in sums.keys.sorted() { compare(sums[shard] ?? [], owners[shard]) }
    return disputes
  }

  /// Reruns the step, because a memory error may be rare. If members disagree again, any member
  /// that has contradicted two others is excluded permanently. If none has, one of the two is
  /// excluded temporarily: its later votes will show which one was right.
  mutating func disagree(
    _ round: Round, _ disputes: Set<Dispute>, at now: Moment, _ effects: inout Effects
  ) {
    disagreements += 1
    effects.note(
      .sumsDiffer(
        plan.training, step: round.plan.step, on: Set(disputes.map(\.worker)).sorted()))
    abort(round, .sumsDiffer, &effects)
    if disagreements > 1 { excludeParties(to: disputes, at: now) }
  }

  /// Excludes any member that has contradicted two others; otherwise one of the two, temporarily.
  mutating func excludeParties(to disputes: Set<Dispute>, at now: Moment) {
    for dispute in disputes {
      let worker = dispute.worker.name
      let other = dispute.other.name
      records[worker, default: MemberRecord()].contradicted.insert(other)
      records[other, default: MemberRecord()].contradicted.insert(worker)
    }
    let parties = Set(disputes.flatMap { [$0.worker, $0.other] }).sorted()
    let most = parties.map { record(of: $0).contradicted.count }.max() ?? 0
    let faulty = parties.filter { most > 1 && record(of: $0).contradicted.count == most }
    for worker in faulty {
      records[worker.name]?.isExcluded = true
      failures.failed(.machineFault("its sums are wrong"), on: worker, tries: 2, at: now)
      // The members that it contradicted were correct.
      for name in records.keys where records[name]?.contradicted.remove(worker.name) != nil {
        records[name]?.suspendedUntil = nil
      }
    }
    if !faulty.isEmpty { return }
    for dispute in disputes.sorted(by: { ($0.worker, $0.other) < ($1.worker, $1.other) }) {
      let worker = dispute.worker
      let other = dispute.other
      let isOthersTurn = record(of: worker).suspensions > record(of: other).suspensions
      let out = isOthersTurn ? other : worker
      if isAvailable(out, at: now) { suspend(out, at: now) }
    }
  }
}
