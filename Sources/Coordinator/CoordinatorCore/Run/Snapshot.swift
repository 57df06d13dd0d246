import Distillation
public import Domain

/// The state of a run for status, dashboard and metrics. It is a plain value, so readers never
/// touch the machine.
public struct Snapshot: Hashable, Sendable {
  public var run: String
  public var phase: RunPhase
  public var iterations: Int
  public var isPaused: Bool
  public var jobs: JobCounts
  public var pools: PoolCounts
  /// Jobs that end per second, averaged over the latest reports; nil if unknown.
  public var jobsPerSecond: Double?
  /// Estimated time to the end of the present phase; nil if unknown.
  public var remaining: Duration?
  public var assessment: AssessmentCounts
  public var training: TrainingSnapshot?
  /// Sorted by name.
  public var workers: [WorkerSnapshot]
  /// Why workers left that have not come back, by name.
  public var departures: [String: Departure]
  public var evaluations: [EvaluationScore]
  /// Current failures.
  public var troubles: [Trouble]
  /// Why the run gave up.
  public var failure: RunFailure?
  /// Factor on the allowed silence of workers; above 1 after the coordinator itself was stalled.
  public var patience: Double
}

public struct PoolCounts: Hashable, Sendable {
  public var tuning: Int
  public var cache: Int
  public var answered: Int
  /// Instructions that are not used, because their teacher answer was set aside.
  public var leftOut: Int
}

public struct AssessmentCounts: Hashable, Sendable {
  public var judged = 0
  public var unjudged = 0
  public var difficult = 0
}

public struct TrainingSnapshot: Hashable, Sendable {
  public var training: TrainingID
  /// That the present state has; after a rollback fewer than were committed.
  public var steps: Int
  public var stepsTotal: Int
  public var epoch: UInt64
  public var loss: Double?
  public var members: [WorkerID]
  public var doing: TrainingActivity
}

public enum TrainingActivity: Hashable, Sendable, CustomStringConvertible {
  case waiting(QuorumWait)
  /// `awaited`: members that have not voted yet. `patience`: the time limit of the step, from its
  /// opening.
  case stepping(step: Int, epoch: UInt64, awaited: [WorkerID], patience: Duration)
  case exporting
  case finished

  public var description: String {
    switch self {
    case .waiting(let reason): "waiting: \(reason)"
    case .stepping(let step, let epoch, let awaited, let patience):
      "step \(step), epoch \(epoch); waits for the \(awaited.count == 1 ? "vote" : "votes") of "
        + "\(text(of: awaited)), \(text(of: patience)) at most"
    case .exporting: "saving the student"
    case .finished: "finished"
    }
  }
}

public struct WorkerSnapshot: Hashable, Sendable {
  public enum Health: String, Hashable, Sendable { case alive, suspect, draining }
  public var id: WorkerID
  public var health: Health
  public var silence: Duration
  public var threads: Int
  public var memoryBytes: Int64
  public var kernelSet: String
  public var holding: Int
  public var capacity: Int
  public var accepted: Int
  public var busyMilliseconds: Int64
  public var trainingStatus: TrainingStatus?
  public var reason: WorkerReason
  /// In its own words; empty if it says nothing.
  public var activity: String
  /// How fast it computes, compared with the median of the workers that do the same.
  public var speed: Double?
}

extension RunMachine {
  public var phase: RunPhase { state.phase }
  /// Results that workers have sent since the coordinator started.
  public var acceptedResults: Int { board.counts.accepted }

  public func snapshot(at moment: Moment) -> Snapshot {
    let rate = rates.perSecond
    var jobs = board.counts
    let coming = backlog.count + judgementsToCome
    jobs.unsettled += coming
    jobs.waiting += coming
    return Snapshot(
      run: settings.run, phase: state.phase, iterations: settings.method.iterations,
      isPaused: isPaused, jobs: jobs, pools: poolCounts, jobsPerSecond: rate,
      remaining: isPaused ? nil : remaining(rate), assessment: state.assessmentCounts,
      training: training?.snapshot, workers: workers,
      departures: departures.filter { membership.members[$0.key] == nil },
      evaluations: state.evaluations,
      troubles: troubles, failure: failure, patience: clock.patience)
  }

