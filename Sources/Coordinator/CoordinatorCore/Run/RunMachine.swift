public import Distillation
public import Domain

/// The state machine that makes all decisions of a run: which workers take part, which worker gets
/// which job, when a phase is over, when a training step is committed.
///
/// It is pure and deterministic: no clock, no sockets, no randomness of its own. The same events at
/// the same moments give the same effects. After a crash, it is restored from the store and resumes
/// where the run stopped.
///
/// It connects four values that make their own decisions: a `Recipe` (the next phase, and what the
/// models are asked), `RunState` (pools and answers), `Scheduler` (workers, jobs and leases) and
/// `TrainingMachine` (one training run).
public struct RunMachine: Sendable {
  let settings: RunSettings
  let address: @Sendable (JobRequest) -> Digest
  var scheduler: Scheduler
  var state: RunState
  var training: TrainingMachine?
  /// Each worker's record from earlier training runs, by name.
  var memberRecords: [String: MemberRecord] = [:]
  /// Nil until the first `.prepared` event.
  public internal(set) var input: RunInput?
  /// Jobs of the current phase that are not created yet.
  var backlog = Backlog()
  var rates = RateMeter()
  var truncatedAnswers = TruncatedAnswers()
  /// Why the run cannot continue. Once this is set, events have no effects.
  var failure: RunFailure?
  /// The store was rolled back and a new state machine has taken over: events have no effects.
  var isReplaced = false
  /// The state from the store, until `prepared` uses it.
  private var restored: RestoredRun?

  /// - Parameters:
  ///   - restored: `RestoredRun()` for a new run, otherwise the state from the store.
  ///   - revoked: names of workers that may not take part.
  ///   - address: SHA-256 of a request's canonical bytes.
  public init(
    settings: RunSettings, restored: RestoredRun, revoked: Set<String> = [],
    address: @escaping @Sendable (JobRequest) -> Digest, at now: Moment
  ) {
    self.settings = settings
    self.address = address
    self.restored = restored
    let registry = WorkerRegistry(
      revoked: revoked, kernelSet: settings.kernelSet, protocolVersion: settings.protocolVersion,
      hasExternalEngine: settings.hasExternalEngine, dependsOnKernels: settings.dependsOnKernels)
    var board = JobBoard(
      created: max(restored.jobsCreated, restored.jobs.last?.job.id.number ?? 0),
      limits: settings.limits, timing: settings.timing)
    board.hasExternalEngine = settings.hasExternalEngine
    board.verification = settings.verification
    scheduler = Scheduler(
      name: settings.run, registry: registry, board: board,
      absent: Set(restored.present).subtracting(revoked), at: now)
    state = RunState(
      method: settings.method, prompts: settings.prompts, roles: settings.roles,
      scores: settings.scores, answers: settings.answers, restored: restored)
  }

  /// Handles an event. Returns its effects; see `Effect` for the order in which to perform them.
  public mutating func handle(_ event: Event, at moment: Moment) -> [Effect] {
    if failure != nil || isReplaced { return [] }
    var effects = Effects()
    let now = scheduler.advance(to: moment, &effects)
    switch event {
    case .prepared(let input, let pool): prepared(input, pool, at: now, &effects)
    case .received(let message, let worker): received(message, from: worker, at: now, &effects)
    case .disconnected(let worker): scheduler.disconnected(worker, at: now, &effects)
    case .tick:
      scheduler.tick(hasBacklog: !backlog.isEmpty, at: now, &effects)
      rates.sample(
        settled: scheduler.board.counts.settled, computed: scheduler.board.counts.accepted,
        roles: evaluatedRoles, at: now)
    case .lookedUp(let asked, let found): scheduler.board.lookedUp(asked, found: found, &effects)
    case .recalled(let report, let worker, let accepted):
      // Endpoints may return different answers to the same request.
      if settings.hasExternalEngine { break }
      scheduler.board.recalled(report, from: worker, accepted, &effects)
    case .datasetBuilt(let training, let dataset, let samples, let classifier):
      datasetBuilt(training, dataset, samples: samples, classifier, at: now, &effects)
    case .probed(let iteration, let needs): probed(iteration, needs)
    case .selected(let iteration, let candidates): selected(iteration, candidates, &effects)
    case .manifestWritten(let id, let checkpoint):
      if training?.plan.training == id { training?.saved(checkpoint, &effects) }
    case .evaluationScored(let score): evaluationScored(score, &effects)
    case .command(let command): perform(command, &effects)
    }
    tellTrainingOfDepartures(&effects)
    if effects.wrong.isEmpty { advance(at: now, &effects) }
    if !effects.wrong.isEmpty {
      excludeFaultyWorkers(&effects)
      return effects.list
    }
    // All jobs from before a restart have been processed now.
    if !state.asked.isEmpty { state.asked = [] }
    return effects.list
  }

