import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

/// An event that a worker's process has scheduled for itself.
enum WorkerTimer: Hashable, Sendable {
  case hello
  /// The worker has connected to the coordinator again.
  case reconnected
  case heartbeat
  /// The running job is done.
  case jobDone(JobID, token: Int)
  /// Results that were not acknowledged are sent again.
  case offer
  /// Model, samples and state have been fetched.
  case fetched(token: Int)
  /// The gradients of its virtual ranks are computed.
  case computed(TrainingID, attempt: UInt64, [ReductionInstruction])
  /// Lost messages of the attempt are sent again.
  case exchange(attempt: UInt64)
  case momentsLoaded(shard: Int, attempt: UInt64)
  case shardSaved(TrainingID, step: Int, shard: Int, weights: [Float], moments: [Float])
  case exported(TrainingID)
  /// The links to other workers are tested.
  case links
}

/// A worker: a machine with a disk, and a process that may be running.
final class SimulatedWorker {
  let number: Int
  let name: String
  let slowness: Double
  /// How many more times it will fail, at any task.
  var failuresLeft: Int
  var incarnation: UInt64 = 0
  var isRunning = false
  var stalledUntil = Moment.zero

  // On disk.
  var spool: [JobAttempt: JobReport] = [:]

  // In the process.
  var isWelcome = false
  var isDraining = false
  var heldJobsMax = 0
  var sequence: UInt64 = 0
  var queue = WorkerJobQueue()
  var running: JobID?
  /// Number of jobs and of fetches begun: a timer with an older number is ignored.
  var token = 0
  var fetches = 0
  var training: LocalTraining?
  /// Training failures since the process started.
  var tries = 0
  /// The other workers of the training run, to which links are tested.
  var peers: (of: TrainingID, workers: [WorkerID])?

  init(number: Int, slowness: Double, failuresLeft: Int) {
    self.number = number
    name = "w\(number)"
    self.slowness = slowness
    self.failuresLeft = failuresLeft
  }

  var id: WorkerID { WorkerID(name: name, incarnation: incarnation) }

  /// Uses up one of its failures and returns the reason; nil if none is left.
  func fail() -> JobFailure? {
    if failuresLeft == 0 { return nil }
    if failuresLeft < .max { failuresLeft -= 1 }
    return .machineFault("no space left on the device")
  }

  /// Ends the process; only the disk is left.
  func stop() {
    isRunning = false
    isWelcome = false
    isDraining = false
    sequence = 0
    queue = WorkerJobQueue()
    running = nil
    training = nil
    peers = nil
    tries = 0
  }
}

// The simulated worker process.

extension Simulator {
  func start(_ worker: SimulatedWorker) {
    guard !worker.isRunning else { return }
    worker.incarnation = random.next()
    worker.isRunning = true
    worker.queue = WorkerJobQueue(unacknowledged: Array(worker.spool.values))
    sayHello(worker)
    schedule(.offer, for: worker, after: .seconds(2))
  }

  func schedule(_ timer: WorkerTimer, for worker: SimulatedWorker, after delay: Duration) {
    queue.schedule(.worker(worker.id, timer), at: now + delay)
  }

  func say(_ message: WorkerMessage, _ worker: SimulatedWorker) {
    if worker.number == hostile?.number, hostile?.lets(message) == false { return }
    let here = Machine.worker(worker.number)
    let delays =
      if case .unreachable = message {
        network.fateOfLinkTest(from: here, to: .coordinator, at: now)
      } else {
        network.fate(from: here, to: .coordinator, at: now)
      }
    for delay in delays {
      queue.schedule(
        .toCoordinator(message, from: worker.id, incarnation: incarnation), at: now + delay)
    }
  }

