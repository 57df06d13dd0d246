import ComdMessages

/// A worker whose hello was accepted.
struct JoinedWorker: Sendable {
  let id: WorkerID
  var hello: WorkerHello
  private(set) var heardAt: Moment
  /// It is disconnected, or has been silent for too long.
  var isSuspect = false
  /// When its connection ended; nil if a message has arrived since.
  private(set) var disconnectedAt: Moment?
  /// The longest gap between two of its messages, decaying over time. It determines how long the
  /// worker may be silent before it counts as lost.
  private(set) var slowestGap = Duration.zero
  var sequence: UInt64 = 0
  /// The total number of jobs that it is willing to hold, from its latest heartbeat.
  var capacity = 0
  var draining = false
  var busyMilliseconds: Int64 = 0
  /// The worker's own description of what it is doing.
  var activity = ""
  /// The value of `busyMilliseconds` in the store.
  var busyPersisted: Int64 = 0
  /// The model of the last job that it was given, which is therefore in its memory.
  var lastModel: Digest?
  var accepted = 0
  /// Consecutive leases that expired without the worker ever listing the job.
  var missedLeases = 0
  var heldBackUntil = Moment.zero

  /// Notes that a message arrived from the worker.
  mutating func heard(at now: Moment) {
    let gap = now - heardAt
    slowestGap = max(gap, slowestGap - gap * Self.gapForgotten)
    heardAt = now
    isSuspect = false
    disconnectedAt = nil
  }

  mutating func disconnected(at now: Moment) {
    isSuspect = true
    disconnectedAt = now
  }

  /// `slowestGap` shrinks by this many seconds per second, however many messages arrive: a busy
  /// worker sends hundreds.
  private static let gapForgotten = 0.3
  /// A worker may be silent for this many times its slowest gap, at most `silenceMax`, if that is
  /// longer than the configured limit.
  private static let gapsAllowed = 2.0
  private static let silenceMax = Duration.seconds(30)

  /// How long the worker may be silent if the configured limit is `limit`.
  func patience(_ limit: Duration) -> Duration {
    max(limit, min(slowestGap * Self.gapsAllowed, Self.silenceMax))
  }
}

/// The result of a hello.
enum HelloOutcome: Hashable, Sendable {
  case refused(Refusal)
  /// A worker repeated its hello after reconnecting.
  case again
  case joined(replacing: WorkerID?)
}

/// The workers that take part. Only the newest incarnation of a name counts; older ones are
/// refused.
struct WorkerRegistry: Sendable {
  private(set) var workers: [String: JoinedWorker] = [:]
  /// Sorted.
  private(set) var names: [String] = []
  var revoked: Set<String>
  private(set) var kernelSet: String?
  /// The kernel set of each worker that has sent a hello, by name. The majority's set applies until
  /// a result depends on it; otherwise the first worker could lock out all others.
  private var kernelSets: [String: String] = [:]
  private var isKernelSetFixed: Bool
  private let protocolVersion: Int
  /// The engine that workers need.
  private let engine: WorkerEngine
  private let dependsOnKernels: Bool
  private var fenced: [String: [UInt64]] = [:]

  /// Replaced incarnations that are remembered for each name.
  private static let fencedIncarnationsMax = 8

  init(
    revoked: Set<String>, kernelSet: String?, protocolVersion: Int, engine: WorkerEngine = .native,
    dependsOnKernels: Bool = true
  ) {
    self.dependsOnKernels = dependsOnKernels
    self.engine = engine
    self.revoked = revoked
    self.kernelSet = kernelSet
    isKernelSetFixed = kernelSet != nil
    self.protocolVersion = protocolVersion
  }

  /// The worker under this exact identity, or nil.
  subscript(_ id: WorkerID) -> JoinedWorker? {
    guard let worker = workers[id.name], worker.id == id else { return nil }
    return worker
  }

  var ids: [WorkerID] { names.compactMap { workers[$0]?.id } }
  /// Sorted by name.
  var all: [JoinedWorker] { names.compactMap { workers[$0] } }