  /// Makes all decisions that the event has enabled.
  private mutating func advance(at now: Moment, _ effects: inout Effects) {
    guard input != nil else { return }
    var moved = true
    while moved {
      while !effects.settled.isEmpty { takeIn(&effects) }
      advanceTraining(at: now, &effects)
      if !effects.wrong.isEmpty { return }
      abortIfJobsFail(at: now, &effects)
      if failure != nil { return }
      moved = createMoreJobs(&effects) || endPhase(at: now, &effects)
    }
    if !scheduler.leaving.isEmpty {
      let training = state.trainingDone ? nil : training
      scheduler.releaseDrainedWorkers(isRunOver: state.phase == .finished, &effects) {
        training?.needs($0) == true
      }
    }
    scheduler.dispatch(at: now, &effects)
  }

  private mutating func prepared(
    _ input: RunInput, _ pool: [Instruction], at now: Moment, _ effects: inout Effects
  ) {
    if state.isAwaitingPool, input.bootstrap == nil {
      (self.input, state.isAwaitingPool) = (input, false)
      return importPool(pool, &effects)
    }
    guard self.input == nil, var restored else { return }
    self.input = input
    self.restored = nil
    scheduler.knowsAllJobs = true
    scheduler.board.servers.expect(input.served + [ExternalFineTuning.model])
    if !state.phase.hasPool, input.bootstrap == nil { importPool(pool, &effects) }
    if state.phase == .preparing { return }
    if state.phase == .bootstrapping {
      discardJobs(of: &restored, outside: input.bootstrap, &effects)
    }
    resume(restored, at: now, &effects)
    // Workers that have joined in the meantime report their state of these jobs.
    for worker in scheduler.registry.ids {
      let assignments = scheduler.board.assignments(of: worker)
      if !assignments.isEmpty { effects.send(worker, .assign(assignments)) }
    }
  }

  private mutating func importPool(_ pool: [Instruction], _ effects: inout Effects) {
    state.importPool(pool)
    effects.persist(.instructionsAdded(pool, iteration: 1))
  }

  /// The role of the model that runs an open job.
  public func role(of job: JobID) -> ModelRole? { scheduler.board.entries[job]?.job.purpose.role }

  // MARK: - Workers and operators

  /// The scheduler sees every message first; training gets those of members.
  private mutating func received(
    _ message: WorkerMessage, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard scheduler.receive(message, from: worker, at: now, &effects) else { return }
    tellTrainingOfDepartures(&effects)
    switch message {
    case .reports, .goodbye: break
    case .hello(let hello):
      if hello.served.isEmpty { training?.joined(worker, hello, at: now, &effects) }
    case .heartbeat(let heartbeat):
      training?.heard(heartbeat, of: worker, at: now, &effects)
      if let id = heartbeat.training { _ = checkActive(id, for: worker, &effects) }
    case .leaving: training?.drain(worker)
    case .trainingStatus(let id, let trainingStatus):
      guard checkActive(id, for: worker, &effects) else { return }
      training?.heard(trainingStatus, of: worker, at: now, &effects)
    case .vote(let vote):
      guard checkActive(vote.training, for: worker, &effects) else { return }
      training?.heard(vote, of: worker, &effects)
    case .shardSaved(let id, let step, let saved):
      guard checkActive(id, for: worker, &effects) else { return }
      training?.heard(saved, step: step, of: worker, &effects)
    case .exported(let export):
      guard checkActive(export.training, for: worker, &effects) else { return }
      training?.heard(export, of: worker, at: now, &effects)
    case .unreachable(let id, let peers):
      guard checkActive(id, for: worker, &effects) else { return }
      training?.heard(unreachable: peers, from: worker, at: now, &effects)
    }
  }

  /// Whether this is the active training run. If it has finished, the worker is told to end it.
  private func checkActive(_ id: TrainingID, for worker: WorkerID, _ effects: inout Effects) -> Bool
  {
    if training?.plan.training == id { return true }
    if state.isOver(id) { effects.send(worker, .endTraining(id)) }
    return false
  }

  private mutating func tellTrainingOfDepartures(_ effects: inout Effects) {
    for worker in effects.departed { training?.left(worker) }
    effects.departed = []
  }

  private mutating func perform(_ command: Command, _ effects: inout Effects) {
    scheduler.perform(command, &effects)
    switch command {
    case .pause, .resume, .revoke: break
    case .drain(let name):
      if let worker = scheduler.registry.workers[name]?.id { training?.drain(worker) }
    case .unrevoke(let name):
      memberRecords[name] = nil
      training?.records[name] = nil
    }
  }

  /// Excludes faulty workers. The store discards their results and rolls back, and a new state
  /// machine resumes from there.
  private mutating func excludeFaultyWorkers(_ effects: inout Effects) {
    var named: Set<String> = []
    for faulty in effects.wrong where named.insert(faulty.name).inserted {
      effects.note(.corruptsResults(faulty))
      effects.persist(.distrusted(worker: faulty.name))
      guard let worker = scheduler.registry.workers[faulty.name]?.id else { continue }
      effects.send(worker, .refused(.revoked))
      scheduler.leave(worker, .corruptedResults, &effects)
    }
    effects.request(.startAgain)
    isReplaced = true
  }
}
