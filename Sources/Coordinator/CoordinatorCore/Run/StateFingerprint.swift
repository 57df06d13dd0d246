import Distillation
import Domain

/// Numbers that describe a machine's state. They are equal for two machines that have handled the
/// same events.
public struct StateFingerprint: Hashable, Sendable {
  /// One for each of `names`.
  public var values: [UInt64]

  public init(values: [UInt64]) { self.values = values }

  /// What each value is.
  public static let names = [
    "phase", "iteration", "paused", "jobs created", "jobs unsettled", "jobs waiting",
    "jobs leased", "jobs settled", "results accepted", "results reused", "failures",
    "jobs quarantined", "jobs reassigned", "jobs speculated", "duplicates compared",
    "duplicates differing", "jobs to come", "workers", "worker identities", "training participants",
    "step attempt", "steps committed", "next step", "effects",
  ]

  /// The first value that differs from the recorded run; nil if all are equal.
  ///
  /// - Parameter run: the fingerprint that was recorded during the run.
  public func difference(fromRun run: StateFingerprint) -> String? {
    guard values.count == run.values.count, values.count == Self.names.count else {
      return "the fingerprint has another length"
    }
    for (name, (mine, its)) in zip(Self.names, zip(values, run.values)) where mine != its {
      return "\(name): \(its) in the run, \(mine) in the replay"
    }
    return nil
  }
}

extension RunMachine {
  /// - Parameter effects: the hash of all effects since this machine was made.
  public func fingerprint(effects: EffectsHash) -> StateFingerprint {
    let (phase, iteration) = state.phase.numbers
    let counts = scheduler.board.counts
    var workers = EffectsHash()
    for worker in scheduler.registry.ids { workers.combine(0, worker.incarnation) }
    let small = [
      phase, iteration, scheduler.isPaused ? 1 : 0, Int(scheduler.board.created), counts.unsettled,
      scheduler.board.open.count, counts.leased, counts.settled, counts.accepted, counts.reused,
      counts.failures, counts.quarantined, counts.reassigned, counts.speculated,
      counts.duplicatesCompared, counts.duplicatesDiffering, backlog.count,
      scheduler.registry.names.count,
    ]
    let training = [
      UInt64(training?.participants.count ?? 0), training?.attempt ?? 0,
      UInt64(training?.committed ?? 0), UInt64(training?.position ?? 0),
    ]
    return StateFingerprint(
      values: small.map { UInt64(bitPattern: Int64($0)) } + [workers.value] + training
        + [effects.value])
  }
}

/// A running hash of all effects in order: who was given which job, what was stored, what was
/// requested. It is the same in every process.
///
/// It covers some ids and numbers, but no texts, so it costs little compared to the decisions.
public struct EffectsHash: Hashable, Sendable {
  public private(set) var value = fnv1aBasis

  public init() {}

  public mutating func combine(_ effects: [Effect]) {
    for effect in effects {
      switch effect {
      case .persist(let change): combine(change)
      case .send(let worker, let message):
        combine(1, worker.incarnation)
        combine(message)
      case .request(let request): combine(request)
      case .note: combine(2)
      }
    }
  }

  /// - Parameter kind: any number that no other case below has.
  mutating func combine(_ kind: UInt64, _ word: UInt64 = 0, _ first: Int = 0, _ second: Int = 0) {
    func mix(_ word: UInt64) {
      // FNV-1a over words instead of bytes; the rotation carries high bits into the low ones.
      value = (value ^ word) &* 0x100_0000_01b3
      value = value << 29 | value >> 35
    }
    mix(kind)
    mix(word)
    mix(UInt64(truncatingIfNeeded: first))
    mix(UInt64(truncatingIfNeeded: second))
  }

  private mutating func combine(_ kind: UInt64, _ worker: WorkerID, _ report: JobReport) {
    combine(kind, worker.incarnation, Int(report.job.number), report.attempt)
  }

