public import ComdMessages

/// The work that a recipe expects a phase to take.
public struct PhaseForecast: Hashable, Sendable {
  public var phase: RunPhase
  /// The requests to other models than the student, whose speed is only known once they answer.
  public var requests: Int
  /// The model that gets those requests.
  public var role: ModelRole
  /// The student's time on one CPU core, computed from FLOPs; nil if it is not known.
  public var coreSeconds: Double?
  /// The most workers that can share that time; nil if there is no limit.
  public var workersMax: Int?

  public init(
    _ phase: RunPhase, requests: Int = 0, to role: ModelRole = .teacher, coreSeconds: Double? = 0,
    workersMax: Int? = nil
  ) {
    self.phase = phase
    self.requests = requests
    self.role = role
    self.coreSeconds = coreSeconds
    self.workersMax = workersMax
  }
}

/// What turns work into time, in a preview and in a live run.
public struct WorkRates: Sendable {
  /// The cores of all workers.
  public var cores: Int
  /// The inverse of the teacher's throughput; nil until that has been measured.
  public var secondsPerRequest: Double?

  public init(cores: Int, secondsPerRequest: Double?) {
    self.cores = cores
    self.secondsPerRequest = secondsPerRequest
  }

  /// Nil until the teacher's speed has been measured, unless there are no requests.
  public func seconds(forRequests requests: Int) -> Double? {
    requests == 0 ? 0 : secondsPerRequest.map { $0 * Double(requests) }
  }

  /// Nil if there is no worker, or if the student's work in one of the phases is not known.
  public func studentSeconds(in phases: [PhaseForecast]) -> Double? {
    let known = phases.compactMap(\.coreSeconds)
    guard cores > 0, known.count == phases.count else { return nil }
    return known.reduce(0, +) / Double(cores)
  }
}
