import CoordinatorCore
import Distillation
import Domain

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

  struct UnsyncedTurn {
    var changes: [Change]
    /// Performed once the changes are durable.
    var effects: [Effect]
    /// Reports that are acknowledged with this turn.
    var reports: [JobReport]
    var reporter: String
  }
}

// The simulated coordinator process. It commits first, then sends.

extension Simulator {
  func startCoordinator() {
    guard coordinator == nil else { return }
    incarnation += 1
    coordinatorStalledUntil = min(coordinatorStalledUntil, now)
    checkAcknowledged()
    let isCoarse = bug == .coarseAddress
    let restored = store.restored()
    leaseChecker.restarted(with: store, at: .zero)
    membershipChecker.restarted()
    var settings = world.settings
    settings.kernelSet = store.kernelSet
    recording?.append(RecordedLife(settings: settings, restored: restored))
    coordinator = CoordinatorProcess(
      machine: RunMachine(
        settings: settings, restored: restored, revoked: store.distrusted,
        address: { isCoarse ? coarseAddress($0) : simulatedDigest($0.canonicalBytes) },
        at: .zero), startedAt: now)
    // Messages from workers are handled in the meantime.
    queue.schedule(
      .prepared(incarnation: incarnation),
      at: now + .milliseconds(preparationTimes.below(3000)))
    queue.schedule(
      .tick(incarnation: incarnation), at: now + world.settings.timing.tickEvery)
  }

  func prepared() {
    let phase = store.phase
    handle(preparedEvent)
    checkPools(after: phase)
  }

