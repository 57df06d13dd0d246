package import CoordinatorCore
import Dispatch
import Domain
import Executors
import Foundation
import BlobStore
package import Logging
import WireFormat
package import Store
package import Transport

/// Owns the run's state machine. Handles one event at a time: persists, then sends messages.
///
/// Runs on its own thread, because every commit may block on the disk. The socket loop awaits each
/// batch of messages here, so a slow disk causes back-pressure at the socket.
package actor ClusterLoop {
  private let executor = ThreadExecutor(label: "coordinator")
  package nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private var machine: RunMachine
  private let store: RunStore
  private let control: MessageServer
  private let log: Logger
  /// Replaces digests in a message with file names.
  private let nameFiles: @Sendable (String) -> String
  private var start = ContinuousClock.now
  private let sweeper = DispatchQueue(label: "sweeper")
  /// Work for `BackgroundTasks`; see `CoordinatorCore.Request`.
  private let requests: AsyncStream<Request>.Continuation
  private var recorder: EventRecorder
  private var tensorBoard: TensorBoardLog
  private var hasToldJournalEnd = false
  /// Rebuilds the state machine from the store, as at coordinator startup.
  private let restore: (@Sendable () throws -> (RunMachine, EventRecorder))?
  private var mustStartAgain = false
  /// Progress of input preparation, before there are jobs.
  private let progress: PreparationProgress

  private var connections: [WorkerID: ConnectionID] = [:]
  private var workers: [ConnectionID: WorkerID] = [:]
  /// Workers in this process.
  private var inProcess: [WorkerID: @Sendable (CoordinatorMessage) -> Void] = [:]
  /// Current problems by worker name: unresponsive endpoints and faulty workers.
  private var troubles: [String: String]
  /// Each worker's address and the time of its last message, by name.
  private var lastHeard: [String: (worker: WorkerID, address: String, at: Moment)] = [:]
  /// A worker that sent a message this recently on an open connection counts as active. Otherwise
  /// two processes with the same access file would displace each other forever.
  private let silenceAtWork: Duration
  /// Number of invalid messages that were dropped, by worker name.
  private var dropped: [String: Int] = [:]
  /// Recent events, for the operator.
  private var recent: [StatusReport.Happening] = []
  private static let recentMax = 12
  private var forecast: PhaseHistory
  /// The number of stored results at the last throughput sample, and its time.
  private var noted: (results: Int, at: Date)?
  private static let throughputEvery = 10.0

  package init(
    machine: consuming RunMachine, store: RunStore, control: MessageServer,
    requests: AsyncStream<Request>.Continuation, recorder: sending EventRecorder = EventRecorder(),
    progress: PreparationProgress = PreparationProgress(),
    silenceAtWork: Duration = .milliseconds(1500), log: Logger,
    restore: (@Sendable () throws -> (RunMachine, EventRecorder))? = nil,
    nameFiles: @escaping @Sendable (String) -> String = { $0 }
  ) {
    self.machine = machine
    (self.store, self.control) = (store, control)
    (self.requests, self.progress) = (requests, progress)
    self.recorder = recorder
    tensorBoard = TensorBoardLog(store: store, log: log)
    (self.silenceAtWork, self.log) = (silenceAtWork, log)
    (self.nameFiles, self.restore) = (nameFiles, restore)
    troubles = (try? store.faultyWorkers()) ?? [:]
    forecast = PhaseHistory(phases: (try? store.phases()) ?? [])
  }

  private var now: Moment { Moment(measured: ContinuousClock.now - start) }

  /// The only way to pass an event to the state machine; records every event with its effects.
  private func decide(_ event: Event) -> [Effect] {
    let now = now
    let effects = machine.handle(event, at: now)
    recorder.add(event, at: now, effects)
    return effects
  }

  /// Handles messages from the control socket, in order and with one transaction for all.
  package func receive(_ events: [ServerEvent]) throws {
    var effects: [Effect] = []
    for event in events {
      switch event {
      case .message(let incoming): effects += handle(incoming)
      case .undeliverable(let connection, _): forget(connection)
      case .closed(let connection):
        guard let worker = workers[connection] else { continue }
        let isLatest = connections[worker] == connection
        forget(connection)
        if isLatest { effects += decide(.disconnected(worker)) }
      }
    }
    try perform(effects)
  }

  package func tick() throws {
    try perform(decide(.tick))
    if recorder.wantsFingerprint(at: now) { try storeFingerprint() }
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

  /// Handles the result of a request, or an operator's command.
  package func handle(_ event: Event) throws {
    try perform(decide(event))
  }

  /// Flushes the pending events. If that fails, only events without state changes are lost.
  package func finishRecording() { try? storeFingerprint() }

  func storeFingerprint() throws {
    recorder.addFingerprint(of: machine, at: now)
    try recording { try recorder.commit([], history: [], to: store) }
  }

  /// Runs work that stores events. After a failure, pending events must not reach the journal:
  /// their changes may be missing.
  private func recording(_ work: () throws -> Void) throws {
    do {
      try work()
    } catch {
      recorder.stop("\(error)")
      throw error
    }
    if let end = recorder.end, !hasToldJournalEnd {
      hasToldJournalEnd = true
      warn("the journal ends here, the run continues: \(end)")
    }
  }

  package func status() -> StatusReport {
    var status = machine.status(at: now)
    (status.recent, status.journalEnd) = (recent, recorder.end)
    for (place, worker) in status.workers.enumerated() {
      status.workers[place].dropped = dropped[worker.name] ?? 0
    }
    status.preparing = progress.current
    status.troubles? += troubles.sorted { $0.key < $1.key }.map(\.value)
    let date = Date().timeIntervalSince1970
    let left = forecast.remaining(
      in: machine.phase, left: status.etaSeconds, iterations: status.iterations, at: date)
    if let left, !status.paused {
      status.runEtaSeconds = left
      let elapsed = forecast.elapsed(at: date)
      status.runProgress = elapsed + left > 0 ? elapsed / (elapsed + left) : 1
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
    return [machine.explain(subject, at: now).description] + troubles
  }

  /// Connects an in-process worker. Its messages arrive as events.
  func connect(_ worker: WorkerID, deliver: @escaping @Sendable (CoordinatorMessage) -> Void) {
    inProcess[worker] = deliver
  }

  /// The model role that an open job needs.
  func role(of job: JobID) -> ModelRole? { machine.role(of: job) }

  /// - Parameter trouble: nil when the endpoint has recovered.
  func setTrouble(_ trouble: String?, of name: String) {
    troubles[name] = trouble
    if let trouble { warn(trouble) } else { log.info("\(name) is responding again") }
  }

  func admit(_ worker: String) throws {
    troubles[worker] = nil
    try handle(.command(.unrevoke(worker: worker)))
  }

  private func handle(_ incoming: Incoming) -> [Effect] {
    var message: WorkerMessage
    do {
      guard incoming.frames.count == 1 else {
        throw ProtocolError.malformed(
          message: "expected 1 frame, got \(incoming.frames.count)")
      }
      message = try decodeWorkerMessage(incoming.frames[0].bytes)
    } catch {
      drop("from \(incoming.peer): \(error)", of: incoming.peer)
      return []
    }
    if case .hello(var hello) = message {
      // The key identifies the worker; the name in its message must match.
      guard hello.worker.name == incoming.peer else {
        drop(
          "from \(incoming.peer): a hello under the name \(hello.worker.name)", of: incoming.peer)
        return []
      }
      if let other = lastHeard[incoming.peer], other.worker != hello.worker,
        connections[other.worker] != nil, now - other.at < silenceAtWork
      {
        let refusal = Refusal.nameInUse(at: other.address)
        warn(Note.refused(hello.worker, refusal).description)
        send(.refused(refusal), on: incoming.connection)
        return []
      }
      // Only this process calls endpoints; a remote worker could otherwise take all their jobs.
      hello.served = []
      hello.peerEndpoint = passedOn(hello.peerEndpoint, from: incoming.address)
      message = .hello(hello)
      connections[hello.worker] = incoming.connection
      workers[incoming.connection] = hello.worker
    }
    guard let worker = workers[incoming.connection] else {
      // The worker joined before a restart, or has a new connection: ask for a hello.
      send(.helloWanted, on: incoming.connection)
      return []
    }
    lastHeard[incoming.peer] = (worker, incoming.address, now)
    do {
      try takeUploads(with: message, from: worker)
    } catch {
      drop("from \(worker): \(error)", of: worker.name)
      return []
    }
    return decide(.received(message, from: worker))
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

  private func forget(_ connection: ConnectionID) {
    guard let worker = workers.removeValue(forKey: connection) else { return }
    if connections[worker] == connection { connections[worker] = nil }
  }

  /// Commits the state changes, then performs the remaining effects in order.
  private func perform(_ effects: [Effect]) throws {
    var effects = effects
    try recording {
      repeat {
        try commit(effects)
        effects = try effects.flatMap { try act(on: $0) }
      } while !effects.isEmpty
    }
    if mustStartAgain { try startAgain() }
  }

  private func commit(_ effects: [Effect]) throws {
    let changes = effects.compactMap { if case .persist(let change) = $0 { change } else { nil } }
    guard !machine.isOpenEnded, !changes.isEmpty || recorder.isFull else { return }
    for case .phase(let phase) in changes {
      forecast.begin(phase, at: Date().timeIntervalSince1970)
    }
    try recorder.commit(changes, history: effects.compactMap(\.history), to: store)
    for change in changes { log.trace("durable: \(change.words)") }
    if changes.contains(where: \.makesStatesOld) { removeOldCheckpoints() }
    if let input = machine.input { tensorBoard.append(changes, input: input) }
  }

  /// Resumes from the store's state, as after a restart. Workers keep their current work.
  private func startAgain() throws {
    mustStartAgain = false
    guard let restore, let input = machine.input else { return }
    try storeFingerprint()
    (machine, recorder) = try restore()
    (start, lastHeard, noted) = (.now, [:], nil)
    try store.setFact(Fact.judgeCheck(iteration: machine.phase.numbers.iteration), "")
    if try store.fact(Fact.paused) == "true" { try handle(.command(.pause)) }
    try handle(.prepared(input, pool: []))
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

  /// Performs one effect. Look-ups in the store are answered at once, and the effects of their
  /// results are returned.
  private func act(on effect: Effect) throws -> [Effect] {
    switch effect {
    case .persist: return []
    case .send(let worker, let message):
      if let deliver = inProcess[worker] {
        deliver(message)
        return []
      }
      guard let connection = connections[worker] else { return [] }
      if case .openStep(let plan) = message { log.trace("\(plan.words) opened for \(worker)") }
      send(message, on: connection)
      return []
    case .note(.invalidMessage(let worker, let invalidMessage)):
      drop("from \(worker): \(invalidMessage)", of: worker.name)
      return []
    case .note(.corruptsResults(let faulty)):
      troubles[faulty.name] = faulty.description
      log.error("\(Note.corruptsResults(faulty))")
      tell(faulty.description)
      return []
    // `comd predict` reports the images that it skips itself.
    case .note(.quarantined) where machine.isOpenEnded, .note(.failed) where machine.isOpenEnded:
      return []
    case .note(let note):
      let words = nameFiles("\(note)")
      log.log(level: note.isWarning ? .warning : .info, "\(words)")
      tell(words)
      if case .membersChanged(let training, _, _, _, _, _) = note {
        try store.record([
          HistoryEvent(kind: HistoryEvent.training, subject: training.name, words: words)
        ])
      } else if case .quarantined = note {
        let phase = machine.phase.name
        try store.record([HistoryEvent(kind: SkippedRecords.event, subject: phase, words: words)])
      }
      return []
    case .request(.lookUp(let queries)): return decide(try store.lookUp(queries))
    case .request(.recall(let report, let worker)):
      guard let accepted = try store.acceptedResult(of: report.job) else { return [] }
      return decide(.recalled(report, from: worker, accepted))
    case .request(.startAgain):
      mustStartAgain = true
      return []
    case .request(let request):
      requests.yield(request)
      return []
    }
  }

  /// Counts a worker's invalid message. To keep one worker from flooding the log and the recent
  /// events, only powers of two are reported after the tenth message.
  func drop(_ what: String, of name: String) {
    let count = dropped[name, default: 0] + 1
    dropped[name] = count
    guard count <= 10 || count.nonzeroBitCount == 1 else { return }
    log.warning("dropped invalid message \(count): \(what)")
    tell("dropped an invalid message \(what)" + (count > 1 ? " (\(count) so far)" : ""))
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

  /// A message that cannot be sent is lost; the protocol tolerates the loss of any message.
  private func send(_ message: CoordinatorMessage, on connection: ConnectionID) {
    do {
      for part in message.parts { try control.send([Frame(encode(part))], to: connection) }
    } catch {
      log.debug("failed to send a message: \(error)")
    }
  }
}
