import Domain

/// A minimal in-memory reference model that the real store is compared with.
struct ModelRun {
  enum State {
    case open
    case leased(to: WorkerID)
    case done(GenerationResult)
    case quarantined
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
  }

  struct ModelStep {
    var totals: StepTotals
    var isConfirmed = false
  }

  var phase = RunPhase.preparing
  var instructions: [InstructionID: (Instruction, Int)] = [:]
  var jobs: [JobID: ModelJob] = [:]
  var results: [Digest: GenerationResult] = [:]
  var assessments: [[Int64]: RestoredRun.AssessedInstruction] = [:]
  var proposals: [[Int64]: RestoredRun.Proposal] = [:]
  var trainings: [TrainingID: RestoredTraining] = [:]
  var steps: [TrainingID: [Int: ModelStep]] = [:]
  var evaluations: [String: EvaluationScore] = [:]
  var present: [String: WorkerID] = [:]
  var joined: Set<String> = []

  mutating func apply(_ change: Change) {
    switch change {
    case .phase(let phase): self.phase = phase
    case .instructionsAdded(let added, let iteration):
      for instruction in added where instructions[instruction.id] == nil {
        instructions[instruction.id] = (instruction, iteration)
      }
    case .jobsCreated(let created):
      for job in created where jobs[job.id] == nil { jobs[job.id] = ModelJob(job: job) }
    case .leased(let id, let attempt, let worker):
      update(id) { job in
        guard attempt > job.attempts else { return }
        switch job.state {
        case .open, .leased:
          job.givenTo.append(worker.name)
          job.state = .leased(to: worker)
        case .done, .quarantined: return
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
        if case .done = job.state { return }
        job.state = .quarantined
        job.unconfirmed = []
      }
    case .assessed(let instruction, let iteration, let assessment):
      assessments[[Int64(iteration), instruction.number]] = RestoredRun.AssessedInstruction(
        instruction: instruction, iteration: iteration, assessment: assessment)
    case .proposed(let source, let iteration, let outcome):
      proposals[[Int64(iteration), source.number]] = RestoredRun.Proposal(
        from: source, iteration: iteration, outcome: outcome)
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
    case .trainingFinished(let export): update(export.training) { $0.export = export }
    case .evaluated(let score):
      evaluations["\(score.iteration) \(score.set) \(score.subject)"] = score
    case .workerJoined(let worker, _):
      present[worker.name] = worker
      joined.insert(worker.name)
    case .workerLeft(let worker, _):
      if present[worker.name] == worker { present[worker.name] = nil }
    // Compared with the simulation's store, by `FaultyWorkerTests`.
    case .workerBusy, .stepCost, .distrusted, .discarded: return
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
      if case .done = job.state { return }
      job.state = .done(result)
    }
  }

  var restored: RestoredRun {
    let iteration: Int =
      switch phase {
      case .preparing, .bootstrapping, .pretraining: 0
      case .answering(let iteration), .probing(let iteration), .fineTuning(let iteration),
        .evaluating(let iteration),
        .selecting(let iteration), .assessing(let iteration), .augmenting(let iteration):
        iteration
      case .checkingJudge: 1
      case .finished: Int.max
      }
    let pool = instructions.values.sorted { $0.0.id < $1.0.id }
    let used = jobs.values.filter { isUsed($0, in: iteration) }.sorted { $0.job.id < $1.job.id }
    return RestoredRun(
      phase: phase, instructions: pool.map(\.0), tuningIteration: pool.map(\.1),
      jobs: used.compactMap { restored($0) },
      ended: used.compactMap { job in
        guard case .done(let result) = job.state else { return nil }
        return EndedJob(
          id: job.job.id, purpose: job.job.purpose, text: result.text,
          isTruncated: result.stop.isTruncated)
      },
      jobsCreated: jobs.keys.max()?.number ?? 0,
      assessments: assessments.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value),
      proposals: proposals.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map(\.value),
      trainings: trainings.sorted { $0.key < $1.key }.map { _, training in
        var training = training
        training.workers = joined
        return training
      },
      evaluations: evaluations.values.sorted {
        ($0.iteration, $0.set, $0.subject) < ($1.iteration, $1.set, $1.subject)
      }, present: present.keys.sorted())
  }

  private func restored(_ job: ModelJob) -> RestoredJob? {
    let state: RestoredJob.State
    switch job.state {
    case .open: state = .open
    case .leased(let worker): state = .leased(to: worker)
    case .quarantined: state = .quarantined
    case .done: return nil
    }
    return RestoredJob(
      job: job.job, givenTo: job.givenTo,
      failedOn: job.failures.sorted { $0.key < $1.key }.map(\.value), state: state,
      unconfirmed: job.unconfirmed.sorted { $0.attempt < $1.attempt })
  }

  private func isUsed(_ job: ModelJob, in iteration: Int) -> Bool {
    switch job.state {
    case .open, .leased: return true
    case .done, .quarantined: break
    }
    switch job.job.purpose {
    case .teacherAnswer, .judgeCheck: return true
    case .firstInstruction: return iteration == 0
    case .prediction: return false
    case .studentAnswer(_, let own), .judgement(_, let own, _, _), .newInstruction(_, let own),
      .evaluation(_, _, _, let own), .fineTuning(let own), .candidate(_, let own),
      .features(_, _, let own):
      return own >= iteration
    }
  }
}
