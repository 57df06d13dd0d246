/// Identifies a worker process. A restart keeps the name and changes the incarnation.
public struct WorkerID: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// The name in its access file; the same after a restart.
  public var name: String
  /// A random number that each process draws when it starts.
  public var incarnation: UInt64

  public init(name: String, incarnation: UInt64) {
    self.name = name
    self.incarnation = incarnation
  }

  public static func < (a: WorkerID, b: WorkerID) -> Bool {
    a.name == b.name ? a.incarnation < b.incarnation : a.name < b.name
  }

  public var description: String { "\(name)#\(String(incarnation, radix: 16))" }
}

/// One job of a run, numbered from 1 in the order in which the run created it.
public struct JobID: Hashable, Comparable, Sendable, CustomStringConvertible {
  public var number: Int64
  public init(_ number: Int64) { self.number = number }
  public static func < (a: JobID, b: JobID) -> Bool { a.number < b.number }
  public var description: String { "job \(number)" }
}

/// One attempt at a job. A worker may finish several attempts at one job, each with its own result.
public struct JobAttempt: Hashable, Comparable, Sendable, CustomStringConvertible {
  public var job: JobID
  /// Starts at 1 and increases whenever a lease ends without a result and the job is reassigned.
  public var attempt: Int

  public init(_ job: JobID, attempt: Int) {
    self.job = job
    self.attempt = attempt
  }

  public static func < (a: JobAttempt, b: JobAttempt) -> Bool {
    a.job == b.job ? a.attempt < b.attempt : a.job < b.job
  }

  public var description: String { "attempt \(attempt) of \(job)" }
}

/// One instruction of a run, numbered from 1 in order of import, then of admission.
public struct InstructionID: Hashable, Comparable, Codable, Sendable, CustomStringConvertible {
  public var number: Int64
  public init(_ number: Int64) { self.number = number }
  public static func < (a: InstructionID, b: InstructionID) -> Bool { a.number < b.number }
  public var description: String { "instruction \(number)" }
}

/// Identifies a training run: 0 is projector pretraining; n ≥ 1 is the fine-tuning of iteration n.
public struct TrainingID: Hashable, Comparable, Sendable, CustomStringConvertible {
  public var iteration: Int
  public init(iteration: Int) { self.iteration = iteration }
  public static let pretraining = TrainingID(iteration: 0)
  public static func < (a: TrainingID, b: TrainingID) -> Bool { a.iteration < b.iteration }
  /// The stable name used in JSON and in the database. Use `description` for display.
  public var name: String { iteration == 0 ? "pretraining" : "tuning \(iteration)" }
  public var description: String { phaseTitle(name) }
}
