import ComdMessages
import ComdPlatform
import ComdWire

/// Periodically tests the other workers of a training run, and reports the unreachable ones to the
/// coordinator. Runs on its own thread because it blocks on the network.
actor LinkTester {
  private let executor = ThreadExecutor(label: "links")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  /// Time between two tests; more with many workers, so that each makes at most 50 connections a
  /// second.
  private static let every = Duration.seconds(2)
  private static let perPeer = Duration.milliseconds(20)
  /// Maximum concurrent connection attempts.
  private static let atOnce = 64
  /// How often an all-reachable report is repeated, since messages may be lost.
  private static let repeats = 3

  private struct List {
    var training: TrainingID
    var peers: [StepMember]
  }

  private let control: MessageClient
  private nonisolated let list = Mutex<List?>(nil)
  /// Raised when there is a new list, and when it is time for the next test.
  private nonisolated let due = Signal()
  private var goodReports = 0
  private var testedAt: ContinuousClock.Instant?

  init(control: MessageClient) { self.control = control }

  /// Returns immediately.
  nonisolated func test(_ peers: [StepMember], of training: TrainingID) {
    list.withLock { $0 = List(training: training, peers: peers) }
    due.raise()
  }

  nonisolated func end(_ training: TrainingID) {
    list.withLock { if $0?.training == training { $0 = nil } }
  }

  /// Tests until cancelled.
  func run() async {
    let clock = Task { [due] in
      while !Task.isCancelled {
        try? await Task.sleep(for: Self.every)
        due.raise()
      }
    }
    defer { clock.cancel() }
    var last: List?
    while !Task.isCancelled {
      await due.wait()
      let list = list.withLock { $0 }
      guard let list else { continue }
      let isNew = last?.peers != list.peers
      if isNew { goodReports = 0 }
      let isEarly = testedAt.map { .now - $0 < Self.perPeer * list.peers.count } ?? false
      if isEarly && !isNew { continue }
      last = list
      report(unreachable(list.peers), of: list.training)
      testedAt = .now
    }
  }

  /// A connection must fail twice: a single packet may be lost.
  private func unreachable(_ peers: [StepMember]) -> [UnreachablePeer] {
    let suspects = failing(peers).map(\.peer)
    return failing(suspects).map { UnreachablePeer(worker: $0.peer.worker, reason: $0.reason) }
  }

  private func failing(_ peers: [StepMember]) -> [(peer: StepMember, reason: String)] {
    stride(from: 0, to: peers.count, by: Self.atOnce).flatMap { start in
      let some = peers[start..<min(peers.count, start + Self.atOnce)]
      let endpoints = some.map { reachable($0.endpoint, coordinator: control.endpoint) }
      return zip(some, zip(endpoints, ComdWire.unreachable(among: endpoints))).compactMap {
        peer, result in
        result.1.map { (peer, "\(result.0): \($0)") }
      }
    }
  }

  private func report(_ peers: [UnreachablePeer], of training: TrainingID) {
    goodReports = peers.isEmpty ? goodReports + 1 : 0
    if goodReports > Self.repeats { return }
    // If there is no connection, the next test sends a new report.
    try? control.send([Frame(encode(WorkerMessage.unreachable(training, peers)))])
  }
}