  mutating func update(_ id: WorkerID, _ change: (inout JoinedWorker) -> Void) {
    guard var worker = self[id] else { return }
    change(&worker)
    workers[id.name] = worker
  }

  mutating func hello(_ hello: WorkerHello, at now: Moment) -> HelloOutcome {
    let id = hello.worker
    if hello.protocolVersion != protocolVersion {
      return .refused(.protocolVersion(ours: protocolVersion, yours: hello.protocolVersion))
    }
    if revoked.contains(id.name) { return .refused(.revoked) }
    // An endpoint's answers do not depend on the worker's kernels.
    if hello.served.isEmpty {
      if WorkerEngine(kernelSet: hello.kernelSet) != engine {
        let ours = engine == .native ? "the native engine" : engine.kernelSetPrefix
        return .refused(.kernelSet(ours: ours, yours: hello.kernelSet))
      }
      countKernelSet(hello)
      if dependsOnKernels, let kernelSet, kernelSet != hello.kernelSet {
        return .refused(.kernelSet(ours: kernelSet, yours: hello.kernelSet))
      }
    }
    if isFenced(id) { return .refused(.nameInUse(at: "")) }
    let earlier = workers[id.name]
    if let earlier, earlier.id == id {
      update(id) { worker in
        worker.hello = hello
        worker.heard(at: now)
      }
      return .again
    }
    if let earlier { fence(earlier.id) }
    workers[id.name] = JoinedWorker(id: id, hello: hello, heardAt: now)
    names.append(id.name)
    names.sort()
    return .joined(replacing: earlier?.id)
  }

  private mutating func countKernelSet(_ hello: WorkerHello) {
    if isKernelSetFixed { return }
    kernelSets[hello.worker.name] = hello.kernelSet
    func count(_ kernelSet: String?) -> Int { kernelSets.values.count { $0 == kernelSet } }
    if count(hello.kernelSet) > count(kernelSet) { kernelSet = hello.kernelSet }
  }

  /// Pins the kernel set, because a result now depends on it.
  mutating func fixKernelSet() { isKernelSetFixed = kernelSet != nil }

  /// Joined workers whose kernel set has since been outvoted by a majority with a different one.
  var outvoted: [JoinedWorker] {
    if isKernelSetFixed || !dependsOnKernels { return [] }
    return all.filter { $0.hello.served.isEmpty && $0.hello.kernelSet != kernelSet }
  }

  /// Whether another incarnation of the same name took its place.
  func isFenced(_ id: WorkerID) -> Bool { fenced[id.name, default: []].contains(id.incarnation) }

  /// Marks workers that have been silent for too long as suspect.
  /// - Returns: newly suspect workers, and workers that are lost but not removed yet.
  mutating func checkSilence(
    at now: Moment, timing: Timing, patience: Double
  ) -> (suspected: [(WorkerID, Duration)], lost: [(WorkerID, Departure)]) {
    var suspected: [(WorkerID, Duration)] = []
    var lost: [(WorkerID, Departure)] = []
    for worker in all {
      let silence = now - worker.heardAt
      if let cut = worker.disconnectedAt, now - cut >= timing.reconnectPatience * patience {
        lost.append((worker.id, .disconnected))
      } else if silence >= worker.patience(timing.goneAfter) * patience {
        lost.append((worker.id, .silent(silence)))
      } else if silence >= worker.patience(timing.suspectAfter) * patience, !worker.isSuspect {
        workers[worker.id.name]?.isSuspect = true
        suspected.append((worker.id, silence))
      }
    }
    return (suspected, lost)
  }

  mutating func remove(_ id: WorkerID) {
    guard self[id] != nil else { return }
    workers[id.name] = nil
    names.removeAll { $0 == id.name }
  }

  private mutating func fence(_ id: WorkerID) {
    remove(id)
    fenced[id.name, default: []].append(id.incarnation)
    if fenced[id.name, default: []].count > WorkerRegistry.fencedIncarnationsMax {
      fenced[id.name]?.removeFirst()
    }
  }
}