  /// Handles one event. The changes go to the disk, and the other effects wait for the sync.
  func handle(_ event: Event) {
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
    let reported = event
    if bug == .dropLinkReports, case .received(.unreachable(let training, _), let worker) = event {
      event = .received(.unreachable(training, []), from: worker)
    }
    // The clock of a real coordinator has a resolution of nanoseconds.
    let moment = Moment(
      nanoseconds: Moment(sinceStart: now - process.startedAt).nanoseconds)
    var effects = process.machine.handle(event, at: moment)
    record(RecordedTurn(event: event, moment: moment, effects: effects))
    leaseChecker.observe(event, effects, at: moment)
    membershipChecker.observe(reported, effects)
    if bug == .acceptTwins { effects = effects.map(acceptingTwins) }
    var turn = CoordinatorProcess.UnsyncedTurn(
      changes: [], effects: [], reports: [], reporter: "")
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
      finish(turn)
      turn.effects = []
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
      for change in turn.changes {
        store.apply(change)
        checkLoss(change)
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
    for report in turn.reports {
      dealtWith.insert(FinishedResult(of: report.jobAttempt, worker: turn.reporter))
      if case .success = report.outcome { acknowledged.insert(report.job) }
    }
    perform(turn.effects)
  }

  private func perform(_ effects: [Effect]) {
    for effect in effects {
      switch effect {
      case .persist: break
      case .send(let worker, let message): send(message, to: worker)
      case .request(let request): answer(request)
      case .note(let note): counts.count(note)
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
          let known = store.results[query.address] ?? (bug == .inventResults ? invented : nil)
          return known.map { KnownResult(job: query.job, result: $0) }
        })
    case .recall(let report, let worker):
      guard let accepted = store.acceptedResult(of: report.job) else { return }
      event = .recalled(report, from: worker, accepted)
    case .importInstructions(let decisions):
      saveInstructions(decisions)
      event = preparedEvent
    case .buildDataset(let id):
      let (digest, samples) = dataset(of: id)
      event = .datasetBuilt(id, dataset: digest, samples: samples, classifier: classifiers[id])
    case .probe(let iteration, let failed):
      let needs = probe(iteration, without: failed)
      event =
        if needs == nil, let candidates = selection(in: iteration) {
          .selected(iteration: iteration, candidates: candidates)
        } else {
          .probed(iteration: iteration, needs: needs)
        }
    case .writeManifest(let id, let step, let shards):
      let state = simulatedDigest(
        "manifest", [UInt64(step)] + shards.flatMap { [$0.weights.words.0, $0.moments.words.0] })
      manifests[state] = shards
      event = .manifestWritten(id, TrainingCheckpoint(step: step, state: state))
    case .scoreEvaluation(let subject, let set, let iteration):
      if bug == .forgetScoring { return }
      event = .evaluationScored(score(subject, set, iteration))
    case .finish(let completion):
      self.completion = completion
      return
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

  /// Asks two encoders in turn for the features of all training images, and then makes a classifier
  /// that depends on all of them.
  private func probe(_ iteration: Int, without failed: Set<Digest>) -> FeatureJobs? {
    let images = Set(store.instructions.flatMap(\.images)).subtracting(failed).sorted()
    var words: [UInt64] = []
    for encoder in 0..<2 {
      var jobs = FeatureJobs(
        encoder: encoder, model: simulatedDigest("encoder", UInt64(encoder)), precision: .f32,
        count: 1)
      for image in images {
        let address = simulatedDigest(
          JobRequest.generation(jobs.request(about: image)).canonicalBytes)
        guard let result = store.results[address] else {
          jobs.images.append(image)
          continue
        }
        words += [check(of: result.features), fnv1a(result.text.utf8)]
      }
      if !jobs.images.isEmpty { return jobs }
    }
    classifiers[TrainingID(iteration: iteration)] = simulatedDigest("classifier", words)
    return nil
  }

  /// Like the classifier, the candidates that it selects depend on all features and answers.
  private func selection(in iteration: Int) -> [Int]? {
    guard world.selectsInProbing, iteration < world.settings.method.iterations,
      let plan = world.input.requestPlan, let model = classifiers[TrainingID(iteration: iteration)]
    else { return nil }
    let used = Set(store.instructions.flatMap(\.images))
    var random = SeededRandom(seed: model.words.0)
    let unused = plan.candidates.indices.filter { !used.contains(plan.candidates[$0].images[0]) }
    return random.shuffled(unused).prefix(plan.perIteration).sorted()
  }

  private func dataset(of id: TrainingID) -> (Digest, Int) {
    if world.hopeless == .noSamples(id) || (bug == .loseSamples && id.iteration == 2) {
      return (simulatedDigest("samples"), 0)
    }
    if id == .pretraining {
      return (simulatedDigest("captions", UInt64(world.captions)), world.captions)
    }
    var words: [UInt64] = []
    let answers = store.jobs.compactMap { stored -> (id: Int64, answer: UInt64)? in
      guard case .teacherAnswer(let instruction) = stored.job.purpose,
        case .done(let result) = stored.state,
        store.tuningIteration[Int(instruction.number) - 1] == id.iteration
      else { return nil }
      return (instruction.number, simulatedDigest(result.text.utf8).words.0)
    }
    for (id, answer) in answers.sorted(by: { $0.id < $1.id }) { words += [UInt64(id), answer] }
    return (simulatedDigest("samples", words), words.count / 2)
  }

  private func score(
    _ subject: EvaluationSubject, _ set: Int, _ iteration: Int
  ) -> EvaluationScore {
    var score = EvaluationScore(
      subject: subject.rawValue, set: set, iteration: iteration, items: 0, correct: 0,
      categories: [])
    var credits: [Int: UInt8] = [:]
    for stored in store.jobs {
      guard case .evaluation(subject, set, let item, iteration) = stored.job.purpose,
        stored.state != .discarded
      else { continue }
      score.items += 1
      credits[item] = 0
      guard case .done(let result) = stored.state,
        simulatedDigest(result.text.utf8).words.0 & 1 == 0
      else { continue }
      score.correct += 1
      credits[item] = 100
    }
    // Early stopping needs more items than a world has, so each one counts many times.
    score.credits = credits.sorted { $0.key < $1.key }.flatMap { repeatElement($1, count: 200) }
    return score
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

/// For the planted bug `inventResults`: a result that no model produced.
private let invented = GenerationResult(text: "", tokens: [], stop: .stopToken, promptTokens: 0)

private func acceptingTwins(_ effect: Effect) -> Effect {
  guard case .persist(.duplicate(let report, let worker, _)) = effect else { return effect }
  return .persist(.accepted(report, from: worker))
}

/// The planted bug `coarseAddress`: the text of the prompt is not part of the address.
private func coarseAddress(_ request: JobRequest) -> Digest {
  var bytes = request.model.bytes + (request.image?.bytes ?? [])
  bytes.append(UInt8(truncatingIfNeeded: request.maxTokens))
  return simulatedDigest(bytes)
}
