/// Which model's answer comes first in the judge's prompt.
public enum PresentationOrder: Int, Hashable, Sendable, CaseIterable {
  case teacherFirst, studentFirst
}

/// The purpose of a job. All but the last are generation jobs, differing only in model and prompt.
public enum JobKind: Hashable, Sendable {
  /// Generates instruction `turn` (from 0) about an image, in a run that has only images.
  case firstInstruction(image: Digest, turn: Int)
  case teacherAnswer(InstructionID)
  case studentAnswer(InstructionID, iteration: Int)
  /// `attempt` starts at 1 and increases whenever the judge's reply cannot be parsed.
  case judgement(InstructionID, iteration: Int, order: PresentationOrder, attempt: Int)
  /// A judgment of a pair (from 0) of the judge check. `attempt` is 2 if the judge is asked in
  /// another way, because its replies had no scores.
  case judgeCheck(pair: Int, order: PresentationOrder, attempt: Int)
  /// The student's answer to one of this iteration's candidates, by its index.
  case candidate(Int, iteration: Int)
  /// The features of an image, from one of the encoders that a classifier may have, by its index.
  case features(image: Digest, encoder: Int, iteration: Int)
  /// Generates a new instruction from this one.
  case newInstruction(from: InstructionID, iteration: Int)
  /// Item `item` (from 0) of the evaluation set at index `set` in the settings.
  case evaluation(EvaluationSubject, set: Int, item: Int, iteration: Int)
  /// A request outside any run, by the number that its caller has given it. It is never stored.
  case prediction(Int)
  /// Fine-tunes the student with an external trainer; see `ExternalFineTuning`.
  case fineTuning(iteration: Int)

  /// Whether the job runs an external trainer, which may take hours.
  public var isFineTuning: Bool { if case .fineTuning = self { true } else { false } }

  /// The job's instruction; nil if it is not about one of the pools.
  public var question: InstructionID? {
    switch self {
    case .teacherAnswer(let id), .studentAnswer(let id, _), .judgement(let id, _, _, _),
      .newInstruction(let id, _):
      id
    case .firstInstruction, .judgeCheck, .candidate, .features, .evaluation, .prediction,
      .fineTuning:
      nil
    }
  }

  public var role: ModelRole {
    switch self {
    case .firstInstruction, .teacherAnswer, .evaluation(.teacher, _, _, _): .teacher
    case .judgement, .judgeCheck: .judge
    case .newInstruction: .augmentor
    case .studentAnswer, .candidate, .features, .evaluation(.student, _, _, _),
      .evaluation(.studentBlind, _, _, _), .prediction, .fineTuning:
      .student
    }
  }
}

/// A model's role in the method. Judge and augmentor default to the teacher.
public enum ModelRole: String, Hashable, Codable, Sendable, CaseIterable {
  case teacher, judge, augmentor, student
}

/// The model that is evaluated. The raw value is the name in reports.
public enum EvaluationSubject: String, Hashable, Sendable, CaseIterable {
  case teacher, student
  /// The student without the images: a text-only baseline.
  case studentBlind = "student-blind"
}

/// The images whose features one vision encoder has to compute.
public struct FeatureJobs: Hashable, Codable, Sendable {
  /// As in `JobKind.features`.
  public var encoder: Int
  public var model: Digest
  public var precision: Precision
  /// The features of one image.
  public var count: Int
  public var images: [Digest] = []

  public init(encoder: Int, model: Digest, precision: Precision, count: Int) {
    (self.encoder, self.model, self.precision, self.count) = (encoder, model, precision, count)
  }

  public func request(about image: Digest) -> GenerationRequest {
    GenerationRequest(ServedModel(model, precision), image: image, form: .features(count: count))
  }
}

/// A unit of work that is leased to one worker at a time.
public struct Job: Hashable, Sendable {
  public var id: JobID
  public var purpose: JobKind
  /// SHA-256 of `request.canonicalBytes`.
  public var address: Digest
  public var request: JobRequest

  public init(id: JobID, purpose: JobKind, address: Digest, request: JobRequest) {
    self.id = id
    self.purpose = purpose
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
public enum JobFailure: Hashable, Sendable, CustomStringConvertible {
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
