import Distillation
import Domain

// The two phases that make the next student: probing and training.

extension RunMachine {
  /// Whether stopping now would waste training. In a paused run, this ends with a checkpoint.
  package var isTrainingBusy: Bool { !state.trainingDone && training?.isBusy == true }

  /// Asks the process what to do next, once the features that it has asked for are stored.
  ///
  /// - Returns: whether it has fitted the classifier.
  mutating func continueProbing(_ iteration: Int, _ effects: inout Effects) -> Bool {
    if !state.probing.isDone, !state.probing.isAwaited {
      state.probing.isAwaited = true
      effects.request(.probe(iteration: iteration, failed: state.probing.failed))
    }
    return state.probing.isDone
  }

  mutating func probed(_ iteration: Int, _ needs: FeatureJobs?) {
    guard state.phase == .probing(iteration: iteration), state.probing.isAwaited else { return }
    (state.probing.isAwaited, state.probing.isDone) = (false, needs == nil)
    guard var jobs = needs else { return }
    enqueueBacklog(
      jobs.images.map { .features(image: $0, encoder: jobs.encoder, iteration: iteration) })
    jobs.images = []
    state.probing.jobs = jobs
    // Encoders differ in speed.
    rates = RateMeter()
    scheduler.offerJobsToAll()
  }

  /// Resumes training that began before a restart, or requests the samples for a new training run.
  mutating func openTraining(_ id: TrainingID, at now: Moment, _ effects: inout Effects) {
    guard let begun = state.begun[id], !begun.isVoid else {
      state.awaitingDataset = id
      effects.request(.buildDataset(id))
      return
    }
    if begun.export != nil {
      state.trainingDone = true
    } else {
      start(begun, isNew: false, at: now, &effects)
    }
  }

  mutating func datasetBuilt(
    _ id: TrainingID, _ dataset: Digest, samples: Int, _ classifier: Digest?, at now: Moment,
    _ effects: inout Effects
  ) {
    guard state.awaitingDataset == id, let input else { return }
    state.awaitingDataset = nil
    var arguments =
      id == .pretraining
      ? settings.pretrain.extended(to: settings.minPretrainSteps, samples: samples)
      : settings.finetune.extended(to: settings.minFinetuneSteps, samples: samples)
    arguments.seed = state.seeds.training(id)
    arguments.precision = settings.roles.student.precision
    if id == .pretraining { arguments.encoderTeacher = input.encoderTeacher }
    let steps = arguments.steps(samples: samples)
    if samples == 0 { return abortRun(.noSamples(id), &effects) }
    guard steps > 0 || classifier != nil else {
      state.trainingDone = true
      return
    }
    var plan = TrainingPlan(
      training: id,
      model: classifier ?? state.student(after: id.iteration - 1, base: input.student),
      dataset: dataset, arguments: arguments, stepsTotal: steps, checkpoint: nil)
    effects.persist(.trainingPlanned(plan))
    if let classifier, steps == 0 { return finish(id, student: classifier, &effects) }
    if let before = state.begun[id] {
      plan.rollbackGeneration = before.attempt + 1
      effects.persist(.rolledBack(id, attempt: plan.rollbackGeneration, toBeginning: true))
    }
    let begun = RestoredTraining(
      plan: plan, attempt: plan.rollbackGeneration, stepsCommitted: 0, lastTotals: nil, export: nil)
    start(begun, isNew: true, at: now, &effects)
  }

  /// The command is part of the request, so a different command does not reuse these results.
  func externalRequest(_ plan: TrainingPlan) -> JobRequest {
    let arguments = plan.arguments
    return .fineTuning(
      ExternalFineTuning(
        student: plan.model, samples: plan.dataset, command: settings.fineTuningCommand ?? "",
        batch: arguments.batch, epochs: arguments.epochs, learningRate: arguments.learningRate,
        seed: Int(arguments.seed & 0x7fff_ffff)))
  }

  /// Ends a training run whose student was made without steps: by probing, or by an external
  /// trainer.
  mutating func finish(_ id: TrainingID, student: Digest, _ effects: inout Effects) {
    finish(TrainingExport(training: id, model: student, weights: student), &effects)
  }

  private mutating func start(
    _ restored: RestoredTraining, isNew: Bool, at now: Moment, _ effects: inout Effects
  ) {
    let id = restored.plan.training
    if settings.fineTuningCommand != nil, id != .pretraining {
      state.begun[id] = restored
      return createJobs([.fineTuning(iteration: id.iteration)], &effects)
    }
    var machine = TrainingMachine(
      restored, records: memberRecords, verification: settings.verification, isNew: isNew,
      timing: settings.timing, at: now)
    for member in scheduler.registry.all where member.hello.served.isEmpty {
      machine.joined(member.id, member.hello, at: now, &effects)
      if member.draining { machine.drain(member.id) }
    }
    training = machine
  }

  /// Advances the training state machine. When it finishes, its result becomes the current student.
  mutating func advanceTraining(at now: Moment, _ effects: inout Effects) {
    guard var present = training, !state.trainingDone else { return }
    training = nil
    present.absent = scheduler.absentWorkers
    let export = present.advance(at: now, isPaused: scheduler.isPaused, &effects)
    training = present
    if present.committed > 0 { scheduler.registry.fixKernelSet() }
    if !effects.wrong.isEmpty { return }
    if let failure = present.hopeless { return abortRun(failure, &effects) }
    guard let export else { return }
    memberRecords = present.records
    finish(export, &effects)
    for worker in scheduler.registry.ids { effects.send(worker, .endTraining(export.training)) }
  }

  private mutating func finish(_ export: TrainingExport, _ effects: inout Effects) {
    effects.persist(.trainingFinished(export))
    state.exports[export.training.iteration] = export
    state.trainingDone = true
  }
}
