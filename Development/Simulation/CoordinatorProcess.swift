import ComdCoordinatorCore
import ComdMessages

/// The coordinator process: all of this is lost when it is killed.
struct CoordinatorProcess {
  var machine: RunMachine
  var startedAt: Moment
  /// Turns whose changes are not synced yet, oldest first.
  var unsynced: [UnsyncedTurn] = []
  /// How many of these turns the running sync will make durable.
  var syncing = 0
  /// The latest attempt at each job; used only by a planted bug.
  var attempts: [JobID: Int] = [:]
  /// Whether the recipe has entered a phase.
  var hasEnteredPhase = false

  struct UnsyncedTurn {
    var changes: [Change]
    /// Performed once the changes are durable.
    var effects: [Effect]
    /// Reports that are acknowledged with this turn.
    var reports: [JobReport]
    var reporter: String
    /// The incarnation whose recipe has made this call, and continues after the turn.
    var caller: Int?
  }
}

// The simulated coordinator process. It commits first, then sends.

extension Simulator {
  func startCoordinator() {
    guard coordinator == nil else { return }
    incarnation += 1
    coordinatorStalledUntil = min(coordinatorStalledUntil, now)
    checkAcknowledged()
    let restored = store.restored()
    leaseChecker.restarted(with: store, at: .zero)
    membershipChecker.restarted()
    var settings = world.settings
    settings.kernelSet = store.kernelSet
    recording?.append(RecordedLife(startingFrom: store))
    coordinator = CoordinatorProcess(
      machine: RunMachine(
        settings: settings, restored: restored, revoked: store.distrusted,
        address: { simulatedDigest($0.canonicalBytes) },
        at: .zero), startedAt: now)
    if let tainted = coordinator?.machine.failure {
      failure = tainted
      counts.tainted += 1
      return
    }
    recipe = SimulatedRecipe(world.workload, bug: bug)
    // The recipe first reads its inputs. Messages from workers are handled in the meantime.
    tellRecipe(.resumed, withinMilliseconds: 3000)
    queue.schedule(
      .tick(incarnation: incarnation), at: now + world.settings.timing.tickEvery)
  }

  /// Lets the recipe run until it has to wait.
  func runRecipe(_ input: SimulatedRecipe.Input) {
    for action in recipeActions(after: input) {
      switch action {
      case .call(let event):
        let isFirst = coordinator?.hasEnteredPhase == false
        coordinator?.hasEnteredPhase = true
        handle(event, isCall: true)
        if isFirst, case .phaseBegan(let phase, keepsJobs: true) = event { checkResumed(phase) }
      case .decide(let phase, let decision):
        store.decide(phase, decision)
        record(.decision(phase))
        violations += store.violations
        tellRecipe(.resumed, withinMilliseconds: 200)
      case .discard(let jobs):
        store.discard(jobs)
        record(.discard(jobs))
      case .finish: isFinished = true
      case .fail(let failure):
        self.failure = failure
        counts.aborted += 1
      }
    }
  }

  /// Its copy of the machine ends with this call, so that the next event changes it in place.
  private func recipeActions(after input: SimulatedRecipe.Input) -> [SimulatedRecipe.Action] {
    guard let machine = coordinator?.machine else { return [] }
    return recipe.handle(input, store: store, machine: machine)
  }

  /// A recipe has a thread of its own, so other events may come first.
  private func tellRecipe(_ input: SimulatedRecipe.Input, withinMilliseconds most: Int = 20) {
    let delay = Duration.milliseconds(recipeTimes.below(most))
    queue.schedule(.toRecipe(input, incarnation: incarnation), at: now + delay)
  }

