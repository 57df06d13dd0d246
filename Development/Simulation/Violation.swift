public import ComdCoordinatorCore
public import ComdMessages

/// An invariant that a history violated.
public enum Violation: Hashable, Sendable, CustomStringConvertible {
  case acceptedTwice(JobID)
  /// A worker was told to forget a result that the store does not have.
  case acknowledgedLost(JobID)
  /// A finished result never reached the coordinator, although its worker's disk is intact.
  case finishedLost(JobID, on: String)
  /// Two attempts gave different results for the same request.
  case duplicateResultMismatch(JobID)
  case twoLiveLeases(JobID, WorkerID, WorkerID)
  case attemptReused(JobID, attempt: Int)
  case jobNumberReused(JobID)
  case stepAttemptReused(TrainingID, attempt: UInt64)
  /// A worker applied a step that was not durable.
  case stateAheadOfCommit(WorkerID, step: Int, committed: Int)
  case stepOutOfOrder(TrainingID, step: Int, committed: Int)
  case lossDiffers(TrainingID, step: Int)
  case weightsDiffer(TrainingID)
  /// A worker's weights differ from those of the other members of a training run.
  case memberDiffers(WorkerID, TrainingID, step: Int)
  /// A result was reused that the store does not have under this address.
  case reusedUnknown(JobID)
  /// The recipe was given a job twice, or with an outcome that the store does not have.
  case misdelivered(JobID)
  /// A phase began while the store had an unfinished job of an earlier one.
  case jobLeftBehind(JobID, RunPhase)
  /// A restored machine has another number of ended jobs in its phase than the store.
  case countDiffersAfterRestart(machine: Int, store: Int)
  /// A phase ran to its end again, although its outcome was stored.
  case decidedTwice(RunPhase)
  /// A phase's decision differs from that of the run without faults.
  case decisionDiffers(RunPhase)
  case notFinished(after: Duration, why: String)
  /// The run aborted, and none of its faults explains this.
  case abortedWithoutCause(RunFailure)
  /// The run succeeded, but a training run that should have steps has none.
  case learnedNothing(TrainingID)
  /// A step began with two members of which the first had reported that it cannot reach the second.
  case unreachableMember(WorkerID, WorkerID, step: Int)
  /// A member was excluded from a training run as too slow, although no other member is faster.
  case quickExcluded(WorkerID)
  /// A number in this worker's message would have crashed the coordinator.
  case overflow(WorkerID)
  /// An honest worker was excluded permanently.
  case honestExcluded(WorkerID)
  /// A worker was named as faulty, which may stop the run, although it has computed nothing wrong.
  case honestBlamed(String)

  public var description: String {
    switch self {
    case .acceptedTwice(let job): "\(job) was accepted twice"
    case .acknowledgedLost(let job): "\(job) was acknowledged, and the store does not have it"
    case .finishedLost(let job, let worker): "the result of \(job) was lost on \(worker)"
    case .duplicateResultMismatch(let job): "\(job) has two results"
    case .twoLiveLeases(let job, let a, let b): "\(job) is leased to \(a) and to \(b)"
    case .attemptReused(let job, let attempt): "attempt \(attempt) of \(job) was given out twice"
    case .jobNumberReused(let job): "\(job) was created twice"
    case .stepAttemptReused(let training, let attempt):
      "attempt \(attempt) of \(training) was opened twice"
    case .stateAheadOfCommit(let worker, let step, let committed):
      "\(worker) applied \(step) steps, \(committed) are committed"
    case .stepOutOfOrder(let training, let step, let committed):
      "\(training) committed step \(step) after \(committed)"
    case .lossDiffers(let training, let step): "\(training) has two losses at step \(step)"
    case .weightsDiffer(let training): "\(training) made other weights than undisturbed"
    case .memberDiffers(let worker, let training, let step):
      "\(worker) has other weights after \(step) steps of \(training)"
    case .reusedUnknown(let job): "\(job) re-uses a result that is not there"
    case .misdelivered(let job): "\(job) was delivered twice, or not as it is stored"
    case .jobLeftBehind(let job, let phase): "\(job) was unfinished when \(phase.name) began"
    case .countDiffersAfterRestart(let machine, let store):
      "after a restart the machine counts \(machine) ended jobs, the store \(store)"
    case .decidedTwice(let phase): "\(phase.name) was decided twice"
    case .decisionDiffers(let phase): "\(phase.name) was decided otherwise than undisturbed"
    case .notFinished(let time, let why): "not finished \(time) after the faults: \(why)"
    case .abortedWithoutCause(let failure): "aborted without a cause: \(failure)"
    case .learnedNothing(let training): "succeeded, but \(training) has no steps"
    case .unreachableMember(let worker, let peer, let step):
      "step \(step) began with \(worker) and \(peer), which cannot reach each other"
    case .quickExcluded(let worker): "\(worker) was excluded as slow, but no worker is faster"
    case .overflow(let worker): "a number in a message of \(worker) ends the coordinator"
    case .honestExcluded(let worker): "\(worker) is honest but was excluded permanently"
    case .honestBlamed(let worker): "\(worker) was named as faulty without a wrong result"
    }
  }
}

extension Violation {
  /// The violated invariant without its details. Each has its own check.
  public enum Kind: String, Hashable, Sendable, CaseIterable {
    case acceptedTwice, acknowledgedLost, finishedLost, duplicateResultMismatch, twoLiveLeases,
      attemptReused
    case jobNumberReused, stepAttemptReused, stateAheadOfCommit, stepOutOfOrder, lossDiffers
    case weightsDiffer, memberDiffers, reusedUnknown, misdelivered, jobLeftBehind
    case countDiffersAfterRestart, decidedTwice, decisionDiffers
    case notFinished, abortedWithoutCause, learnedNothing
    case unreachableMember, quickExcluded, overflow, honestExcluded, honestBlamed
  }

  public var kind: Kind {
    switch self {
    case .acceptedTwice: .acceptedTwice
    case .acknowledgedLost: .acknowledgedLost
    case .finishedLost: .finishedLost
    case .duplicateResultMismatch: .duplicateResultMismatch
    case .twoLiveLeases: .twoLiveLeases
    case .attemptReused: .attemptReused
    case .jobNumberReused: .jobNumberReused
    case .stepAttemptReused: .stepAttemptReused
    case .stateAheadOfCommit: .stateAheadOfCommit
    case .stepOutOfOrder: .stepOutOfOrder
    case .lossDiffers: .lossDiffers
    case .weightsDiffer: .weightsDiffer
    case .memberDiffers: .memberDiffers
    case .reusedUnknown: .reusedUnknown
    case .misdelivered: .misdelivered
    case .jobLeftBehind: .jobLeftBehind
    case .countDiffersAfterRestart: .countDiffersAfterRestart
    case .decidedTwice: .decidedTwice
    case .decisionDiffers: .decisionDiffers
    case .notFinished: .notFinished
    case .abortedWithoutCause: .abortedWithoutCause
    case .learnedNothing: .learnedNothing
    case .unreachableMember: .unreachableMember
    case .quickExcluded: .quickExcluded
    case .overflow: .overflow
    case .honestExcluded: .honestExcluded
    case .honestBlamed: .honestBlamed
    }
  }
}
