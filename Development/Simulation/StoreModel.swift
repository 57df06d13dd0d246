import Domain

/// The coordinator's disk: changes that were synced survive a crash, later ones do not.
///
/// Applies changes as the real store has to, and reports those that a correct machine never makes.
struct StoreModel {
  enum State: Hashable {
    case open
    case leased(to: WorkerID)
    case done(GenerationResult)
    case quarantined
    /// The job's work is done again.
    case discarded
  }

  struct StoredJob {
    var job: Job
    var givenTo: [String] = []
    var attempts: Int { givenTo.count }
    var failedAttempts: Set<Int> = []
    var failedOn: [String] = []
    var holder: WorkerID?
    var acceptedAttempt = 0
    var state = State.open
    var unconfirmed: [UnconfirmedResult] = []
    /// Names of the workers that returned the accepted result.
    var computedBy: Set<String> = []
  }

  var phase = RunPhase.preparing
  var instructions: [Instruction] = []
  var tuningIteration: [Int] = []
  /// In order of their numbers; job 1 has index 0.
  var jobs: [StoredJob] = []
  var results: [Digest: GenerationResult] = [:]
  var assessments: [RestoredRun.AssessedInstruction] = []
  var proposals: [RestoredRun.Proposal] = []
  var trainings: [TrainingID: RestoredTraining] = [:]
  var losses: [TrainingID: [Double]] = [:]
  /// Committed steps whose gradients only one worker has computed.
  var unconfirmedSteps: [TrainingID: Set<Int>] = [:]
  var evaluations: [EvaluationScore] = []
  var present: [String: WorkerID] = [:]
  /// The kernel set of each worker, in the order in which they joined.
  private(set) var kernelSets: [(worker: String, kernelSet: String)] = []
  /// Second results that were compared with the accepted ones.
  var twins = 0
  /// Names of the faulty workers.
  var distrusted: Set<String> = []
  /// Whether a student was trained or the first instructions were imported before a faulty worker
  /// was detected, or none was detected.
  var mayBeCorrupted = true
  private(set) var violations: [Violation] = []
  let bug: PlantedBug?

  init(bug: PlantedBug?) { self.bug = bug }

