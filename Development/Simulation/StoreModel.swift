import ComdMessages

/// The coordinator's disk: changes that were synced survive a crash, later ones do not.
///
/// Applies changes as the real store has to, and reports those that a correct machine never makes.
struct StoreModel {
  enum State: Hashable {
    case open
    case leased(to: WorkerID)
    /// The index of its result in `rows`.
    case done(row: Int)
    case quarantined
    /// The job is no longer needed, or its result came from a faulty worker.
    case discarded
  }

  struct StoredJob {
    var job: Job
    var givenTo: [String] = []
    var attempts: Int { givenTo.count }
    var endedAttempts: Set<Int> = []
    /// The name of the worker on which an attempt failed, by attempt.
    var failures: [Int: String] = [:]
    var acceptedAttempt = 0
    var state = State.open
    /// The index of its result in `rows`, which it keeps if it is discarded.
    var row: Int?
    var unconfirmed: [UnconfirmedResult] = []
    /// Names of the workers that returned the accepted result in other attempts.
    var confirmedBy: Set<String> = []

    var isUnfinished: Bool {
      switch state {
      case .open, .leased: true
      case .done, .quarantined, .discarded: false
      }
    }
  }

  /// The first result for an address. All jobs with that address share it.
  struct ResultRow {
    var result: GenerationResult
    /// Nil if it was imported from another run.
    var origin: (job: JobID, worker: String)?
  }

  var phase = RunPhase.preparing
  /// In order of their numbers; job 1 has index 0.
  var jobs: [StoredJob] = []
  /// The index of the first job of the phase.
  var phaseStart = 0
  /// The number of jobs, from the first, whose results the recipe may have read.
  private(set) var usedJobs = 0
  /// The workers whose unverified gradients a finished training run has.
  private(set) var gradientsUsed: Set<String> = []
  /// The jobs of each label, oldest first.
  private(set) var labels: [JobLabel: [JobID]] = [:]
  var rows: [ResultRow] = []
  /// The ledger: the rows that have not been removed, by address.
  var results: [Digest: Int] = [:]
  var decisions: [RunPhase: Workload.Decision] = [:]
  private var workingModels: Set<Digest> = []
  var trainings: [TrainingID: RestoredTraining] = [:]
  var losses: [TrainingID: [Double]] = [:]
  /// Committed steps whose gradients only one worker has computed.
  var unconfirmedSteps: [TrainingID: Set<Int>] = [:]
  var present: [String: WorkerID] = [:]
  /// The kernel set of each worker, in the order in which they joined.
  private(set) var kernelSets: [(worker: String, kernelSet: String)] = []
  /// Second results that were compared with the accepted ones.
  var twins = 0
  /// Names of the faulty workers.
  var distrusted: Set<String> = []
  var taintedBy: [String] = []
  /// How often unverified results were removed before the recipe had read them.
  var repairs = 0
  /// Unfinished jobs that a later phase has discarded.
  private(set) var abandoned = 0
  var violations: [Violation] = []
  let bug: PlantedBug?
  /// Whether two results for the same work may differ.
  let hasFaultyWorker: Bool
  /// Whether a step that is repeated after a rollback has another loss.
  var hasNoisyGradients = false

  init(bug: PlantedBug?, hasFaultyWorker: Bool) {
    self.bug = bug
    self.hasFaultyWorker = hasFaultyWorker
  }

  var finishedTrainings: Int { trainings.values.count { $0.export != nil } }

