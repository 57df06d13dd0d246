public import ComdMessages

public enum TrainingActivity: Hashable, Sendable, CustomStringConvertible {
  case waiting(QuorumWait)
  /// `awaited`: members that have not voted yet. `patience`: the time limit of the step, from its
  /// opening.
  case stepping(step: Int, attempt: UInt64, awaited: [WorkerID], patience: Duration)
  case exporting
  case finished

  public var description: String {
    switch self {
    case .waiting(let reason): "waiting: \(reason)"
    case .stepping(let step, let attempt, let awaited, let patience):
      "step \(step), attempt \(attempt); waiting for the \(awaited.count == 1 ? "vote" : "votes") "
        + "of \(text(of: awaited)) (timeout \(text(of: patience)))"
    case .exporting: "saving the student"
    case .finished: "finished"
    }
  }
}

extension RunMachine {
  /// Results that workers have sent since the coordinator started.
  public var acceptedResults: Int { scheduler.board.counts.accepted }

  /// The state machine's part of the status; `ClusterLoop.status` adds the rest.
  public func status() -> StatusReport {
    let rate = rates.perSecond
    let jobs = scheduler.board.counts
    let away = scheduler.departures.filter { scheduler.registry.workers[$0.key] == nil }.sorted {
      $0.key < $1.key
    }
    return StatusReport(
      run: settings.run, phase: phase.name,
      paused: scheduler.isPaused,
      jobs: StatusReport.Jobs(
        waiting: scheduler.board.open.count + outlook.toCome, leased: jobs.leased,
        done: jobs.settled, quarantined: jobs.quarantined, speculated: jobs.speculated,
        reassigned: jobs.reassigned),
      jobsPerSecond: rate, etaSeconds: scheduler.isPaused ? nil : remaining(rate)?.inSeconds,
      training: training?.status, workers: workers,
      away: away.prefix(StatusReport.awayMax).map {
        StatusReport.Absent(name: $0.key, doing: "has left: \($0.value)")
      },
      waitingFor: explain(.phase).description, troubles: troubles.map(\.description))
  }

  private var workers: [StatusReport.Worker] {
    let speeds = speeds
    return scheduler.registry.all.map { worker in
      var doing = [reason(ofWorker: worker.id.name).description, worker.activity]
      if let speed = speeds[worker.id], speed < 0.5 {
        doing.append("computes \(rounded(1 / speed, 1)) times slower than the others")
      }
      return StatusReport.Worker(
        name: worker.id.name, incarnation: String(worker.id.incarnation, radix: 16),
        health: worker.draining ? "draining" : worker.isSuspect ? "suspect" : "alive",
        silentSeconds: (scheduler.clock.now - worker.heardAt).inSeconds,
        threads: worker.hello.threads,
        holding: scheduler.board.heldCount(worker.id), accepted: worker.accepted,
        busySeconds: Double(worker.busyMilliseconds) / 1000, memoryBytes: worker.hello.memoryBytes,
        doing: doing.filter { !$0.isEmpty }.joined(separator: "; "),
        speed: speeds[worker.id].map { rounded($0, 2) }, isEndpoint: !worker.hello.served.isEmpty)
    }
  }

  /// Each worker's speed relative to the median of its peers: the workers that train, or that have
  /// the same model loaded.
  private var speeds: [WorkerID: Double] {
    let groups: [[WorkerID: Double]]
    if let training {
      groups = [training.participants.compactMapValues(\.pace)]
    } else {
      let members = scheduler.registry.workers.values.filter { $0.lastModel != nil }
      groups = Dictionary(grouping: members, by: \.lastModel).map { model, members in
        let times = members.map { member in
          (member.id, model.flatMap { scheduler.board.usualPerToken(of: $0, on: member.id.name) })
        }
        return Dictionary(times, uniquingKeysWith: { $1 }).compactMapValues { $0?.inSeconds }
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
    if let training {
      let ranks = training.ranksMaxNow
      return training.patience.expected(ranksMax: ranks).map {
        $0 * (training.stepsTotal - training.position)
      }
    }
    guard let rate, rate > 0 else { return nil }
    return .seconds(
      Double(scheduler.board.counts.unsettled + outlook.toCome) / rate)
  }
}

extension TrainingMachine {
  /// Number of virtual ranks of the busiest member in the present or next step.
  var ranksMaxNow: Int {
    if case .stepping(let round) = mode { return round.ranksMax }
    let workers = max(1, participants.count)
    return (plan.arguments.virtualRanks + workers - 1) / workers
  }

  var activity: TrainingActivity {
    switch mode {
    case .between: .waiting(waiting ?? .nobodyReady(preparing: []))
    case .stepping(let round):
      .stepping(
        step: round.plan.step, attempt: round.plan.attempt,
        awaited: round.voters.filter { round.votes[$0] == nil },
        patience: round.deadline - round.openedAt)
    case .exporting: .exporting
    case .finished: .finished
    }
  }

  fileprivate var status: StatusReport.Training {
    let members: [StepMember] =
      if case .stepping(let round) = mode { round.plan.members } else { [] }
    return StatusReport.Training(
      name: plan.training.name, steps: position, stepsTotal: stepsTotal, loss: lastLoss,
      members: members.map(\.worker.name), doing: activity.description,
      epochSteps: plan.arguments.stopsEarly ? plan.epochSteps : nil,
      workersMax: plan.arguments.workersMax)
  }
}