  /// Handles one event. The changes go to the disk, and the other effects wait for the sync.
  ///
  /// - Parameter isCall: whether the recipe waits for that.
  func handle(_ event: Event, isCall: Bool = false) {
    guard var process = coordinator else { return }
    coordinator = nil
    var event = bug == .ignoreAttempts ? asPresentAttempts(event, process) : event
    if bug == .forgetFailures { event = asFirstFailure(event) }
    if bug == .trustNumbers { countOn(event) }
    if bug == .misreadVotes, case .received(.vote(var vote), let worker) = event,
      worker.name == workers[0].id.name
    {
      vote.loss += 1
      event = .received(.vote(vote), from: worker)
    }
    if bug == .misreadResults { event = misreadingResults(of: workers[0].name, in: event) }
    let reported = event
    if bug == .dropLinkReports, case .received(.unreachable(let training, _), let worker) = event {
      event = .received(.unreachable(training, []), from: worker)
    }
    // The clock of a real coordinator has a resolution of nanoseconds.
    let moment = Moment(
      nanoseconds: Moment(sinceStart: now - process.startedAt).nanoseconds)
    var effects = process.machine.handle(event, at: moment)
    leaseChecker.observe(event, effects, at: moment)
    membershipChecker.observe(reported, effects)
    if bug == .acceptTwins { effects = effects.map(acceptingTwins) }
    var turn = CoordinatorProcess.UnsyncedTurn(
      changes: [], effects: [], reports: [], reporter: "", caller: isCall ? incarnation : nil)
    (turn.reports, turn.reporter) = acknowledgedReports(event, effects)
    for effect in effects {
      guard case .persist(let change) = effect else {
        turn.effects.append(effect)
        continue
      }
      turn.changes.append(change)
      if case .leased(let job, let attempt, _) = change { process.attempts[job] = attempt }
    }
    let mustWait = !turn.changes.isEmpty || !process.unsynced.isEmpty
    if bug == .sendBeforeSync, mustWait {
      acknowledge(turn)
      perform(turn.effects.filter(\.isSend))
      turn.effects.removeAll(where: \.isSend)
    }
    if mustWait {
      process.unsynced.append(turn)
      if process.syncing == 0 { beginSync(&process) }
      coordinator = process
    } else {
      coordinator = process
      finish(turn)
    }
    violations += leaseChecker.violations + membershipChecker.violations
  }

  /// The planted bug `trustNumbers`. The process would end here.
  private func countOn(_ event: Event) {
    guard case .received(.trainingStatus(_, .following(let progress)), let worker) = event else {
      return
    }
    if progress.step.addingReportingOverflow(1).overflow { violations.append(.overflow(worker)) }
  }

  /// The disk has synced all turns that it had when the sync began.
  func synced() {
    guard var process = coordinator, !process.unsynced.isEmpty else { return }
    let synced = process.unsynced.prefix(process.syncing)
    let turns = bug == .syncBackwards ? synced.reversed() : Array(synced)
    process.unsynced.removeFirst(process.syncing)
    process.syncing = 0
    if !process.unsynced.isEmpty { beginSync(&process) }
    coordinator = process
    for turn in turns {
      record(.commit(turn.changes))
      for change in turn.changes {
        store.apply(change)
        checkLoss(change)
        checkBlame(change)
      }
      finish(turn)
    }
    violations += store.violations
  }

  private func beginSync(_ process: inout CoordinatorProcess) {
    process.syncing = process.unsynced.count
    let slow = now < diskSlowUntil ? Duration.milliseconds(random.below(3000)) : .zero
    let delay = slow + .microseconds(200 + random.below(3000))
    queue.schedule(.synced(incarnation: incarnation), at: now + delay)
  }

  private func finish(_ turn: CoordinatorProcess.UnsyncedTurn) {
    acknowledge(turn)
    perform(turn.effects)
    if turn.caller == incarnation { tellRecipe(.resumed) }
  }

  private func acknowledge(_ turn: CoordinatorProcess.UnsyncedTurn) {
    for report in turn.reports {
      dealtWith.insert(FinishedResult(of: report.jobAttempt, worker: turn.reporter))
      if case .success = report.outcome { acknowledged.insert(report.job) }
    }
  }

  private func perform(_ effects: [Effect]) {
    for effect in effects {
      switch effect {
      case .persist: break
      case .send(let worker, let message): send(message, to: worker)
      case .request(let request): answer(request)
      case .note(let note):
        counts.count(note)
        checkSuspicion(note)
      }
    }
  }

  func send(_ message: CoordinatorMessage, to worker: WorkerID) {
    guard let number = workerNumbers[worker.name] else { return }
    if case .openStep(let plan) = message, let name = hostileName {
      hostile?.remember(plan, name: name)
    }
    let to = Machine.worker(number)
    let delays =
      if case .testLinks = message {
        network.fateOfLinkTest(from: .coordinator, to: to, at: now)
      } else {
        network.fate(from: .coordinator, to: to, at: now)
      }
    for delay in delays {
      queue.schedule(.toWorker(message, worker), at: now + delay)
    }
  }