  mutating func apply(_ change: Change) {
    switch change {
    case .phase(let phase, let firstJob): begin(phase, firstJob: firstJob)
    case .jobsCreated(let created): for job in created { create(job) }
    case .leased(let id, let attempt, let worker): lease(id, attempt, worker)
    case .accepted(let report, let worker): accept(report, from: worker)
    case .unconfirmed(let report, let worker): keepUnconfirmed(report, from: worker)
    case .reused(let id, let address): reuse(id, address)
    case .failed(let report, let worker): fail(report, worker)
    case .duplicate(let report, let worker, let equal):
      if !equal, !hasFaultyWorker { violations.append(.duplicateResultMismatch(report.job)) }
      if self[report.job]?.acceptedAttempt != report.attempt { twins += 1 }
      if equal { update(report.job) { $0.confirmedBy.insert(worker.name) } }
    case .quarantined(let id):
      update(id) { job in
        job.state = .quarantined
        job.unconfirmed = []
      }
    case .discarded(let id):
      if bug != .forgetDiscards { update(id) { $0.state = .discarded } }
      abandoned += 1
    case .resultsUsed(let job): markResultsUsed(ofFirst: Int(job.number))
    case .modelWorked(let model): workingModels.insert(model)
    case .trainingPlanned(let plan):
      trainings[plan.training] = RestoredTraining(
        plan: plan, attempt: 0, stepsCommitted: 0, lastTotals: nil, export: nil)
    case .attemptOpened(let id, let attempt):
      if let known = trainings[id]?.attempt, known >= attempt {
        violations.append(.stepAttemptReused(id, attempt: attempt))
      }
      trainings[id]?.attempt = attempt
    case .rolledBack(let id, let attempt, let toBeginning):
      trainings[id]?.attempt = attempt
      if bug == .forgetRollbacks { return }
      trainings[id]?.plan.rollbackGeneration = attempt
      if toBeginning { trainings[id]?.plan.checkpoint = nil }
      let base = trainings[id]?.plan.baseStep
      trainings[id]?.position = base
      trainings[id]?.lastTotals = nil
    case .stepCommitted(let id, let step, let totals): commit(id, step, totals)
    case .stepConfirmed(let id, let step): unconfirmedSteps[id]?.remove(step)
    case .shardSaved: break
    case .checkpointed(let id, let checkpoint): trainings[id]?.plan.checkpoint = checkpoint
    case .gradientsUsed(let names):
      if bug != .forgetUsedGradients { gradientsUsed.formUnion(names) }
    case .trainingFinished(let export): trainings[export.training]?.export = export
    case .workerJoined(let worker, let kernelSet):
      present[worker.name] = worker
      if !kernelSets.contains(where: { $0 == (worker.name, kernelSet) }) {
        kernelSets.append((worker.name, kernelSet))
      }
    case .workerLeft(let worker, _):
      if present[worker.name] == worker { present[worker.name] = nil }
    case .workerBusy, .stepCost: break
    case .distrusted(let worker): distrust(worker)
    }
  }

  /// The majority's kernel set, or the first on a tie; nil until a result depends on it.
  var kernelSet: String? {
    guard !rows.isEmpty || trainings.values.contains(where: { $0.stepsCommitted > 0 }) else {
      return nil
    }
    let counts = Dictionary(kernelSets.map { ($0.kernelSet, 1) }, uniquingKeysWith: +)
    let most = counts.values.max()
    return kernelSets.first { counts[$0.kernelSet] == most }?.kernelSet
  }

  subscript(_ id: JobID) -> StoredJob? {
    let place = Int(id.number) - 1
    return jobs.indices.contains(place) ? jobs[place] : nil
  }

  /// The state that a coordinator reads when it starts.
  func restored() -> RestoredRun {
    RestoredRun(
      phase: phase, jobs: jobs[phaseStart...].compactMap { restored($0) },
      jobsDone: jobs[phaseStart...].count { if case .done = $0.state { true } else { false } },
      jobsCreated: bug == .forgetJobNumbers ? 0 : Int64(jobs.count),
      trainings: trainings.keys.sorted().compactMap { trainings[$0] }.map { training in
        var training = training
        if bug == .forgetStepAttempt { training.attempt = 0 }
        training.firstUnconfirmed = unconfirmedSteps[training.plan.training]?.min()
        training.workers = Set(kernelSets.map(\.worker))
        return training
      }, workingModels: workingModels.sorted(), present: present.keys.sorted(),
      taintedBy: bug == .forgetTaint ? [] : taintedBy)
  }

  private func restored(_ stored: StoredJob) -> RestoredJob? {
    let state: RestoredJob.State
    switch stored.state {
    case .open: state = .open
    case .leased(let worker): state = bug == .forgetLeases ? .open : .leased(to: worker)
    case .quarantined:
      if bug == .forgetQuarantines { return nil }
      state = .quarantined
    case .done, .discarded: return nil
    }
    return RestoredJob(
      job: stored.job, givenTo: bug == .forgetAttempts ? [] : stored.givenTo,
      failedOn: stored.failures.sorted { $0.key < $1.key }.map(\.value), state: state,
      unconfirmed: stored.unconfirmed.sorted { $0.attempt < $1.attempt })
  }

  /// The result of a job, if it has one.
  func acceptedResult(of job: JobID) -> AcceptedResult? {
    guard let stored = self[job], case .done(let row) = stored.state else { return nil }
    return AcceptedResult(
      address: stored.job.address, attempt: stored.acceptedAttempt, givenTo: stored.givenTo,
      result: rows[row].result)
  }

