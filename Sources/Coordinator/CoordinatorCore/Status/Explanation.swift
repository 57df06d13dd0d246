public import ComdMessages

/// The subjects of `comd explain`.
public enum ExplanationSubject: Hashable, Sendable {
  case phase
  case job(JobID)
  /// The unfinished job for an instruction.
  case question(InstructionID)
  case worker(String)
}

/// An answer of `comd explain`: typed reasons with a readable description.
public enum Explanation: Hashable, Sendable, CustomStringConvertible {
  case phase(RunPhase, [PhaseReason])
  /// `subject` says what the job is about. It is nil for a job that is over or unknown.
  case job(JobID, JobReason, subject: String?)
  /// The instruction has no unfinished job.
  case quietQuestion(InstructionID, RunPhase)
  case worker(String, WorkerReason)

  public var description: String {
    switch self {
    case .phase(let phase, let reasons):
      "\(phase.title): " + reasons.map(\.description).joined(separator: "; ")
    case .job(let job, let reason, let subject):
      "\(job)" + (subject.map { " (\($0))" } ?? "") + ": \(reason)"
    case .quietQuestion(let id, let phase):
      "instruction \(id.number): no job is pending for it in phase \(phase.title)"
    case .worker(let name, let reason): "\(name): \(reason)"
    }
  }
}

/// What a phase waits for.
public enum PhaseReason: Hashable, Sendable, CustomStringConvertible {
  case inputNotRead
  case paused
  case noWorkers
  case jobs(waiting: Int, leased: Int)
  /// No worker has an external fine-tuning command.
  case noTrainer
  /// The recipe is computing, for example training samples or scores.
  case recipeAtWork
  case training(TrainingID, TrainingActivity)
  case finished
  /// A failure that is retried, perhaps on another worker.
  case trouble(Trouble)
  case aborted(RunFailure)

  public var description: String {
    switch self {
    case .inputNotRead: "models and data are being read"
    case .paused: "the run is paused: continue it with `comd resume`"
    case .noWorkers: "no worker is connected: start one with its access file"
    case .jobs(let waiting, let leased): "\(waiting) jobs queued, \(leased) running"
    case .noTrainer: "no connected worker can fine-tune: start one with --engine"
    case .recipeAtWork: "the coordinator is working on the results so far"
    case .training(_, let activity): activity.description
    case .finished: "the run is over"
    case .trouble(let trouble): trouble.description
    case .aborted(let failure): failure.description
    }
  }
}

/// Where a job is and why.
public enum JobReason: Hashable, Sendable, CustomStringConvertible {
  case unknown
  /// It has its result, or its phase is over.
  case ended
  case lookedUp
  case paused
  case noWorkers
  /// Other jobs are ahead of it.
  case queued(position: String, failedOn: [String])
  case leased(to: WorkerID, attempt: Int, listed: Bool, since: Duration)
  /// The first worker is late, so a second one was given the job as well.
  case speculated(first: WorkerID, since: Duration, second: WorkerID, secondSince: Duration)
  case following(JobID)
  case quarantined(QuarantineReason)

  public var description: String {
    switch self {
    case .unknown: "no such job"
    case .ended: "it has ended; the store has its result"
    case .lookedUp: "its request is being looked up in the result cache"
    case .paused: "waiting: the run is paused"
    case .noWorkers: "waiting: no worker can take jobs now"
    case .queued(let position, let failedOn):
      "waiting \(position)"
        + (failedOn.isEmpty ? "" : "; failed on " + failedOn.joined(separator: ", "))
    case .leased(let worker, let attempt, let listed, let since):
      "running on \(worker) as attempt \(attempt) for \(text(of: since))"
        + (listed ? "" : "; the worker has not confirmed it yet")
    case .speculated(let first, let since, let second, let secondSince):
      "running on \(first) for \(text(of: since)), and also on \(second) for "
        + "\(text(of: secondSince)), because the first one was late"
    case .following(let job): "has the same request as \(job) and will share its result"
    case .quarantined(let reason): "quarantined: \(reason)"
    }
  }
}

/// What a worker is doing, or why it is idle.
public enum WorkerReason: Hashable, Sendable, CustomStringConvertible {
  case unknown
  case left(Departure)
  case revoked
  case silent(Duration)
  case disconnected(Duration)
  case draining(holding: Int)
  case paused
  /// It never confirmed the jobs that it was given.
  case heldBack(Duration)
  /// Recent jobs failed on it, through no fault of their own.
  case avoided(waiting: Int)
  case noCredit(holding: Int)
  case working(holding: Int)
  case training(
    TrainingID, TrainingStatus?, suspension: String?, excluded: Bool, unreachable: [String])
  case nothingToDo

  public var description: String {
    switch self {
    case .unknown: "no worker of this name has connected since the coordinator was started"
    case .left(let departure): "has left: \(departure)"
    case .revoked: "its key is revoked"
    case .silent(let duration): "silent for \(text(of: duration))"
    case .disconnected(let duration):
      "its connection ended \(text(of: duration)) ago; it may come back"
    case .draining(let holding): "is draining; it still holds \(holding) jobs"
    case .paused: "the run is paused"
    case .heldBack(let duration):
      "did not confirm the jobs it was assigned; retrying in \(text(of: duration))"
    case .avoided(let waiting):
      "gets no jobs for now, because its last ones failed; \(waiting) jobs are queued"
    case .noCredit(let holding): "holds \(holding) jobs and is at capacity"
    case .working(let holding): "holds \(holding) jobs"
    case .training(let training, let trainingStatus, let suspension, let excluded, let unreachable):
      "\(training): " + (trainingStatus.map(text(of:)) ?? "waiting for its status")
        + (excluded ? "; excluded: its sums were wrong" : "")
        + unreachable.map { "; \($0). Is the port open?" }.joined()
        + (suspension.map { "; excluded for \($0)" } ?? "")
    case .nothingToDo: "idle: no jobs are queued"
    }
  }
}

