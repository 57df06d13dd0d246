import ComdMessages

// Runs a training plan: on all workers with data parallelism, or as one job for an external
// trainer.

extension JobArray {
  /// Indexed by `TrainingID.iteration`.
  static let externalTraining = JobArray("external training", role: .student)
}

extension RunMachine {
  /// Whether stopping now would waste training. In a paused run, this ends with a checkpoint.
  package var isTrainingBusy: Bool { training?.isBusy == true }

  /// Whether this training run has finished.
  func isOver(_ id: TrainingID) -> Bool {
    phase == .finished || trainings[id]?.export != nil
  }

  /// Resumes the training run that began before a restart, or else begins this plan.
  mutating func train(_ plan: TrainingPlan, at now: Moment, _ effects: inout Effects) {
    precondition(restored == nil, "a recipe enters a phase before it trains")
    let id = plan.training
    if let begun = trainings[id] {
      if let export = begun.export { return effects.request(.deliverStudent(export)) }
      return start(begun, isNew: false, at: now, &effects)
    }
    effects.persist(.trainingPlanned(plan))
    let begun = RestoredTraining(
      plan: plan, attempt: plan.rollbackGeneration, stepsCommitted: 0, lastTotals: nil, export: nil)
    trainings[id] = begun
    start(begun, isNew: true, at: now, &effects)
  }

  private mutating func start(
    _ begun: RestoredTraining, isNew: Bool, at now: Moment, _ effects: inout Effects
  ) {
    let plan = begun.plan
    if settings.fineTuningCommand != nil, plan.training != .pretraining {
      return startExternalTraining(plan, &effects)
    }
    var machine = TrainingMachine(
      begun, records: memberRecords, verification: settings.verification, isNew: isNew,
      timing: settings.timing, at: now)
    machine.isDeterministic = settings.engine.hasDeterministicGradients
    for member in scheduler.registry.all where member.hello.served.isEmpty {
      machine.joined(member.id, member.hello, at: now, &effects)
      if member.draining { machine.drain(member.id) }
    }
    training = machine
  }

  /// Advances the training state machine, and delivers the student when it has finished.
  mutating func advanceTraining(at now: Moment, _ effects: inout Effects) {
    guard var present = training else { return }
    // Without a second reference to the machine, it is changed in place and not copied.
    training = nil
    present.absent = scheduler.absentWorkers
    let export = present.advance(at: now, isPaused: scheduler.isPaused, &effects)
    training = present
    if present.committed > 0 { scheduler.registry.fixKernelSet() }
    if !effects.wrong.isEmpty { return }
    if let failure = present.fatalFailure { return abortRun(failure, &effects) }
    guard let export else { return }
    memberRecords = present.records
    training = nil
    for worker in scheduler.registry.ids { effects.send(worker, .endTraining(export.training)) }
    if !present.unconfirmed.isEmpty {
      effects.persist(.gradientsUsed(from: present.unconfirmed.keys.sorted()))
    }
    finish(export, &effects)
  }

  /// Ends a training run whose student the workers have not computed step by step.
  private mutating func finish(_ id: TrainingID, student: Digest, _ effects: inout Effects) {
    finish(TrainingExport(training: id, model: student, weights: student), &effects)
  }

  private mutating func finish(_ export: TrainingExport, _ effects: inout Effects) {
    trainings[export.training]?.export = export
    effects.persist(.trainingFinished(export))
    effects.request(.deliverStudent(export))
  }

  // MARK: - External trainers

  private mutating func startExternalTraining(_ plan: TrainingPlan, _ effects: inout Effects) {
    // After a restart, the job is already on the board.
    guard scheduler.board.isSettled else { return }
    let request = externalRequest(plan)
    let job = Job(
      id: scheduler.board.nextID(), label: JobArray.externalTraining[plan.training.iteration],
      address: address(request), request: request)
    // Another run's student is known only by its digest, and its files are not available here.
    scheduler.board.add([job], lookUp: false, &effects)
    scheduler.offerJobsToAll()
  }

  mutating func endExternalTraining(_ job: EndedJob, _ effects: inout Effects) {
    guard let student = job.outcome?.student else {
      return abortRun(.noUsableResults(summary), &effects)
    }
    finish(TrainingID(iteration: job.label.index), student: student, &effects)
  }

  /// The command is part of the request, so a different command does not reuse these results.
  private func externalRequest(_ plan: TrainingPlan) -> JobRequest {
    let arguments = plan.arguments
    return .fineTuning(
      ExternalFineTuning(
        student: plan.model, samples: plan.dataset, command: settings.fineTuningCommand ?? "",
        batch: arguments.batch, epochs: arguments.epochs, learningRate: arguments.learningRate,
        seed: Int(arguments.seed & 0x7fff_ffff)))
  }

}
