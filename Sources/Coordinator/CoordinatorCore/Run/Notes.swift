public import Domain

/// Something that an operator may want to know, with its reason.
public enum Note: Hashable, Sendable, CustomStringConvertible {
  case joined(WorkerID)
  case refused(WorkerID, Refusal)
  /// The worker has been silent for this long. It keeps its jobs for now.
  case suspected(WorkerID, silence: Duration)
  /// Its connection has ended; it may come back.
  case disconnected(WorkerID)
  case recovered(WorkerID)
  case left(WorkerID, Departure)
  /// The coordinator's own loop was stalled, so this time does not count as silence of workers.
  case observerStalled(Duration)
  case failed(JobID, on: WorkerID, JobFailure)
  case quarantined(JobID, JobKind, QuarantineReason)
  /// A late job was given to a second worker as well.
  case speculated(JobID, on: WorkerID, beside: WorkerID, after: Duration)
  /// A worker is alive, but has held a job for far longer than is usual there.
  case stuck(JobID, on: WorkerID, for: Duration, usual: Duration)
  case duplicateResultMismatch(JobID, from: WorkerID)
  /// The worker is revoked.
  case corruptsResults(FaultyWorker)
  /// A message that no honest worker sends; it was dropped.
  case invalidMessage(WorkerID, InvalidMessage)
  case stepAborted(TrainingID, step: Int, attempt: UInt64, AbortReason)
  /// Members computed different sums in the same step, because of faulty hardware or kernels.
  case sumsDiffer(TrainingID, step: Int, on: [WorkerID])
  /// A gradient was not the same when another worker computed it.
  case gradientsDiffer(TrainingID, step: Int)
  case weightsDiffer(TrainingID, exported: Digest, other: Digest, on: WorkerID)
  /// No worker has the state after the last committed step any more, so the training was rolled
  /// back.
  case steppedBack(TrainingID, from: Int, to: Int)
  case trainingFailed(TrainingID, on: WorkerID, JobFailure)
  /// A member slowed the training down by more than it helped.
  case slowMember(TrainingID, SlowMember, excludedFor: Duration)
  /// A worker cannot connect to another one, so they cannot be members of the same step.
  case unreachable(from: WorkerID, UnreachablePeer)
  case reachable(from: WorkerID, to: WorkerID)
  /// The members differ from those of the previous step. `excess`: how much more traffic its sums
  /// need than the minimum, as a fraction.
  case membersChanged(
    TrainingID, step: Int, members: Int, excess: Double, new: [WorkerID], gone: [GoneMember])
  case phase(RunPhase)
  /// So many of the teacher's first answers were longer than allowed.
  case answersTruncated(Int, of: Int)
  /// The run ends here.
  case gaveUp(RunFailure)

  /// Whether somebody should look into it: it will not pass by itself, or costs much each time.
  public var isWarning: Bool {
    switch self {
    case .refused, .stuck, .duplicateResultMismatch, .corruptsResults, .invalidMessage,
      .quarantined, .sumsDiffer, .gradientsDiffer, .weightsDiffer, .steppedBack,
      .trainingFailed, .slowMember, .unreachable, .answersTruncated, .gaveUp:
      true
    case .joined, .suspected, .disconnected, .recovered, .left, .observerStalled, .failed,
      .speculated, .stepAborted, .reachable, .membersChanged, .phase:
      false
    }
  }