  private func sayHello(_ worker: SimulatedWorker) {
    say(
      .hello(
        WorkerHello(
          protocolVersion: protocolVersion, worker: worker.id, threads: 1,
          memoryBytes: 1 << 30, kernelSet: world.settings.engine.kernelSetPrefix + "simulated",
          peerEndpoint: "tcp://\(worker.name):1",
          peerPublicKey: String(repeating: "k", count: 40), models: [])), worker)
    schedule(.hello, for: worker, after: .seconds(2))
  }

  func hear(_ message: CoordinatorMessage, _ worker: SimulatedWorker) {
    switch message {
    case .welcome(let welcome):
      worker.heldJobsMax = welcome.heldJobsMax
      let isFirst = !worker.isWelcome
      worker.isWelcome = true
      beat(worker)
      offer(worker)
      if isFirst { schedule(.heartbeat, for: worker, after: welcome.heartbeatEvery) }
    case .refused:
      // A supervisor starts the process again.
      worker.stop()
      queue.schedule(.restart(.worker(worker.number)), at: now + .seconds(3))
    case .helloWanted: sayHello(worker)
    case .assign(let assignments): take(assignments, worker)
    case .acknowledge(let attempts): acknowledged(attempts, worker)
    case .cancel(let jobs): cancel(jobs, worker)
    case .prepareTraining(let plan): prepare(plan, worker)
    case .openStep(let plan): open(plan, worker)
    case .commitStep(let id, let step, let totals, let isSaved):
      commit(id, step: step, totals, isSaved: isSaved, worker)
    case .export(let id, let steps): export(id, steps: steps, worker)
    case .testLinks(let id, let peers):
      if worker.peers == nil { schedule(.links, for: worker, after: .milliseconds(20)) }
      worker.peers = (id, peers.map(\.worker))
    case .endTraining(let id):
      if worker.peers?.of == id { worker.peers = nil }
      if worker.training?.plan.training == id { worker.training = nil }
    case .drain:
      worker.isDraining = true
      leaveWhenDone(worker)
    }
  }

  func ring(_ timer: WorkerTimer, _ worker: SimulatedWorker) {
    switch timer {
    case .hello: if !worker.isWelcome { sayHello(worker) }
    case .reconnected: sayHello(worker)
    case .heartbeat:
      beat(worker)
      schedule(.heartbeat, for: worker, after: world.settings.timing.heartbeatEvery)
    case .jobDone(let job, let token): finish(job, token: token, worker)
    case .offer:
      offer(worker)
      schedule(.offer, for: worker, after: .seconds(2))
    case .fetched(let token): fetched(token: token, worker)
    case .computed(let training, let attempt, let program):
      computed(training, attempt: attempt, program, worker)
    case .exchange(let attempt): exchangeAgain(attempt: attempt, worker)
    case .momentsLoaded(let shard, let attempt):
      momentsLoaded(shard: shard, attempt: attempt, worker)
    case .shardSaved(let id, let step, let shard, let weights, let moments):
      shardSaved(
        id, step: step, shard: shard, weights: weights, moments: moments, worker)
    case .exported(let id): exported(id, worker)
    case .links: testLinks(worker)
    }
  }

  /// Connections fail if messages are lost in either direction, or the peer is not listening.
  private func testLinks(_ worker: SimulatedWorker) {
    guard let (training, peers) = worker.peers else { return }
    let unreachable = peers.filter { peer in
      guard let number = workerNumbers[peer.name] else { return true }
      let here = Machine.worker(worker.number)
      let there = Machine.worker(number)
      return process(peer) == nil || !network.isOpen(from: here, to: there, at: now)
        || !network.isOpen(from: there, to: here, at: now)
    }
    let report = unreachable.map { UnreachablePeer(worker: $0, reason: "tcp://\($0.name): lost") }
    say(.unreachable(training, report), worker)
    schedule(.links, for: worker, after: .seconds(2))
  }

