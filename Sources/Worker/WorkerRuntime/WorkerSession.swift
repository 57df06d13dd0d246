import ComdMessages
import ComdPlatform
import ComdWire
import ComdWorkerCore
import Foundation
import Logging

/// The worker's side of the control socket: reports the worker's identity, its jobs and their
/// results.
///
/// Handles one message at a time and computes nothing itself. Results are in the spool before they
/// are sent, and stay there until the coordinator has acknowledged them.
actor WorkerSession {
  /// How long a result waits for others, to be written and sent together with them.
  static let gathering = Duration.milliseconds(5)
  /// Unacknowledged results are resent after this many heartbeats.
  static let beatsBetweenOffers = 8

  /// The worker's greeting, without the cached models, which change.
  private let identity: WorkerHello
  private let control: MessageClient
  private var queue: WorkerJobQueue { didSet { updateHeartbeat() } }
  private let spool: SpoolWriter
  /// Finished jobs and acknowledged results that are not yet recorded in the spool.
  private var ended: [JobReport] = []
  private var forgotten: [JobAttempt] = []
  /// Raised when either list gets a new entry.
  private let endings = Signal()
  /// Results that are being written to the spool. They are reported only after that.
  private var unspooled: Set<JobAttempt> = []
  private let library: ModelLibrary
  private let runner: JobRunner
  private let rank: TrainingWorker
  private let links: LinkTester
  private let log: Logger

  private var welcome: Welcome?
  /// When the connection to the coordinator was lost.
  private var awaySince: ContinuousClock.Instant? = .now
  private let awayMax: Duration?
  /// This worker was told to stop, and has asked to be drained.
  private var isLeaving = false
  /// When the coordinator first rejected this worker's key.
  private var refusedSince: ContinuousClock.Instant?
  /// How often the coordinator has reported another process under this worker's name.
  private var namesakes = 0
  /// How long to retry with a rejected key: the coordinator picks up new keys after a short delay.
  private static let refusedMax = Duration.seconds(4)
  /// A killed process may still count as alive for a moment.
  private static let namesakesMax = 5
  private var isRunOver = false
  private var draining = false { didSet { updateHeartbeat() } }
  private let heartbeats: HeartbeatSender
  private let activity: Activity
  /// Cancelled jobs that the engine may still be computing.
  private var unwanted: [JobID] = []
  /// Raised when jobs may begin.
  private let work = Signal()
  /// Raised when the engine has something to compute.
  private let steps = Signal()

  init(
    identity: WorkerHello, control: MessageClient, spool: consuming Spool, library: ModelLibrary,
    runner: JobRunner, rank: TrainingWorker, links: LinkTester, activity: Activity,
    awayMax: Duration?, log: Logger
  ) {
    self.identity = identity
    self.control = control
    queue = WorkerJobQueue(
      unacknowledged: spool.pending.compactMap { try? decodeJobReport($0.payload) })
    self.spool = SpoolWriter(spool)
    self.library = library
    self.runner = runner
    self.rank = rank
    self.links = links
    self.awayMax = awayMax
    self.activity = activity
    heartbeats = HeartbeatSender(control: control, activity: activity)
    self.log = log
  }

  /// Handles messages from the coordinator until this worker is drained or stopped.
  func run() async throws -> WorkerEnd {
    defer { heartbeats.end() }
    let kept = queue.unacknowledgedReports.count
    if kept > 0 { log.info("\(kept) spooled results are not yet acknowledged") }
    while let event = await control.events.next() {
      switch event {
      case .connected:
        refusedSince = nil
        awaySince = nil
        await sayHello()
        if isLeaving { send(.leaving) }
      case .disconnected where isLeaving: return .stopped
      case .disconnected where draining && queue.holding.isEmpty:
        // There is no connection for a goodbye. Unacknowledged results stay on the disk.
        return isRunOver ? .runOver : .drained
      case .disconnected:
        awaySince = .now
        log.info("lost the connection to the coordinator; continuing to work and reconnecting")
      case .refused:
        if refusedSince == nil {
          log.warning("the coordinator does not know this worker's key; retrying")
        }
        let since = refusedSince ?? .now
        refusedSince = since
        if .now - since >= Self.refusedMax {
          throw WorkerError.unknownKey(coordinator: control.endpoint)
        }
      case .unreachable(let reason):
        log.warning("the coordinator cannot be reached: \(reason); retrying")
      case .message(let frames):
        guard let frame = frames.first else { continue }
        do {
          try await handle(decodeCoordinatorMessage(frame.bytes))
        } catch let error as ProtocolError {
          log.warning("dropped a message from the coordinator: \(error)")
        }
      }
      if draining, queue.isClear {
        send(.goodbye)
        if isLeaving { return .stopped }
        return isRunOver ? .runOver : .drained
      }
    }
    return .stopped
  }

  /// Asks the coordinator to be drained; `run` returns when that is done.
  /// - Returns: false if there is no coordinator to ask.
  func leave() -> Bool {
    guard awaySince == nil, welcome != nil else { return false }
    isLeaving = true
    send(.leaving)
    return true
  }

  /// Resends unacknowledged results every `beatsBetweenOffers` heartbeats. Throws if the
  /// coordinator is unreachable for too long.
  func offerAgain() async throws {
    while !Task.isCancelled {
      if let awayMax, let awaySince, .now - awaySince > awayMax {
        throw WorkerError.noCoordinator(at: control.endpoint, for: awayMax)
      }
      if welcome != nil { report(queue.unacknowledgedReports) }
      let every = (welcome?.heartbeatEvery ?? .milliseconds(100)) * Self.beatsBetweenOffers
      try? await Task.sleep(for: every)
    }
  }

  /// Passes jobs to the engine, where they join the running ones.
  func begin() async throws {
    while !Task.isCancelled {
      // Drop these first: the next jobs may include the same ones, assigned again.
      if !unwanted.isEmpty {
        let jobs = unwanted
        unwanted.removeAll()
        await runner.drop(jobs)
      }
      let next = queue.begin(runner.runningMax)
      guard let model = next.first?.request.served else {
        await work.wait()
        continue
      }
      activity.text = "loading a model"
      let failure = await runner.use(model)
      activity.text = ""
      if let failure {
        finish(next.map { JobReport($0, .failure(failure)) })
        continue
      }
      await runner.take(next.filter { queue.running($0.job) != nil })
      steps.raise()
    }
  }

  /// Reports each job when it ends, and measures the time during which any is running.
  func compute() async throws {
    let clock = ContinuousClock()
    while !Task.isCancelled {
      let begun = clock.now
      let (reports, continues) = await runner.nextReports()
      heartbeats.worked(clock.now - begun)
      if !reports.isEmpty { finish(reports) }
      if !continues { await steps.wait() }
    }
  }

  /// Writes ended jobs to the spool, then reports them, and removes acknowledged ones. Whatever
  /// arrives during a write is written together in the next one.
  func keep() async throws {
    while !Task.isCancelled {
      await endings.wait()
      // Jobs of a batch end shortly after one another. Waiting a moment lets them share one write
      // and one message, while the remaining jobs keep the engine busy.
      if queue.isComputing(beside: ended) { try? await Task.sleep(for: Self.gathering) }
      try await write()
    }
  }

  private func write() async throws {
    let wanted = queue.finish(ended)
    let old = forgotten
    ended = []
    forgotten = []
    unspooled = Set(wanted.map(\.jobAttempt))
    if !wanted.isEmpty { work.raise() }
    try await spool.write(
      kept: wanted.map { ($0.jobAttempt, encode($0)) }, forgotten: old)
    unspooled = []
    if wanted.isEmpty { return }
    log.debug("\(wanted.count) results kept")
    report(wanted)
  }

  /// Takes part in training runs.
  nonisolated func train() async {
    let heartbeats = heartbeats
    await rank.run { heartbeats.worked($0) }
  }

  private func handle(_ message: CoordinatorMessage) async throws {
    switch message {
    case .welcome(let new):
      if welcome == nil { log.info("joined run \(new.run)") }
      welcome = new
      updateHeartbeat()
      heartbeats.begin(every: new.heartbeatEvery)
      report(queue.unacknowledgedReports)
      rank.resendStatus()
    case .helloWanted: await sayHello()
    case .refused(.nameInUse(let address))
    where welcome == nil && !address.isEmpty && namesakes < Self.namesakesMax:
      if namesakes == 0 {
        log.warning("another process runs under this worker's name at \(address); retrying")
      }
      namesakes += 1
      try await Task.sleep(for: .seconds(1))
      await sayHello()
    case .refused(let refusal): throw WorkerError.refused(refusal)
    case .assign(let assignments):
      report(queue.take(assignments))
      work.raise()
    case .acknowledge(let attempts):
      forgotten += queue.acknowledged(attempts)
      endings.raise()
    case .cancel(let jobs):
      queue.cancel(jobs)
      unwanted += jobs
      work.raise()
    case .testLinks(let training, let peers): links.test(peers, of: training)
    case .endTraining(let training):
      links.end(training)
      rank.put(message)
    case .openStep, .prepareTraining, .commitStep, .export: rank.put(message)
    case .drain(let isOver):
      log.info("\(isOver ? "the run is over" : "drained"): finishing \(queue.holding.count) jobs")
      isRunOver = isOver
      draining = true
    }
  }

  private func finish(_ reports: [JobReport]) {
    ended += reports
    endings.raise()
  }

  private func report(_ reports: [JobReport]) {
    let kept = reports.filter { !unspooled.contains($0.jobAttempt) }
    for message in reportMessages(kept) { send(message) }
  }

  private func sayHello() async {
    var hello = identity
    hello.models = await library.onDisk + identity.models
    send(.hello(hello))
  }

  private func updateHeartbeat() {
    let holding = queue.holding
    let credit = draining ? 0 : max(0, (welcome?.heldJobsMax ?? 0) - holding.count)
    heartbeats.hold(holding, credit: credit)
  }

  /// Messages that cannot be sent now are repeated after the next welcome.
  private func send(_ message: WorkerMessage) {
    do {
      try control.send([Frame(encode(message))])
    } catch {
      log.debug("not sent: \(error)")
    }
  }
}
