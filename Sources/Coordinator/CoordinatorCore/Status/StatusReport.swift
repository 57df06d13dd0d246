public import ComdMessages

/// The status of a run, for people and scripts: `comd status --json` prints it in snake case.
public struct StatusReport: Codable, Sendable {
  public struct Worker: Codable, Sendable {
    public var name: String
    public var incarnation: String
    /// `alive`, `suspect` or `draining`.
    public var health: String
    public var silentSeconds: Double
    public var threads: Int
    public var holding: Int
    public var accepted: Int
    public var busySeconds: Double
    /// Number of invalid messages that were dropped.
    public var dropped = 0
    public var memoryBytes: Int64?
    /// What the worker is doing or why it is idle, as text.
    public var doing: String?
    /// Its speed relative to the median of the workers that do the same work.
    public var speed: Double?
    /// Whether it is the coordinator's client of an endpoint, and not a process.
    public var isEndpoint: Bool?
  }
  /// A worker that has left and not come back.
  public struct Absent: Codable, Hashable, Sendable {
    public var name: String
    /// Why it left, in words.
    public var doing: String
  }
  public struct Training: Codable, Sendable {
    public var name: String
    public var steps: Int
    public var stepsTotal: Int
    public var loss: Double?
    public var members: [String]
    public var doing: String
    /// The steps of an epoch, if training may stop after each.
    public var epochSteps: Int?
    /// The most workers that can share a step.
    public var workersMax: Int?
  }
  public struct Jobs: Codable, Sendable {
    public var waiting = 0
    public var leased = 0
    public var done = 0
    public var quarantined = 0
    /// Given to a second worker as well, because the first one was late.
    public var speculated = 0
    /// Taken back from a worker that was lost or stuck.
    public var reassigned = 0
  }
  /// An event, as it appears in the log.
  public struct Happening: Codable, Hashable, Sendable {
    /// Seconds since 1970.
    public var at: Double
    public var what: String
    public init(at: Double, what: String) {
      self.at = at
      self.what = what
    }
  }

  public var run: String
  public var phase: String
  /// What the recipe is doing within the phase; nil if it has not said.
  public var stage: Stage?
  public var iterations = 0
  public var paused = false
  public var jobs = Jobs()
  public var jobsPerSecond: Double?
  /// Until the end of the phase, at the current rate.
  public var etaSeconds: Double?
  /// Until the end of the whole run, as `RemainingTime` estimates it.
  public var runEtaSeconds: Double?
  /// The elapsed fraction of the run's time, from 0 to 1.
  public var runProgress: Double?
  public var tuningPool = 0
  public var cachePool = 0
  public var judged = 0
  public var difficult = 0
  public var training: Training?
  public var workers: [Worker] = []
  /// At most `awayMax`.
  public var away: [Absent]?
  static let awayMax = 100
  /// What the phase waits for.
  public var waitingFor: String
  /// Current failures that are being retried, possibly on another worker.
  public var troubles: [String]?
  /// The latest events, oldest first.
  public var recent: [Happening] = []
  /// The loading progress, before there are jobs.
  public var preparing: PreparationStep?
  /// Token usage by role; nil if no model is served by an endpoint.
  public var servers: [ServerTokens]?
}

extension StatusReport {
  /// The status of a run that has no live coordinator.
  public init(run: String, isFinished: Bool, why: String) {
    let phase = isFinished ? RunPhase.finished.name : "stopped"
    self.init(run: run, phase: phase, runProgress: isFinished ? 1 : nil, waitingFor: why)
  }
}

/// Seconds as `42s`, `3m05s`, `2h07m`.
public func clock(_ seconds: Double) -> String {
  func two(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
  let whole = Int(min(max(seconds, 0), 1e9).rounded())
  switch whole {
  case 3_600...: return "\(whole / 3_600)h\(two(whole % 3_600 / 60))m"
  case 60..<3_600: return "\(whole / 60)m\(two(whole % 60))s"
  case _: return "\(whole)s"
  }
}

public func rounded(_ value: Double, _ decimals: Int) -> Double {
  var factor = 1.0
  for _ in 0..<decimals { factor *= 10 }
  return (value * factor).rounded() / factor
}

/// What the coordinator is loading before it can assign jobs, and its progress.
public struct PreparationStep: Codable, Hashable, Sendable {
  public var what: String
  public var unit: String
  public var done = 0
  /// Nil where it is not known.
  public var total: Int?
  public var seconds = 0.0

  public init(what: String, unit: String, total: Int?) {
    self.what = what
    self.unit = unit
    self.total = total
  }
}
