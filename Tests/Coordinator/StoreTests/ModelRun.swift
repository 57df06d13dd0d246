import ComdMessages

/// A minimal in-memory reference model that the real store is compared with.
struct ModelRun {
  enum State {
    case open
    case leased(to: WorkerID)
    case done(GenerationResult)
    case quarantined
    case discarded
  }

  struct ModelJob {
    var job: Job
    var givenTo: [String] = []
    var attempts: Int { givenTo.count }
    var state = State.open
    /// The worker on which each attempt failed.
    var failures: [Int: String] = [:]
    var ended: Set<Int> = []
    var unconfirmed: [UnconfirmedResult] = []

    var isUnfinished: Bool {
      switch state {
      case .open, .leased: true
      case .done, .quarantined, .discarded: false
      }
    }
  }

  struct ModelStep {
    var totals: StepTotals
    var isConfirmed = false
  }

  var phase = RunPhase.preparing
  var firstJobOfPhase = JobID(1)
  var jobs: [JobID: ModelJob] = [:]
  var results: [Digest: GenerationResult] = [:]
  var workingModels: Set<Digest> = []
  var trainings: [TrainingID: RestoredTraining] = [:]
  var steps: [TrainingID: [Int: ModelStep]] = [:]
  var present: [String: WorkerID] = [:]
  var joined: Set<String> = []

  mutating func apply(_ change: Change) {
    switch change {
    case .phase(let phase, let firstJob):
      self.phase = phase
      firstJobOfPhase = firstJob
    case .jobsCreated(let created):
      for job in created where jobs[job.id] == nil { jobs[job.id] = ModelJob(job: job) }
    case .leased(let id, let attempt, let worker):
      update(id) { job in
        guard attempt > job.attempts else { return }
        switch job.state {
        case .open, .leased:
          job.givenTo.append(worker.name)
          job.state = .leased(to: worker)
        case .done, .quarantined, .discarded: return
        }
      }
    case .accepted(let report, _):
      guard case .success(let result) = report.outcome else { return }
      if results[report.address] == nil { results[report.address] = result }
      finish(report.job, report.address)
      update(report.job) { $0.ended.insert(report.attempt) }
    case .reused(let id, let address): finish(id, address)
    case .failed(let report, let worker):
      update(report.job) { job in
        guard job.ended.insert(report.attempt).inserted else { return }
        job.failures[report.attempt] = worker.name
        if case .leased = job.state, job.attempts == report.attempt { job.state = .open }
      }
    case .duplicate: return
    case .unconfirmed(let report, let worker):
      guard case .success(let result) = report.outcome else { return }
      update(report.job) { job in
        job.ended.insert(report.attempt)
        job.unconfirmed.append(
          UnconfirmedResult(worker: worker, attempt: report.attempt, result: result))
        if case .leased = job.state, job.attempts == report.attempt { job.state = .open }
      }
    case .quarantined(let id):
      update(id) { job in
        if job.isUnfinished { job.state = .quarantined }
        job.unconfirmed = []
      }
    case .discarded(let id): update(id) { if $0.isUnfinished { $0.state = .discarded } }
    case .modelWorked(let model): workingModels.insert(model)
    case .trainingPlanned(let plan):
      if trainings[plan.training] == nil {
        trainings[plan.training] = RestoredTraining(
          plan: plan, attempt: 0, stepsCommitted: 0, lastTotals: nil, export: nil)
      }
    case .attemptOpened(let id, let attempt):
      update(id) { $0.attempt = max($0.attempt, attempt) }
    case .rolledBack(let id, let attempt, let toBeginning):
      update(id) {
        $0.attempt = max($0.attempt, attempt)
        $0.plan.rollbackGeneration = max($0.plan.rollbackGeneration, attempt)
        if toBeginning { $0.plan.checkpoint = nil }
      }
    case .stepConfirmed(let id, let step):
      steps[id]?[step]?.isConfirmed = true
      update(id) { _ in }
    case .stepCommitted(let id, let step, let totals):
      if totals.attempt >= steps[id]?[step]?.totals.attempt ?? 0 {
        steps[id, default: [:]][step] = ModelStep(totals: totals)
      }
      update(id) { _ in }
    case .shardSaved: break
    case .checkpointed(let id, let checkpoint):
      update(id) { training in
        guard checkpoint.step >= training.plan.checkpoint?.step ?? 0 else { return }
        training.plan.checkpoint = checkpoint
      }
    case .trainingFinished(let export): update(export.training) { $0.export = $0.export ?? export }
    case .workerJoined(let worker, _):
      present[worker.name] = worker
      joined.insert(worker.name)
    case .workerLeft(let worker, _):
      if present[worker.name] == worker { present[worker.name] = nil }
    // Compared with the simulation's store, by `SimulatedStoreTests`.
    case .workerBusy, .stepCost, .resultsUsed, .gradientsUsed, .distrusted: return
    }
  }

  private mutating func update(_ id: JobID, _ body: (inout ModelJob) -> Void) {
    guard var job = jobs[id] else { return }
    body(&job)
    jobs[id] = job
  }

  private mutating func update(_ id: TrainingID, _ body: (inout RestoredTraining) -> Void) {
    guard var training = trainings[id] else { return }
    body(&training)
    let steps = steps[id] ?? [:]
    training.stepsCommitted = steps.keys.max().map { $0 + 1 } ?? 0
    training.firstUnconfirmed = steps.filter { !$1.isConfirmed }.keys.min()
    let rollback = training.plan.rollbackGeneration
    let last = steps.filter { rollback == 0 || $1.totals.attempt > rollback }.keys.max()
    training.position = rollback == 0 ? nil : last.map { $0 + 1 } ?? training.plan.baseStep
    training.lastTotals = last.flatMap { steps[$0]?.totals }
    trainings[id] = training
  }

  private mutating func finish(_ id: JobID, _ address: Digest) {
    guard let result = results[address] else { return }
    update(id) { job in
      switch job.state {
      case .open, .leased, .quarantined: job.state = .done(result)
      case .done, .discarded: return
      }
    }
  }

  var restored: RestoredRun {
    let ofPhase = jobs.filter { $0.key >= firstJobOfPhase }.sorted { $0.key < $1.key }.map(\.value)
    return RestoredRun(
      phase: phase, jobs: ofPhase.compactMap { restored($0) },
      jobsDone: ofPhase.count { if case .done = $0.state { true } else { false } },
      jobsCreated: jobs.keys.max()?.number ?? 0,
      trainings: trainings.sorted { $0.key < $1.key }.map { _, training in
        var training = training
        training.workers = joined
        return training
      },
      workingModels: workingModels.sorted(), present: present.keys.sorted())
  }

  private func restored(_ job: ModelJob) -> RestoredJob? {
    let state: RestoredJob.State
    switch job.state {
    case .open: state = .open
    case .leased(let worker): state = .leased(to: worker)
    case .quarantined: state = .quarantined
    case .done, .discarded: return nil
    }
    return RestoredJob(
      job: job.job, givenTo: job.givenTo,
      failedOn: job.failures.sorted { $0.key < $1.key }.map(\.value), state: state,
      unconfirmed: job.unconfirmed.sorted { $0.attempt < $1.attempt })
  }
}