  public var description: String {
    switch self {
    case .joined(let worker): "\(worker) joined"
    case .refused(let worker, let refusal): "\(worker) was refused: \(text(of: refusal))"
    case .suspected(let worker, let silence): "\(worker) has been silent for \(text(of: silence))"
    case .disconnected(let worker): "\(worker) has lost its connection"
    case .recovered(let worker): "\(worker) is heard again"
    case .left(let worker, let departure): "\(worker) left: \(departure)"
    case .observerStalled(let stall): "the coordinator itself stood still for \(text(of: stall))"
    case .failed(let job, let worker, let failure):
      "\(job) failed on \(worker): \(failure)"
    case .quarantined(let job, let kind, let reason):
      "\(job), \(text(of: kind)), is set aside: \(reason)"
    case .speculated(let job, let worker, let first, let time):
      "\(job) has been with \(first) for \(text(of: time)); \(worker) tries it, too"
    case .stuck(let job, let worker, let time, let usual):
      "\(job) is taken from \(worker) after \(text(of: time)); \(text(of: usual)) is usual there"
    case .duplicateResultMismatch(let job, let worker): "\(worker) has another result for \(job)"
    case .corruptsResults(let wrong):
      "\(wrong). It is left out, and what no other worker has confirmed of it is computed again"
    case .invalidMessage(let worker, let invalidMessage):
      "dropped from \(worker): \(invalidMessage)"
    case .stepAborted(let training, let step, let attempt, let reason):
      "\(training) step \(step), epoch \(attempt) is void: \(reason)"
    case .sumsDiffer(let training, let step, let workers):
      "\(training) step \(step): not as the owners have it are sums of "
        + workers.map(\.description).joined(separator: ", ")
    case .gradientsDiffer(let training, let step):
      "\(training) step \(step): the result is not the same when other workers compute it. The "
        + "step is computed again until it is clear who computes wrongly"
    case .weightsDiffer(let training, let exported, let other, let worker):
      "\(training): weights \(exported) were exported, \(worker) has \(other)"
    case .steppedBack(let training, let from, let to):
      "\(training): the state after step \(from) is lost, going on from step \(to)"
    case .trainingFailed(let training, let worker, let reason):
      "\(training) is not possible on \(worker): \(reason)"
    case .slowMember(let training, let finding, let time):
      "\(training) goes on without \(finding.worker.name) for \(text(of: time)): it computes "
        + "\(Int(finding.factor)) times slower than the others, and a step takes "
        + "\(text(of: finding.step)) with it, about \(text(of: finding.forecast)) without"
    case .unreachable(let worker, let peer):
      "\(worker.name) cannot reach \(peer.worker.name) at \(peer.reason). Is the port open?"
    case .reachable(let worker, let peer): "\(worker.name) can reach \(peer.name) again"
    case .membersChanged(let training, let step, let members, let excess, let new, let gone):
      "\(training) step \(step) has \(members) member\(members == 1 ? "" : "s")"
        + (new.isEmpty ? "" : "; new: " + new.map(\.description).joined(separator: ", "))
        + (gone.isEmpty ? "" : "; gone: " + gone.map(\.description).joined(separator: ", "))
        + (excess > 0.005
          ? "; \(Int((excess * 100).rounded())) % more traffic than if it were spread evenly" : "")
    case .phase(let phase): "phase: \(phase.name)"
    case .answersTruncated(let count, let all):
      "\(count) of the teacher's first \(all) answers were cut off: to have whole ones, stop this "
        + "run, raise `tokens_max.answer`, and begin a new one"
    case .gaveUp(let failure): "the run ends: \(failure)"
    }
  }
}

/// A worker that no longer takes part in the steps of a training.
public struct GoneMember: Hashable, Sendable, CustomStringConvertible {
  public enum Reason: Hashable, Sendable {
    /// It left the run; the reason is in the note `left`.
    case left
    case drained
    /// It delayed a step and is left out for a while.
    case late
    case wrongSums
    case failed(JobFailure)
    /// A link between it and another member is broken.
    case unreachable
  }
  public var worker: WorkerID
  public var reason: Reason

  public var description: String {
    let words =
      switch reason {
      case .left: "left"
      case .drained: "drained"
      case .late: "held steps up"
      case .wrongSums: "its sums are wrong"
      case .failed(let failure): failure.description
      case .unreachable: "not every member can reach it"
      }
    return "\(worker) (\(words))"
  }
}

/// Why a worker is no longer a member.
public enum Departure: Hashable, Sendable, CustomStringConvertible {
  case goodbye
  case silent(Duration)
  /// Its connection ended and did not come back.
  case disconnected
  /// Another process started under the same name.
  case replaced(incarnation: UInt64)
  case revoked
  case corruptedResults
  /// Most workers have another kernel set.
  case kernelSet