  private mutating func combine(_ change: Change) {
    switch change {
    case .phase(let phase): combine(10, 0, phase.numbers.phase, phase.numbers.iteration)
    case .instructionsAdded(let added, _): combine(11, 0, added.count)
    case .jobsCreated(let jobs): for job in jobs { combine(12, job.address.words.0) }
    case .leased(let job, let attempt, let worker):
      combine(13, worker.incarnation, Int(job.number), attempt)
    case .accepted(let report, let worker): combine(14, worker, report)
    case .reused(let job, _): combine(15, 0, Int(job.number))
    case .failed(let report, let worker): combine(16, worker, report)
    case .duplicate(let report, let worker, let equal): combine(equal ? 17 : 18, worker, report)
    case .quarantined(let job): combine(19, 0, Int(job.number))
    case .assessed(let id, _, _): combine(20, 0, Int(id.number))
    case .proposed(let id, _, _): combine(21, 0, Int(id.number))
    case .trainingPlanned(let plan): combine(22, plan.dataset.words.0, plan.stepsTotal)
    case .attemptOpened(_, let attempt): combine(23, attempt)
    case .rolledBack(_, let attempt, let toBeginning): combine(34, attempt, toBeginning ? 1 : 0)
    case .stepCommitted(_, let step, let totals):
      combine(24, totals.attempt ^ totals.loss.bitPattern ^ totals.sumOfSquares.bitPattern, step)
    case .stepCost(_, let attempt, let cost): combine(36, attempt, cost.tokensRead)
    case .stepConfirmed(_, let step): combine(35, 0, step)
    case .shardSaved(_, let step, let saved):
      combine(31, saved.weights.words.0 ^ saved.moments.words.0, step)
    case .checkpointed(_, let checkpoint): combine(25, checkpoint.state.words.0)
    case .trainingFinished(let export): combine(26, export.weights.words.0)
    case .evaluated(let score): combine(27, 0, score.items, score.correct)
    case .workerJoined(let worker, _): combine(28, worker.incarnation)
    case .workerLeft(let worker, _): combine(29, worker.incarnation)
    case .workerBusy(let worker, let time): combine(30, worker.incarnation, Int(time))
    case .unconfirmed(let report, let worker): combine(32, worker, report)
    case .distrusted: combine(33)
    case .discarded(let job): combine(37, 0, Int(job.number))
    }
  }

  private mutating func combine(_ message: CoordinatorMessage) {
    switch message {
    case .welcome: combine(40)
    case .refused: combine(41)
    case .helloWanted: combine(42)
    case .assign(let all): for one in all { combine(43, 0, Int(one.job.number), one.attempt) }
    case .acknowledge(let attempts): combine(44, 0, attempts.count)
    case .cancel(let jobs): for job in jobs { combine(45, 0, Int(job.number)) }
    case .prepareTraining(let plan): combine(46, 0, plan.baseStep)
    case .openStep(let plan): combine(47, plan.attempt, plan.members.count)
    case .commitStep(_, let step, let totals, let isSaved):
      combine(48, totals.attempt, step, isSaved ? 1 : 0)
    case .testLinks: combine(49)
    case .export: combine(50)
    case .endTraining: combine(51)
    case .drain: combine(52)
    }
  }

  private mutating func combine(_ request: Request) {
    switch request {
    case .lookUp(let queries): combine(60, 0, queries.count)
    case .recall(let report, let worker): combine(61, worker, report)
    case .buildDataset(let training): combine(62, 0, training.iteration)
    case .writeManifest(let training, let step, let shards):
      combine(65, UInt64(training.iteration), step, shards.count)
    case .scoreEvaluation(_, let set, let iteration): combine(63, 0, set, iteration)
    case .probe(let iteration, let failed): combine(69, 0, iteration, failed.count)
    case .finish: combine(64)
    case .fail: combine(66)
    case .startAgain: combine(67)
    case .importInstructions(let decisions): combine(68, 0, decisions.count)
    }
  }
}
