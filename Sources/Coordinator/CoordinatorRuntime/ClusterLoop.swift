import ComdBlobStore
package import ComdCoordinatorCore
import ComdMessages
import ComdPlatform
package import ComdStore
package import ComdWire
import Dispatch
import Foundation
package import Logging

/// Owns the run's state machine. Handles one event at a time: persists, then sends messages.
///
/// Runs on its own thread, because every commit may block on the disk. The socket loop awaits each
/// batch of messages here, so a slow disk causes back-pressure at the socket.
package actor ClusterLoop {
  private let executor = ThreadExecutor(label: "coordinator")
  package nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private(set) var machine: RunMachine
  let store: RunStore
  private let log: Logger
  /// Replaces digests in a message with file names.
  private let nameFiles: @Sendable (String) -> String
  private var start = ContinuousClock.now
  private let sweeper = DispatchQueue(label: "sweeper")
  var inbox = RecipeInbox()
  var prefetchQueue = PrefetchQueue()
  let inboxChanged = Signal()
  let recipeProgress = RecipeProgress()
  private var tensorBoard: TensorBoardLog
  /// Rebuilds the state machine from the store, as at coordinator startup.
  private let restore: (@Sendable () throws -> RunMachine)?
  private var mustStartAgain = false
  /// Progress of input preparation, before there are jobs.
  private let progress: PreparationProgress

  private var jobLimit: JobLimit?

  private var connections: WorkerConnections
  /// Workers in this process.
  private var inProcess: [WorkerID: @Sendable (CoordinatorMessage) -> Void] = [:]
  /// Current problems by worker name: unresponsive endpoints and faulty workers.
  private var troubles: [String: String]
  /// Recent events, for the operator.
  private var recent: [StatusReport.Happening] = []
  private static let recentMax = 12
  private var remainingTime = RemainingTime()
  /// When the run entered its first phase, in seconds since 1970.
  private let began: Double
  /// The highest fraction so far, so that the dashboard's bar stays put when the estimate grows.
  private var runProgress = 0.0
  /// The number of stored results at the last throughput sample, and its time.
  private var noted: (results: Int, at: Date)?
  private static let throughputEvery = 10.0

  package init(
    machine: consuming RunMachine, store: RunStore, control: MessageServer,
    progress: PreparationProgress = PreparationProgress(),
    jobLimit: JobLimit? = nil, silenceAtWork: Duration? = nil, log: Logger,
    restore: (@Sendable () throws -> RunMachine)? = nil,
    nameFiles: @escaping @Sendable (String) -> String = { $0 }
  ) {
    self.machine = machine
    self.store = store
    connections = WorkerConnections(control, silenceAtWork: silenceAtWork, log: log)
    self.progress = progress
    self.jobLimit = jobLimit
    tensorBoard = TensorBoardLog(store: store, log: log)
    self.log = log
    self.nameFiles = nameFiles
    self.restore = restore
    troubles = (try? store.faultyWorkers()) ?? [:]
    began = (try? store.phases())?.first?.at ?? Date().timeIntervalSince1970
  }

  private var now: Moment { Moment(measured: ContinuousClock.now - start) }

  private func decide(_ event: Event) -> [Effect] { machine.handle(event, at: now) }

  /// Handles messages from the control socket, in order and with one transaction for all.
  package func receive(_ events: [ServerEvent]) throws {
    var effects: [Effect] = []
    for event in events {
      switch connections.receive(event) {
      case .message(let message, let worker):
        do {
          try takeUploads(with: message, from: worker)
          effects += decide(.received(message, from: worker))
        } catch {
          drop("from \(worker): \(error)", of: worker.name)
        }
      case .disconnected(let worker): effects += decide(.disconnected(worker))
      case .invalid(let what, let name): drop(what, of: name)
      case .refused(let note): warn(note.description)
      case nil: break
      }
    }
    try perform(effects)
  }

  package func tick() throws {
    try perform(decide(.tick))
    try noteThroughput()
  }

  /// Records a throughput sample for the run's history.
  private func noteThroughput() throws {
    let date = Date()
    if let noted, date.timeIntervalSince(noted.at) < Self.throughputEvery { return }
    let results = machine.acceptedResults
    if let noted, results > noted.results {
      try store.note(results: results - noted.results, since: noted.at)
    }
    noted = (results, date)
  }

  /// Handles a recipe's call, an operator's command, or a message of a worker in this process.
  package func handle(_ event: Event) throws {
    try perform(decide(event))
  }

  package func status() -> StatusReport {
    var status = machine.status()
    status.recent = recent
    let figures = recipeProgress.figures
    status.stage = figures.stage
    if let iteration = machine.phase.iteration, iteration > 1 {
      status.stage?.title += ", iteration \(iteration)"
    }
    status.iterations = figures.iterations
    status.tuningPool = figures.tuningPool
    status.cachePool = figures.cachePool
    status.judged = figures.judged
    status.difficult = figures.difficult
    for (place, worker) in status.workers.enumerated() {
      status.workers[place].dropped = connections.dropped[worker.name] ?? 0
    }
    status.preparing = progress.current
    status.troubles? += troubles.sorted { $0.key < $1.key }.map(\.value)
    let date = Date().timeIntervalSince1970
    let cores = status.workers.filter { $0.isEndpoint != true }.map(\.threads).reduce(0, +)
    let left = remainingTime.estimate(
      in: machine.phase, rest: status.phaseRest, of: figures.forecast,
      WorkRates(cores: cores, secondsPerRequest: figures.secondsPerRequest), at: date)
    if let left, !status.paused {
      status.runEtaSeconds = left
      let elapsed = date - began
      runProgress = max(runProgress, elapsed + left > 0 ? elapsed / (elapsed + left) : 1)
      status.runProgress = runProgress
    }
    return status
  }

  func explain(_ subject: ExplanationSubject) -> [String] {
    let troubles =
      switch subject {
      case .phase: troubles.sorted { $0.key < $1.key }.map(\.value)
      case .worker(let name): [troubles[name]].compactMap(\.self)
      case .job, .question: [String]()
      }
    return [machine.explain(subject).description] + troubles
  }

  /// Connects an in-process worker. Its messages arrive as events.
  func connect(_ worker: WorkerID, deliver: @escaping @Sendable (CoordinatorMessage) -> Void) {
    inProcess[worker] = deliver
  }

  var isTrainingBusy: Bool { machine.isTrainingBusy }
  /// The run is paused only until the process ends, so its status is not worth showing.
  private(set) var isStopping = false

  func pauseToStop() throws {
    isStopping = true
    try handle(.command(.pause))
  }

  /// The model role that an open job needs.
  func role(of job: JobID) -> ModelRole? { machine.role(of: job) }

  /// - Parameter trouble: nil when the endpoint has recovered.
  func setTrouble(_ trouble: String?, of name: String) {
    troubles[name] = trouble
    if let trouble { warn(trouble) } else { log.notice("\(name) is responding again") }
  }

  func perform(_ command: Command) throws {
    if case .unrevoke(let worker) = command { troubles[worker] = nil }
    try handle(.command(command))
  }

  /// Moves the blobs that an expected message references into the run's store, so that no reference
  /// dangles.
  private func takeUploads(
    with message: WorkerMessage, from worker: WorkerID
  ) throws(BlobError) {
    switch machine.awaitedUpload(with: message, from: worker) {
    case .shard(let saved, let bytesMax):
      try store.uploads.take(
        [saved.weights, saved.moments], from: worker.name, within: bytesMax)
    case .student(let model): try store.uploads.take(model: model, from: worker.name)
    case nil: break
    }
  }

  /// Commits the state changes, then performs the remaining effects in order.
  private func perform(_ effects: [Effect]) throws {
    var effects = effects
    repeat {
      try commit(effects)
      effects = try effects.flatMap { try act(on: $0) }
    } while !effects.isEmpty
    if mustStartAgain { try startAgain() }
  }

  private func commit(_ effects: [Effect]) throws {
    let changes = effects.compactMap { if case .persist(let change) = $0 { change } else { nil } }
    guard !changes.isEmpty else { return }
    for case .phase(let phase, _) in changes {
      remainingTime.begin(
        phase, of: recipeProgress.figures.forecast, at: Date().timeIntervalSince1970)
    }
    try store.commit(changes, history: effects.compactMap(\.history))
    for change in changes { log.trace("durable: \(change.words)") }
    if changes.contains(where: \.makesStatesOld) { removeOldCheckpoints() }
    tensorBoard.append(changes)
  }

  /// Resumes from the store's state, as after a restart, and makes the recipe run from the top.
  /// Workers keep their current work.
  private func startAgain() throws {
    mustStartAgain = false
    guard let restore else { return }
    machine = try restore()
    start = .now
    noted = nil
    inbox = RecipeInbox(interruption: Restarted())
    inboxChanged.raise()
    if try store.fact(Fact.paused) == "true" { try handle(.command(.pause)) }
  }

  /// Uses a separate queue, because deleting files of several gigabytes takes a while.
  private func removeOldCheckpoints() {
    sweeper.async { [store, log] in
      do {
        try store.removeOldCheckpoints()
      } catch {
        log.warning("failed to remove old checkpoints: \(error)")
      }
    }
  }

  /// Waits until no more files are being removed, so that the store can be closed.
  func finishSweeping() { sweeper.sync {} }

  /// Performs one effect, and returns the effects of its answer.
  private func act(on effect: Effect) throws -> [Effect] {
    switch effect {
    case .persist: break
    case .send(let worker, let message):
      if let deliver = inProcess[worker] {
        deliver(message)
      } else {
        if case .openStep(let plan) = message {
          let step = "\(plan.training) step \(plan.step), attempt \(plan.attempt)"
          let ranks = plan.rankOwners.count { plan.members[$0].worker == worker }
          log.trace("\(step) opened for \(worker), which computes \(ranks) ranks")
        }
        connections.send(message, to: worker)
      }
    case .note(.invalidMessage(let worker, let invalidMessage)):
      drop("from \(worker): \(invalidMessage)", of: worker.name)
    case .note(.corruptsResults(let faulty)):
      troubles[faulty.name] = faulty.description
      log.error("\(Note.corruptsResults(faulty))")
      tell(faulty.description)
    case .note(let note):
      let words = nameFiles("\(note)")
      log.log(level: level(of: note), "\(words)")
      tell(words)
      if case .membersChanged(let training, _, _, _, _, _) = note {
        let event = HistoryEvent(kind: HistoryEvent.training, subject: training.name, words: words)
        try store.commit([], history: [event])
      } else if case .quarantined = note {
        let phase = machine.phase.name
        let event = HistoryEvent(kind: HistoryEvent.quarantine, subject: phase, words: words)
        try store.commit([], history: [event])
      }
    case .request(let request): return try perform(request)
    }
    return []
  }

  /// Returns the effects of the request's answer, if it has one.
  private func perform(_ request: Request) throws -> [Effect] {
    switch request {
    case .lookUp(let queries):
      let known = try store.ledger.results(for: queries.map(\.address))
      let found = queries.compactMap { query in
        known[query.address].map { KnownResult(job: query.job, result: $0) }
      }
      let declined = declineBeyondLimit(queries.filter { known[$0.address] == nil })
      return declined + decide(.lookedUp(asked: queries.map(\.job), found: found))
    case .recall(let report, let worker):
      guard let accepted = try store.acceptedResult(of: report.job) else { return [] }
      return decide(.recalled(report, from: worker, accepted))
    case .writeManifest(let training, let step, let shards):
      return decide(.manifestWritten(training, try writeManifest(training, step: step, shards)))
    case .startAgain: mustStartAgain = true
    case .deliver(let jobs): inbox.jobs += jobs
    case .deliverStudent(let export): inbox.student = export
    case .fail(let failure): inbox.interruption = failure
    }
    inboxChanged.raise()
    return []
  }

  /// Declines those of these jobs that the `JobLimit` does not allow, before they are queued.
  private func declineBeyondLimit(_ queries: [AddressQuery]) -> [Effect] {
    let declined = queries.filter { query in
      guard let role = machine.role(of: query.job) else { return false }
      return jobLimit?.admit(query.address, of: role) == false
    }
    guard let limit = jobLimit?.reached, !declined.isEmpty else { return [] }
    return decide(.declined(declined.map(\.job), limit))
  }

  /// Stores the manifest of a checkpoint whose shards are stored.
  private func writeManifest(_ training: TrainingID, step: Int, _ shards: [SavedShard]) throws
    -> TrainingCheckpoint
  {
    guard let plan = try store.trainings().first(where: { $0.plan.training == training })?.plan
    else { preconditionFailure("\(training) was planned before it was begun") }
    let manifest = CheckpointManifest(plan, step: step, shards)
    log.info("\(training): checkpoint after step \(step)")
    return TrainingCheckpoint(step: step, state: try store.blobs.put(manifest.bytes))
  }

  package func show(_ message: RecipeMessage) {
    switch message {
    case .notice(let text):
      log.notice("\(text)")
      tell(text)
    case .warning(let text): warn(text)
    case .metric(let tag, let value, let iteration):
      tensorBoard.append(tag, value, after: iteration)
    }
  }

  /// By default, `comd run` shows a person what is at `notice` or above.
  private func level(of note: Note) -> Logger.Level {
    if note.isWarning { return .warning }
    return switch note {
    case .validated: .notice
    case .left(let worker, let why) where why != .goodbye && inProcess[worker] == nil: .notice
    default: .info
    }
  }

  /// Counts and reports a worker's invalid message.
  func drop(_ what: String, of name: String) {
    if let words = connections.drop(what, of: name) { tell(words) }
  }

  /// Reports a warning in the log and in `comd status`.
  func warn(_ what: String) {
    log.warning("\(what)")
    tell(what)
  }

  private func tell(_ what: String) {
    if recent.count == Self.recentMax { recent.removeFirst() }
    recent.append(StatusReport.Happening(at: Date().timeIntervalSince1970, what: what))
  }
}
