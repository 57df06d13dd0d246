public import ComdMessages

/// Selects the results that a second worker must confirm. The selection depends on the seed and the
/// request's address, so it survives restarts. Workers do not get the seed and cannot predict it.
public struct Verification: Hashable, Sendable {
  /// From 0 to 1.
  public var share: Double
  public var seed: UInt64
  public init(share: Double, seed: UInt64) {
    self.share = share
    self.seed = seed
  }

  public func draws(_ address: Digest) -> Bool {
    var random = SeededRandom(seed: seed, "verification", address.words.0)
    return random.unit() < share
  }

  /// Whether a training step is computed twice. A rollback changes the selection, because members
  /// have seen the old one by then.
  public func draws(_ plan: TrainingPlan, step: Int) -> Bool {
    var random = SeededRandom(
      seed: seed &+ plan.rollbackGeneration, "verified step",
      UInt64(plan.training.iteration) << 32 | UInt64(step))
    return random.unit() < share
  }
}

/// A worker whose result differs from that of two others: silent data corruption.
public struct FaultyWorker: Hashable, Sendable, CustomStringConvertible {
  public enum Result: Hashable, Sendable {
    case job(JobID)
    /// The gradient of a virtual rank.
    case gradient(TrainingID, step: Int, rank: Int)
  }

  public var name: String
  public var result: Result
  /// Sorted names of the workers that agree on the correct result; empty if the faulty worker
  /// contradicted itself on a retry.
  public var confirmedBy: [String]

  public var description: String {
    let result =
      switch result {
      case .job(let job): "result of \(job)"
      case .gradient(let training, let step, let rank):
        "gradient of virtual rank \(rank) in step \(step) of \(training)"
      }
    return "\(name) is faulty: its \(result) "
      + (confirmedBy.isEmpty
        ? "is not reproducible" : "differs from that of " + confirmedBy.joined(separator: " and "))
  }
}

// Results that are accepted only when two workers agree. A result depends only on its request, so a
// mismatch means that a worker is faulty.

extension JobBoard {
  /// Whether another worker must confirm the job's result. Results of endpoints and external
  /// commands are not deterministic, so they cannot be confirmed.
  func mustBeConfirmed(_ entry: Entry) -> Bool {
    if !entry.unconfirmed.isEmpty { return true }
    guard let verification, !hasExternalEngine else { return false }
    return !entry.job.request.isFineTuning && !servers.isServed(entry.job.request.model)
      && verification.draws(entry.job.address)
  }

  /// Compares a result with those of other workers. If none matches, it is kept, and the job goes
  /// to one more worker.
  ///
  /// - Returns: whether the result is accepted.
  mutating func confirm(
    _ result: GenerationResult, _ report: JobReport, from worker: WorkerID, _ effects: inout Effects
  ) -> Bool {
    guard var entry = entries[report.job] else { return false }
    let known = entry.unconfirmed
    let agreeing = known.filter { $0.result.agrees(with: result) && $0.worker.name != worker.name }
    if !agreeing.isEmpty {
      let faulty = known.filter { !$0.result.agrees(with: result) }
      counts.duplicatesCompared += known.count
      counts.duplicatesDiffering += faulty.count
      for name in Set(faulty.map(\.worker.name)).sorted() {
        let others = Set(agreeing.map(\.worker.name) + [worker.name]).subtracting([name])
        effects.wrong.append(
          FaultyWorker(name: name, result: .job(report.job), confirmedBy: others.sorted()))
      }
      return true
    }
    // The worker may not have received the acknowledgment yet.
    if known.contains(where: { $0.worker.name == worker.name && $0.attempt == report.attempt }) {
      return false
    }
    effects.persist(.unconfirmed(report, from: worker))
    entry.unconfirmed.append(
      UnconfirmedResult(worker: worker, attempt: report.attempt, result: result))
    if entry.attempts == report.attempt { entry.holder = nil }
    entries[report.job] = entry
    requeue(after: report)
    return false
  }

  /// How often workers that disagree recompute their results, if there is no other worker to ask.
  private static let recomputationsMax = 7

  /// Resolves results that no worker can confirm.
  ///
  /// A single result is accepted. If results differ, every worker recomputes its own, which exposes
  /// an intermittent fault. If they keep differing, the job is quarantined: one of the workers is
  /// faulty, but it is unknown which.
  ///
  /// - Parameter workers: returns the names of the workers that may run a model's jobs.
  mutating func decideUnconfirmed(workers: (Digest) -> [String], _ effects: inout Effects) {
    for id in open.unconfirmable(by: workers) {
      guard let entry = entries[id], !acceptUnconfirmed(id, &effects) else { continue }
      if entry.recomputations == Self.recomputationsMax {
        quarantine(id, .disputed(Set(entry.unconfirmed.map(\.worker.name)).sorted()), &effects)
      } else {
        entries[id]?.recomputations += 1
        open.remove(id)
        putBack(id)
      }
    }
  }

  /// Ends a job with its unconfirmed result.
  /// - Returns: false if there is no result, or if the workers' results differ.
  mutating func acceptUnconfirmed(_ id: JobID, _ effects: inout Effects) -> Bool {
    guard let entry = entries[id], let first = entry.unconfirmed.first,
      entry.unconfirmed.allSatisfy({ $0.result.agrees(with: first.result) })
    else { return false }
    let report = JobReport(
      job: id, attempt: first.attempt, address: entry.job.address, outcome: .success(first.result))
    accept(report, from: first.worker, &effects)
    return true
  }

  /// Stops waiting for confirmations when they have been the only remaining work for a long time:
  /// the workers that could provide them may never do so.
  mutating func endOverdueConfirmations(at now: Moment, _ effects: inout Effects) {
    guard areOnlyConfirmationsLeft else { return confirmingSince = nil }
    let since = confirmingSince ?? now
    confirmingSince = since
    // The timeout shrinks each time, because the next phase may end the same way.
    guard now - since >= confirmationPatience / (1 << min(confirmationsMissed, 5)) else { return }
    confirmingSince = nil
    confirmationsMissed += 1
    for (id, entry) in entries.sorted(by: { $0.key < $1.key }) where !entry.unconfirmed.isEmpty {
      quarantine(id, .disputed(Set(entry.unconfirmed.map(\.worker.name)).sorted()), &effects)
    }
  }

  private var areOnlyConfirmationsLeft: Bool {
    counts.unsettled > 0 && open.haveResults
      && entries.values.allSatisfy { entry in
        switch entry.state {
        case .quarantined, .following: true
        case .awaitingLookUp, .waiting, .leased: !entry.unconfirmed.isEmpty
        }
      }
  }

  /// Enough for a worker that has to load the model first.
  private var confirmationPatience: Duration {
    let times = entries.values.filter { !$0.unconfirmed.isEmpty }.map { entry in
      (paces[PaceKey(worker: nil, model: entry.job.request.model)]?.usualPerToken ?? .zero)
        * max(entry.job.request.maxTokens, 1)
    }
    return max(timing.stuckAfter, times.max() ?? .zero) * 8
  }
}

extension JobBoard.Entry {
  /// Names of the workers that are not asked to confirm the existing results; nil if there are no
  /// results yet.
  var cannotConfirm: [String]? {
    if unconfirmed.isEmpty { return nil }
    let counts = Dictionary(unconfirmed.map { ($0.worker.name, 1) }, uniquingKeysWith: +)
    let answered = counts.filter { $0.value > recomputations }.keys
    return Set(answered + failedOn + stuckOn).sorted()
  }
}