  public var description: String {
    switch self {
    case .goodbye: "said goodbye"
    case .silent(let silence): "silent for \(text(of: silence))"
    case .disconnected: "its connection ended and did not come back"
    case .replaced(let incarnation):
      "started again as incarnation \(String(incarnation, radix: 16))"
    case .revoked: "revoked"
    case .corruptedResults: "its results were wrong"
    case .kernelSet: "most workers have another kernel set"
    }
  }
}

/// Messages that are dropped, and why.
public enum InvalidMessage: Hashable, Sendable, CustomStringConvertible {
  case unknownJob(JobID)
  /// The report does not have the address of the job's request.
  case addressMismatch(JobID)
  case attemptNeverMade(JobID, attempt: Int)
  /// The attempt was given to another worker.
  case notGiven(JobID, attempt: Int)
  case vote(TrainingID, step: Int, attempt: UInt64)
  case unaskedCheckpoint(TrainingID, step: Int)
  /// A state that no worker can have.
  case trainingProgress(TrainingID, step: Int)

  public var description: String {
    switch self {
    case .unknownJob(let job): "a report for \(job), which does not exist"
    case .addressMismatch(let job): "a report for \(job) with another request's address"
    case .attemptNeverMade(let job, let attempt):
      "a report for attempt \(attempt) of \(job), which was never made"
    case .notGiven(let job, let attempt):
      "a report for attempt \(attempt) of \(job), which another worker was given"
    case .vote(let training, let step, let attempt):
      "a vote of \(training) step \(step), epoch \(attempt), which is not open to it"
    case .unaskedCheckpoint(let training, let step):
      "a checkpoint of \(training) at step \(step), which is not committed"
    case .trainingProgress(let training, let step):
      "a state of \(training) after step \(step), which no worker can have"
    }
  }
}

/// Why a job is set aside.
public enum QuarantineReason: Hashable, Sendable, CustomStringConvertible {
  /// With the last failure; nil if it is from before a restart.
  case failedOn(workers: [String], JobFailure?)
  case failures(Int, JobFailure?)
  case attempts(Int)
  /// This many workers were lost while they held only this job.
  case lostWorkers(Int)
  /// The job with the same request was set aside.
  case sameRequest(as: JobID)
  /// These workers have different results, and no other worker is there to settle it.
  case disputed([String])

  public var description: String {
    switch self {
    case .failedOn(let workers, let failure):
      "it failed on \(workers.joined(separator: ", "))"
        + (failure.map { ": \($0)" } ?? "")
    case .failures(let count, let failure):
      "it failed" + (count > 1 ? " \(count) times" : "") + (failure.map { ": \($0)" } ?? "")
    case .attempts(let count): "\(count) attempts brought no result"
    case .lostWorkers(let count): "\(count) workers were lost while they did it and nothing else"
    case .disputed(let workers):
      "\(workers.joined(separator: " and ")) have different results, so that one of them computes "
        + "wrongly; a third worker would show which"
    case .sameRequest(let job): "it asks the same as \(job), which is set aside"
    }
  }
}

/// Why an attempt at a step was aborted.
public enum AbortReason: Hashable, Sendable, CustomStringConvertible {
  case memberLost(WorkerID)
  case timedOut(missing: [WorkerID])
  case sumsDiffer
  case memberBehind(WorkerID)
  case linkBroken(from: WorkerID, to: WorkerID)

  public var description: String {
    switch self {
    case .memberLost(let worker): "\(worker) was lost"
    case .timedOut(let missing):
      "no vote in time from " + missing.map(\.description).joined(separator: ", ")
    case .sumsDiffer: "the members' sums differ"
    case .memberBehind(let worker): "\(worker) does not hold the state of the step"
    case .linkBroken(let worker, let peer): "\(worker) cannot reach \(peer)"
    }
  }
}