  /// Performs a request of the machine. This takes a moment, and the answer is lost if the process
  /// is killed.
  private func answer(_ request: Request) {
    let event: Event
    switch request {
    case .lookUp(let queries):
      event = .lookedUp(
        asked: queries.map(\.job),
        found: queries.compactMap { query in
          let known = store.result(at: query.address) ?? (bug == .inventResults ? invented : nil)
          return known.map { KnownResult(job: query.job, result: $0) }
        })
    case .recall(let report, let worker):
      guard let accepted = store.acceptedResult(of: report.job) else { return }
      event = .recalled(report, from: worker, accepted)
    case .writeManifest(let id, let step, let shards):
      let state = simulatedDigest(
        "manifest", [UInt64(step)] + shards.flatMap { [$0.weights.words.0, $0.moments.words.0] })
      manifests[state] = shards
      event = .manifestWritten(id, TrainingCheckpoint(step: step, state: state))
    case .deliver(let jobs): return deliver(jobs)
    case .deliverStudent(let export): return tellRecipe(.trained(export))
    case .fail(let failure):
      self.failure = failure
      return
    case .startAgain:
      coordinator = nil
      startCoordinator()
      return
    }
    let delay = Duration.milliseconds(1 + random.below(200))
    queue.schedule(.answered(event, incarnation: incarnation), at: now + delay)
  }

  private func deliver(_ ended: [EndedJob]) {
    var jobs = ended
    for job in jobs { checkDelivered(job) }
    if bug == .dropQuarantined { jobs.removeAll { $0.outcome == nil } }
    for place in jobs.indices where bug == .loseResults && jobs[place].label.array.role == .student
    {
      jobs[place].outcome = nil
    }
    tellRecipe(.jobsEnded(jobs))
  }

  private func acknowledgedReports(
    _ event: Event, _ effects: [Effect]
  ) -> ([JobReport], String) {
    guard case .received(.reports(let reports), let worker) = event, !isHostile(worker) else {
      return ([], "")
    }
    var attempts: Set<JobAttempt> = []
    for case .send(worker, .acknowledge(let acknowledged)) in effects {
      attempts.formUnion(acknowledged)
    }
    return (reports.filter { attempts.contains($0.jobAttempt) }, worker.name)
  }

  private func asPresentAttempts(_ event: Event, _ process: CoordinatorProcess) -> Event {
    guard case .received(.reports(let reports), let worker) = event else { return event }
    let changed = reports.map { report in
      var report = report
      report.attempt = process.attempts[report.job] ?? report.attempt
      return report
    }
    return .received(.reports(changed), from: worker)
  }
}

/// The planted bug `forgetFailures`: every failure looks like the first one.
private func asFirstFailure(_ event: Event) -> Event {
  let first = TrainingStatus.failed(.machineFault("bad luck"), tries: 1)
  switch event {
  case .received(.trainingStatus(let training, .failed), let worker):
    return .received(.trainingStatus(training, first), from: worker)
  case .received(.heartbeat(var heartbeat), let worker):
    guard case .failed = heartbeat.trainingStatus else { return event }
    heartbeat.trainingStatus = first
    return .received(.heartbeat(heartbeat), from: worker)
  case _: return event
  }
}

/// The planted bug `misreadResults`.
private func misreadingResults(of name: String, in event: Event) -> Event {
  guard case .received(.reports(var reports), let worker) = event, worker.name == name else {
    return event
  }
  for place in reports.indices where reports[place].isSuccess {
    reports[place].outcome = .success(invented)
  }
  return .received(.reports(reports), from: worker)
}

/// For the planted bug `inventResults`: a result that no model produced.
private let invented = GenerationResult(text: "", tokens: [], stop: .stopToken, promptTokens: 0)

private func acceptingTwins(_ effect: Effect) -> Effect {
  guard case .persist(.duplicate(let report, let worker, _)) = effect else { return effect }
  return .persist(.accepted(report, from: worker))
}

extension Effect {
  fileprivate var isSend: Bool { if case .send = self { true } else { false } }
}