  mutating func apply(_ change: Change) {
    switch change {
    case .phase(let phase): self.phase = phase
    case .instructionsAdded(let added, let iteration):
      for instruction in added where instruction.id.number > Int64(instructions.count) {
        instructions.append(bug == .repeatWords ? repeated(instruction) : instruction)
        tuningIteration.append(iteration)
      }
    case .jobsCreated(let created): for job in created { create(job) }
    case .leased(let id, let attempt, let worker): lease(id, attempt, worker)
    case .accepted(let report, let worker): accept(report, from: worker)
    case .unconfirmed(let report, let worker): keepUnconfirmed(report, from: worker)
    case .reused(let id, let address): reuse(id, address)
    case .failed(let report, let worker): fail(report, worker)
    case .duplicate(let report, _, let equal):
      if !equal { violations.append(.duplicateResultMismatch(report.job)) }
      if self[report.job]?.acceptedAttempt != report.attempt { twins += 1 }
    case .quarantined(let id): update(id) { $0.state = .quarantined }
    case .discarded(let id): update(id) { $0.state = .discarded }
    case .assessed(let id, let iteration, let verdict):
      let assessment = bug == .loseVerdicts ? Assessment.unjudged(lastText: "") : verdict
      assessments.append(
        RestoredRun.AssessedInstruction(
          instruction: id, iteration: iteration, assessment: assessment))
    case .proposed(let from, let iteration, let outcome):
      proposals.append(RestoredRun.Proposal(from: from, iteration: iteration, outcome: outcome))
    case .trainingPlanned(let plan):
      trainings[plan.training] = RestoredTraining(
        plan: plan, attempt: trainings[plan.training]?.attempt ?? 0, stepsCommitted: 0,
        lastTotals: nil, export: nil)
    case .attemptOpened(let id, let attempt):
      if let known = trainings[id]?.attempt, known >= attempt {
        violations.append(.stepAttemptReused(id, attempt: attempt))
      }
      trainings[id]?.attempt = attempt
    case .rolledBack(let id, let attempt, let toBeginning):
      trainings[id]?.attempt = attempt
      trainings[id]?.plan.rollbackGeneration = attempt
      if toBeginning { trainings[id]?.plan.checkpoint = nil }
      let base = trainings[id]?.plan.baseStep
      trainings[id]?.position = base
      trainings[id]?.lastTotals = nil
    case .stepCommitted(let id, let step, let totals): commit(id, step, totals)
    case .stepConfirmed(let id, let step): unconfirmedSteps[id]?.remove(step)
    case .shardSaved: break
    case .checkpointed(let id, let checkpoint): trainings[id]?.plan.checkpoint = checkpoint
    case .trainingFinished(let export): trainings[export.training]?.export = export
    case .evaluated(let score): evaluations.append(score)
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
    guard !results.isEmpty || trainings.values.contains(where: { $0.stepsCommitted > 0 }) else {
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
    let wanted = jobs.filter { isUsedAgain($0.job.purpose) }
    let ended = wanted.compactMap { stored -> EndedJob? in
      guard case .done(let result) = stored.state else { return nil }
      return EndedJob(
        id: stored.job.id, purpose: stored.job.purpose, text: result.text,
        isTruncated: result.stop.isTruncated, scores: result.scores, margin: result.margin)
    }
    return RestoredRun(
      phase: phase, instructions: instructions,
      tuningIteration: bug == .forgetIterations ? tuningIteration.map { _ in 1 } : tuningIteration,
      jobs: wanted.compactMap { restored($0) }, ended: ended,
      jobsCreated: Int64(jobs.count), assessments: assessments,
      proposals: proposals,
      trainings: trainings.keys.sorted().compactMap { trainings[$0] }.map { training in
        var training = training
        if bug == .forgetStepAttempt { training.attempt = 0 }
        training.firstUnconfirmed = unconfirmedSteps[training.plan.training]?.min()
        training.workers = Set(kernelSets.map(\.worker))
        return training
      }, evaluations: evaluations, present: present.keys.sorted())
  }

  private func restored(_ stored: StoredJob) -> RestoredJob? {
    let state: RestoredJob.State
    switch stored.state {
    case .open: state = .open
    case .leased(let worker): state = bug == .forgetLeases ? .open : .leased(to: worker)
    case .quarantined: state = .quarantined
    case .done, .discarded: return nil
    }
    return RestoredJob(
      job: stored.job, givenTo: bug == .forgetAttempts ? [] : stored.givenTo,
      failedOn: stored.failedOn, state: state, unconfirmed: stored.unconfirmed)
  }

  /// The result of a job, if it has one.
  func acceptedResult(of job: JobID) -> AcceptedResult? {
    guard let stored = self[job], case .done(let result) = stored.state else { return nil }
    return AcceptedResult(
      address: stored.job.address, attempt: stored.acceptedAttempt, givenTo: stored.givenTo,
      result: result)
  }

  private func isUsedAgain(_ purpose: JobKind) -> Bool {
    switch (purpose, phase) {
    case (.teacherAnswer, _), (.judgeCheck, _): true
    case (.firstInstruction, _): phase == .bootstrapping
    case (.studentAnswer(_, let own), .assessing(let present)),
      (.judgement(_, let own, _, _), .assessing(let present)),
      (.newInstruction(_, let own), .augmenting(let present)),
      (.candidate(_, let own), .selecting(let present)),
      (.features(_, _, let own), .probing(let present)),
      (.evaluation(_, _, _, let own), .evaluating(let present)):
      own == present
    case (.studentAnswer, _), (.judgement, _), (.newInstruction, _), (.evaluation, _),
      (.candidate, _), (.features, _), (.prediction, _), (.fineTuning, _):
      false
    }
  }

  /// The instruction with the text of its source instruction.
  private func repeated(_ instruction: Instruction) -> Instruction {
    guard case .augmented(let source, _) = instruction.lineage else { return instruction }
    var instruction = instruction
    instruction.text = instructions[Int(source.number) - 1].text
    return instruction
  }

  mutating func update(_ id: JobID, _ change: (inout StoredJob) -> Void) {
    let place = Int(id.number) - 1
    if jobs.indices.contains(place) { change(&jobs[place]) }
  }

  private mutating func create(_ job: Job) {
    guard job.id.number == Int64(jobs.count + 1) else {
      violations.append(.jobNumberReused(job.id))
      return
    }
    jobs.append(StoredJob(job: job))
  }

  private mutating func lease(_ id: JobID, _ attempt: Int, _ worker: WorkerID) {
    if let known = self[id]?.attempts, attempt <= known {
      violations.append(.attemptReused(id, attempt: attempt))
    }
    update(id) { job in
      job.givenTo = Array(job.givenTo.prefix(attempt - 1)) + [worker.name]
      job.holder = worker
      job.state = .leased(to: worker)
    }
  }

  private mutating func accept(_ report: JobReport, from worker: WorkerID) {
    guard case .success(var result) = report.outcome else { return }
    if bug == .loseWords, case .judgement(_, _, .studentFirst, _) = self[report.job]?.job.purpose {
      result.text = ""
    }
    if case .done = self[report.job]?.state { violations.append(.acceptedTwice(report.job)) }
    results[report.address] = result
    update(report.job) { job in
      job.state = .done(result)
      job.acceptedAttempt = report.attempt
      let agreeing = job.unconfirmed.filter { $0.result == result }
      job.computedBy = Set(agreeing.map(\.worker.name) + [worker.name])
    }
  }

  private mutating func reuse(_ id: JobID, _ address: Digest) {
    guard let result = results[address], self[id]?.job.address == address else {
      violations.append(.reusedUnknown(id))
      return
    }
    update(id) { $0.state = .done(result) }
  }

  private mutating func fail(_ report: JobReport, _ worker: WorkerID) {
    update(report.job) { job in
      guard job.failedAttempts.insert(report.attempt).inserted else { return }
      job.failedOn.append(worker.name)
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
      if distrusted.isEmpty { violations.append(.lossDiffers(id, step: step)) }
      losses[id]?[step] = totals.loss
    }
    if trainings[id]?.position != nil { trainings[id]?.position = step + 1 }
    trainings[id]?.lastTotals = totals
    guard let plan = trainings[id]?.plan else { return }
    let validated = losses[id, default: []].enumerated().filter { plan.isValidation(step: $0.0) }
    trainings[id]?.validationLosses = validated.map(\.element)
  }
}