  private func beat(_ worker: SimulatedWorker) {
    worker.sequence += 1
    let credit = worker.isDraining ? 0 : max(0, worker.heldJobsMax - worker.queue.holding.count)
    say(
      .heartbeat(
        Heartbeat(
          sequence: worker.sequence, holding: worker.queue.holding, credit: credit,
          busyMilliseconds: 0, training: worker.training?.plan.training,
          trainingStatus: worker.training?.trainingStatus)), worker)
  }

  private func offer(_ worker: SimulatedWorker) {
    let reports = worker.queue.unacknowledgedReports
    guard worker.isWelcome, !reports.isEmpty else { return }
    say(.reports(reports), worker)
  }

  // MARK: Jobs

  private func take(_ assignments: [Assignment], _ worker: SimulatedWorker) {
    let known = worker.queue.take(assignments)
    if !known.isEmpty { say(.reports(known), worker) }
    workOn(worker)
  }

  private func cancel(_ jobs: [JobID], _ worker: SimulatedWorker) {
    worker.queue.cancel(jobs)
    if let running = worker.running, jobs.contains(running) { worker.running = nil }
    workOn(worker)
    leaveWhenDone(worker)
  }

  private func workOn(_ worker: SimulatedWorker) {
    guard worker.running == nil, let next = worker.queue.begin(1).first else { return }
    worker.running = next.job
    worker.token += 1
    let time = Duration.milliseconds(100 + random.below(900)) * worker.slowness
    schedule(.jobDone(next.job, token: worker.token), for: worker, after: time)
  }

  private func finish(_ job: JobID, token: Int, _ worker: SimulatedWorker) {
    guard worker.token == token, worker.running == job else { return }
    worker.running = nil
    guard let assignment = worker.queue.running(job) else {
      workOn(worker)
      return
    }
    guard let request = assignment.request.generation else {
      preconditionFailure("external trainers are not simulated")
    }
    for case .text(let text) in request.prompt.parts where text.contains(deadly) {
      counts.deaths += 1
      end(worker)
      queue.schedule(
        .restart(.worker(worker.number)), at: now + .milliseconds(200 + random.below(3000)))
      return
    }
    var outcome =
      (world.failure(of: assignment.request) ?? worker.fail()).map { .failure($0) }
      ?? simulatedOutcome(
        request, address: simulatedDigest(request.canonicalBytes), attempt: assignment.attempt)
    if bug == .moodyModels, case .success(var result) = outcome {
      result.text += " \(assignment.attempt)"
      outcome = .success(result)
    }
    if let faulty = corruption(by: worker) {
      let correct = outcome
      outcome = falsified(correct, assignment, every: faulty.every)
      if outcome != correct { hasCorrupted = true }
    }
    let reports = worker.queue.finish([
      JobReport(
        job: job, attempt: assignment.attempt, address: assignment.address, outcome: outcome)
    ])
    for report in reports { keep(report, worker) }
    say(.reports(reports), worker)
    workOn(worker)
    leaveWhenDone(worker)
  }

  private func keep(_ report: JobReport, _ worker: SimulatedWorker) {
    finished[FinishedResult(of: report.jobAttempt, worker: worker.name)] = now
    if bug == .skipSpool {
      _ = worker.queue.acknowledged([report.jobAttempt])
    } else {
      worker.spool[report.jobAttempt] = report
    }
  }

  private func acknowledged(_ attempts: [JobAttempt], _ worker: SimulatedWorker) {
    var attempts = attempts
    if bug == .acknowledgeWholeJobs {
      let jobs = Set(attempts.map(\.job))
      attempts = worker.spool.keys.filter { jobs.contains($0.job) }.sorted()
    }
    for attempt in worker.queue.acknowledged(attempts) { worker.spool[attempt] = nil }
    leaveWhenDone(worker)
  }

  private func leaveWhenDone(_ worker: SimulatedWorker) {
    guard worker.isDraining, worker.queue.isClear else { return }
    say(.goodbye, worker)
    worker.stop()
    // After the faults have ended, all workers have to be present, even drained ones.
    if isHealed { start(worker) }
  }
}