  private var poolCounts: PoolCounts {
    PoolCounts(
      tuning: state.pools.tuning.count, cache: state.pools.cache.count,
      answered: state.teacherAnswers.count - state.answersUnavailable,
      leftOut: state.answersUnavailable)
  }

  private var workers: [WorkerSnapshot] {
    let speeds = speeds
    return membership.names.compactMap { membership.members[$0] }.map { member in
      WorkerSnapshot(
        id: member.id,
        health: member.draining ? .draining : member.health == .alive ? .alive : .suspect,
        silence: clock.now - member.heardAt, threads: member.hello.threads,
        memoryBytes: member.hello.memoryBytes, kernelSet: member.hello.kernelSet,
        holding: board.heldCount(member.id), capacity: member.capacity,
        accepted: member.accepted, busyMilliseconds: member.busyMilliseconds,
        trainingStatus: training?.participants[member.id]?.trainingStatus,
        reason: reason(ofWorker: member.id.name), activity: member.activity,
        speed: speeds[member.id])
    }
  }

  /// Of workers that train, and of those that have the same model in memory, each as a multiple of
  /// their median.
  private var speeds: [WorkerID: Double] {
    let groups: [[WorkerID: Double]]
    if let training, !state.trainingDone {
      groups = [training.participants.compactMapValues(\.pace)]
    } else {
      let members = membership.members.values.filter { $0.lastModel != nil }
      groups = Dictionary(grouping: members, by: \.lastModel).map { model, members in
        let times = members.map { member in
          (member.id, model.flatMap { board.usualPerToken(of: $0, on: member.id.name) })
        }
        return Dictionary(times, uniquingKeysWith: { $1 }).compactMapValues { $0.map(seconds) }
      }
    }
    var speeds: [WorkerID: Double] = [:]
    for times in groups where times.count > 1 {
      let median = times.values.sorted()[(times.count - 1) / 2]
      for (worker, time) in times where time > 0 { speeds[worker] = median / time }
    }
    return speeds
  }

  private func remaining(_ rate: Double?) -> Duration? {
    if let training, !state.trainingDone {
      let ranks = training.ranksMaxNow
      return training.patience.expected(ranksMax: ranks).map {
        $0 * (training.plan.stepsTotal - training.position)
      }
    }
    guard let rate, rate > 0 else { return nil }
    return .seconds(Double(board.counts.unsettled + backlog.count + judgementsToCome) / rate)
  }

  /// Each answer of a student that is still to come will be judged in both orders.
  private var judgementsToCome: Int {
    guard case .assessing = state.phase, settings.scores != .agreement else { return 0 }
    let answers = board.entries.values.count { entry in
      guard case .studentAnswer = entry.job.purpose else { return false }
      if case .quarantined = entry.state { return false }
      return true
    }
    return PresentationOrder.allCases.count * (backlog.count + answers)
  }
}

extension TrainingMachine {
  /// Number of virtual ranks of the busiest member in the present or next step.
  var ranksMaxNow: Int {
    if case .stepping(let round) = mode { return round.ranksMax }
    let workers = max(1, participants.count)
    return (plan.recipe.virtualRanks + workers - 1) / workers
  }

  var snapshot: TrainingSnapshot {
    var members: [WorkerID] = []
    let doing: TrainingActivity
    switch mode {
    case .between: doing = .waiting(waiting ?? .nobodyReady(preparing: []))
    case .stepping(let round):
      members = round.plan.members.map(\.worker)
      doing = .stepping(
        step: round.plan.step, epoch: round.plan.epoch,
        awaited: round.voters.filter { round.votes[$0] == nil },
        patience: round.deadline - round.openedAt)
    case .exporting: doing = .exporting
    case .finished: doing = .finished
    }
    return TrainingSnapshot(
      training: plan.training, steps: position, stepsTotal: plan.stepsTotal,
      epoch: epoch, loss: lastLoss, members: members, doing: doing)
  }
}