  /// The answer to a look-up.
  func result(at address: Digest) -> GenerationResult? { results[address].map { rows[$0].result } }

  mutating func update(_ id: JobID, _ change: (inout StoredJob) -> Void) {
    let place = Int(id.number) - 1
    if jobs.indices.contains(place) { change(&jobs[place]) }
  }

  /// A restart reads only the jobs of the current phase, so no earlier one may be unfinished.
  private mutating func begin(_ next: RunPhase, firstJob: JobID) {
    phase = next
    phaseStart = min(Int(firstJob.number) - 1, jobs.count)
    markResultsUsed(ofFirst: phaseStart)
    if let left = jobs[..<phaseStart].first(where: \.isUnfinished) {
      violations.append(.jobLeftBehind(left.job.id, next))
    }
  }

  private mutating func markResultsUsed(ofFirst count: Int) {
    if bug != .forgetUsedResults { usedJobs = max(usedJobs, count) }
  }

  private mutating func create(_ job: Job) {
    guard job.id.number == Int64(jobs.count + 1) else {
      violations.append(.jobNumberReused(job.id))
      return
    }
    jobs.append(StoredJob(job: job))
    labels[job.label, default: []].append(job.id)
  }

  private mutating func lease(_ id: JobID, _ attempt: Int, _ worker: WorkerID) {
    if let known = self[id]?.attempts, attempt <= known {
      violations.append(.attemptReused(id, attempt: attempt))
    }
    update(id) { job in
      job.givenTo = Array(job.givenTo.prefix(attempt - 1)) + [worker.name]
      job.state = .leased(to: worker)
    }
  }

  private mutating func accept(_ report: JobReport, from worker: WorkerID) {
    guard case .success(var result) = report.outcome else { return }
    if bug == .loseTexts, report.attempt > 1 { result.text = "" }
    if case .done = self[report.job]?.state { violations.append(.acceptedTwice(report.job)) }
    let row = results[report.address] ?? rows.count
    if row == rows.count {
      rows.append(ResultRow(result: result, origin: (report.job, worker.name)))
      results[report.address] = row
    }
    update(report.job) { job in
      job.acceptedAttempt = report.attempt
      job.endedAttempts.insert(report.attempt)
    }
    finish(report.job, row: row)
  }

  private mutating func reuse(_ id: JobID, _ address: Digest) {
    guard let row = results[address], self[id]?.job.address == address else {
      violations.append(.reusedUnknown(id))
      return
    }
    finish(id, row: row)
  }

  private mutating func finish(_ id: JobID, row: Int) {
    let result = rows[row].result
    update(id) { job in
      job.state = .done(row: row)
      job.row = row
      for other in job.unconfirmed
      where other.attempt != job.acceptedAttempt && other.result == result {
        job.confirmedBy.insert(other.worker.name)
      }
      job.unconfirmed = []
    }
  }

  private mutating func fail(_ report: JobReport, _ worker: WorkerID) {
    update(report.job) { job in
      guard job.endedAttempts.insert(report.attempt).inserted else { return }
      job.failures[report.attempt] = worker.name
      if case .leased = job.state, report.attempt == job.attempts { job.state = .open }
    }
  }

  private mutating func commit(_ id: TrainingID, _ step: Int, _ totals: StepTotals) {
    unconfirmedSteps[id, default: []].insert(step)
    let step = bug == .miscountSteps && step % 3 == 1 ? step + 1 : step
    let committed = trainings[id]?.stepsCommitted ?? 0
    if step > committed {
      violations.append(.stepOutOfOrder(id, step: step, committed: committed))
    } else if step == committed {
      losses[id, default: []].append(totals.loss)
      trainings[id]?.stepsCommitted = step + 1
    } else if losses[id]?[step] != totals.loss {
      // A faulty worker may have contributed to the first one.
      let mayDiffer = hasFaultyWorker || !distrusted.isEmpty || hasNoisyGradients
      if !mayDiffer { violations.append(.lossDiffers(id, step: step)) }
      losses[id]?[step] = totals.loss
    }
    if trainings[id]?.position != nil { trainings[id]?.position = step + 1 }
    trainings[id]?.lastTotals = totals
    guard let plan = trainings[id]?.plan else { return }
    let validated = losses[id, default: []].enumerated().filter { plan.isValidation(step: $0.0) }
    trainings[id]?.validationLosses = validated.map(\.element)
  }
}