extension RunMachine {
  /// Why a phase or job is waiting, or what a worker is doing.
  public func explain(_ subject: ExplanationSubject) -> Explanation {
    switch subject {
    case .phase: .phase(phase, phaseReasons)
    case .job(let job): explain(job)
    case .question(let id): explain(id)
    case .worker(let name): .worker(name, reason(ofWorker: name))
    }
  }

  private func explain(_ job: JobID) -> Explanation {
    .job(
      job, scheduler.reason(of: job), subject: scheduler.board.entries[job].map { text(of: $0.job) }
    )
  }

  private func explain(_ question: InstructionID) -> Explanation {
    let jobs = scheduler.board.entries.values.lazy.map(\.job).filter {
      $0.label.array.unit == .instruction && $0.label.index == question.number
    }
    return jobs.map(\.id).min().map(explain) ?? .quietQuestion(question, phase)
  }

  private var phaseReasons: [PhaseReason] {
    if let failure { return [.aborted(failure)] }
    guard restored == nil else { return [.inputNotRead] }
    if phase == .finished { return [.finished] }
    let board = scheduler.board
    var reasons: [PhaseReason] = []
    if scheduler.isPaused { reasons.append(.paused) }
    if scheduler.registry.names.isEmpty { reasons.append(.noWorkers) }
    if let training {
      reasons.append(.training(training.plan.training, training.activity))
    } else if board.isSettled, outlook.unsubmitted == 0 {
      reasons.append(.recipeAtWork)
    } else {
      reasons.append(
        .jobs(waiting: board.open.count + outlook.unsubmitted, leased: board.counts.leased))
    }
    let hasTrainer = scheduler.registry.names.contains {
      board.servers.mayCompute(ExternalFineTuning.model, $0)
    }
    if !hasTrainer, !board.open.isEmpty,
      board.entries.values.contains(where: \.job.request.isFineTuning)
    {
      reasons.append(.noTrainer)
    }
    return reasons + troubles.map { .trouble($0) }
  }

  func reason(ofWorker name: String) -> WorkerReason {
    if scheduler.registry.revoked.contains(name) { return .revoked }
    guard let member = scheduler.registry.workers[name] else {
      return scheduler.departures[name].map { .left($0) } ?? .unknown
    }
    let holding = scheduler.board.heldCount(member.id)
    let now = scheduler.clock.now
    if let cut = member.disconnectedAt { return .disconnected(now - cut) }
    if member.isSuspect { return .silent(now - member.heardAt) }
    if member.draining { return .draining(holding: holding) }
    if let training, member.hello.served.isEmpty {
      let participant = training.participants[member.id]
      // A worker that was late or failed has no pace until it is measured again.
      let why = participant?.pace == nil ? "it was late or failed" : "others are faster without it"
      let record = training.record(of: member.id)
      let suspension = record.suspendedUntil.flatMap { end in
        end > now ? "\(text(of: end - now)): \(why)" : nil
      }
      return .training(
        training.plan.training, participant?.trainingStatus, suspension: suspension,
        excluded: record.isExcluded,
        unreachable: training.brokenLinks(of: member.id))
    }
    if scheduler.isPaused { return .paused }
    if member.heldBackUntil > now { return .heldBack(member.heldBackUntil - now) }
    if holding > 0 {
      return holding >= member.capacity ? .noCredit(holding: holding) : .working(holding: holding)
    }
    if member.capacity == 0 { return .noCredit(holding: 0) }
    let isAvoided = scheduler.board.workersToAvoid(at: now).values.contains { $0.contains(name) }
    return isAvoided && !scheduler.board.open.isEmpty
      ? .avoided(waiting: scheduler.board.open.count) : .nothingToDo
  }
}

extension Scheduler {
  fileprivate func reason(of job: JobID) -> JobReason {
    guard let entry = board.entries[job] else {
      return (1..<board.created + 1).contains(job.number) ? .ended : .unknown
    }
    switch entry.state {
    case .awaitingLookUp: return .lookedUp
    case .waiting:
      if isPaused { return .paused }
      let anyTaker = registry.names.contains { mayTakeJobs($0, at: clock.now) }
      guard anyTaker else { return .noWorkers }
      if board.isSuspect(job) {
        let pause = entry.aloneFrom - clock.now
        return .queued(
          position: "for an idle worker: \(entry.lostWith) workers were lost while running it"
            + (pause > .zero ? "; retrying in \(text(of: pause))" : ""),
          failedOn: entry.failedOn)
      }
      if !entry.unconfirmed.isEmpty {
        let names = entry.unconfirmed.map(\.worker.name).joined(separator: " and ")
        return .queued(
          position: "for another worker to confirm the result from \(names)",
          failedOn: entry.failedOn)
      }
      let home =
        board.fineTuningHome.map { "for \($0.worker), which has its checkpoints" }
        ?? board.open.home(of: job).map { "for \($0), which has its image" }
      return .queued(
        position: home ?? "for any worker; \(board.open.count) jobs are queued",
        failedOn: entry.failedOn)
    case .leased:
      let leases = board.leases(of: job)
      guard let first = leases.first else { return .unknown }
      if let second = leases.dropFirst().first {
        return .speculated(
          first: first.worker, since: clock.now - first.since, second: second.worker,
          secondSince: clock.now - second.since)
      }
      return .leased(
        to: first.worker, attempt: first.attempt, listed: first.listed,
        since: clock.now - first.since)
    case .following(let other): return .following(other)
    case .quarantined(let reason): return .quarantined(reason)
    }
  }
}
