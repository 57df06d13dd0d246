/// A model's role in the method. Judge and augmentor default to the teacher.
public enum ModelRole: String, Hashable, Codable, Sendable, CaseIterable {
  case teacher, judge, augmentor, student
}

/// A named list of related requests, such as the teacher's answers. A recipe finds its requests
/// again after a restart by their array and their index in it, as in the job arrays of Slurm.
public struct JobArray: Hashable, Sendable {
  /// What the indices stand for. It only decides how a job is described to the user.
  public enum Unit: Int, Hashable, Sendable {
    case item
    /// The index is the instruction's number.
    case instruction
    /// A job is described by the image of its request.
    case image
  }

  /// The name is unique within a run.
  public var name: String
  /// The role to which the costs of the requests are attributed.
  public var role: ModelRole
  public var unit: Unit

  public init(_ name: String, role: ModelRole, unit: Unit = .item) {
    self.name = name
    self.role = role
    self.unit = unit
  }

  public subscript(index: Int) -> JobLabel { JobLabel(array: self, index: index) }
}

/// The place of a request in its `JobArray`.
public struct JobLabel: Hashable, Sendable {
  public var array: JobArray
  /// It is not negative, and the indices of an array may have gaps.
  public var index: Int
}

/// A unit of work that is leased to one worker at a time.
public struct Job: Hashable, Sendable {
  public var id: JobID
  public var label: JobLabel
  /// SHA-256 of `request.canonicalBytes`.
  public var address: Digest
  public var request: JobRequest

  public init(id: JobID, label: JobLabel, address: Digest, request: JobRequest) {
    self.id = id
    self.label = label
    self.address = address
    self.request = request
  }
}

/// A job as sent to a worker, with everything that the worker needs.
public struct Assignment: Hashable, Sendable {
  public var job: JobID
  /// Starts at 1 and increases whenever a lease expires and the job is reassigned.
  public var attempt: Int
  public var address: Digest
  public var request: JobRequest

  public init(job: JobID, attempt: Int, address: Digest, request: JobRequest) {
    self.job = job
    self.attempt = attempt
    self.address = address
    self.request = request
  }
}

/// Why a worker could not run a job or join a training run. Caused by the environment, not by a
/// bug.
public enum JobFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// A model or image could not be fetched: its digest and the reason.
  case blobUnavailable(Digest, String)
  case imageUnreadable(Digest, String)
  case modelUnusable(Digest, String)
  case promptTooLong(tokens: Int, limit: Int)
  case outOfMemory(String)
  /// A fault of this machine, such as its disk or its network.
  case machineFault(String)
  /// The endpoint rejected this request or returned no usable response.
  case requestRefused(String)

  /// Whether another machine, or the same one later, may succeed. The other failures would occur on
  /// every machine.
  public var isMachineSpecific: Bool {
    switch self {
    case .blobUnavailable, .outOfMemory, .machineFault: true
    case .imageUnreadable, .modelUnusable, .promptTooLong, .requestRefused: false
    }
  }

  public var description: String {
    switch self {
    case .blobUnavailable(let digest, let reason): "blob \(digest) is unavailable: \(reason)"
    case .imageUnreadable(let digest, let reason): "image \(digest) is unreadable: \(reason)"
    case .modelUnusable(let digest, let reason): "model \(digest) is unusable: \(reason)"
    case .promptTooLong(let tokens, let limit): "the prompt has \(tokens) tokens (max \(limit))"
    case .outOfMemory(let reason): "out of memory: \(reason)"
    case .machineFault(let reason), .requestRefused(let reason): reason
    }
  }
}

/// How a job ended on a worker.
public enum JobOutcome: Hashable, Sendable {
  case success(GenerationResult)
  /// An external trainer has produced this student, and the worker has uploaded it.
  case fineTuned(student: Digest)
  case failure(JobFailure)

  /// The new student, if this is the outcome of a fine-tuning job.
  public var student: Digest? { if case .fineTuned(let student) = self { student } else { nil } }
}

/// A worker's report of a finished job. It stays in the worker's spool until acknowledged.
public struct JobReport: Hashable, Sendable {
  public var job: JobID
  public var attempt: Int
  public var address: Digest
  public var outcome: JobOutcome
  /// Nil if an endpoint or an external command did the work.
  public var cost: WorkCost?

  /// Identifies this report in the coordinator's acknowledgement.
  public var jobAttempt: JobAttempt { JobAttempt(job, attempt: attempt) }
  public var isSuccess: Bool { if case .failure = outcome { false } else { true } }

  public init(job: JobID, attempt: Int, address: Digest, outcome: JobOutcome, cost: WorkCost? = nil)
  {
    self.job = job
    self.attempt = attempt
    self.address = address
    self.outcome = outcome
    self.cost = cost
  }

  public init(_ assignment: Assignment, _ outcome: JobOutcome, cost: WorkCost? = nil) {
    self.init(
      job: assignment.job, attempt: assignment.attempt, address: assignment.address,
      outcome: outcome, cost: cost)
  }
}

extension ModelRole {
  /// Whether a run can still finish if the endpoint of this role fails every request.
  public var isDispensable: Bool { self == .judge }
}
