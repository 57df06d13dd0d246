public import ComdMessages

/// An event for the operator's log, with its reason.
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
  case quarantined(JobID, subject: String, QuarantineReason)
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
  /// A gradient differed when another worker recomputed it.
  case gradientsDiffer(TrainingID, step: Int)
  /// A nondeterministic engine has computed a loss or a gradient that is not finite.
  case retryingNonFinite(TrainingID, step: Int)
  /// The worker's parameters have other names, shapes or initial values than most workers'.
  case otherLayout(TrainingID, on: WorkerID)
  case answersSkipped(TrainingID, step: Int, count: Int)
  case engineWarning(String, from: WorkerID)
  case weightsDiffer(TrainingID, exported: Digest, other: Digest, on: WorkerID)
  /// No worker has the state after the last committed step any more, so training was rolled back.
  case steppedBack(TrainingID, from: Int, to: Int)
  case trainingFailed(TrainingID, on: WorkerID, JobFailure)
  /// A straggler slowed training down by more than it contributed.
  case slowMember(TrainingID, SlowMember, excludedFor: Duration)
  /// A worker cannot connect to another one, so they cannot be members of the same step.
  case unreachable(from: WorkerID, UnreachablePeer)
  case reachable(from: WorkerID, to: WorkerID)
  /// The members differ from those of the previous step. `excess`: how much more traffic its sums
  /// need than the minimum, as a fraction.
  case membersChanged(
    TrainingID, step: Int, members: Int, excess: Double, new: [WorkerID], gone: [GoneMember])
  /// The validation loss after an epoch, from 1, in nats a token.
  case validated(TrainingID, epoch: Int, loss: Double, stops: Bool)
  case phase(RunPhase)
  /// The run is aborted.
  case aborted(RunFailure)

  /// Whether the operator should investigate: the problem is not transient, or is costly each time.
  public var isWarning: Bool {
    switch self {
    case .refused, .stuck, .duplicateResultMismatch, .corruptsResults, .invalidMessage,
      .quarantined, .sumsDiffer, .gradientsDiffer, .weightsDiffer, .steppedBack,
      .trainingFailed, .slowMember, .unreachable, .retryingNonFinite, .otherLayout,
      .answersSkipped, .engineWarning, .aborted:
      true
    case .joined, .suspected, .disconnected, .recovered, .left, .observerStalled, .failed,
      .speculated, .stepAborted, .reachable, .membersChanged, .validated, .phase:
      false
    }
  }

  public var description: String {
    switch self {
    case .joined(let worker): "\(worker) joined"
    case .validated(let training, let epoch, let loss, let stops):
      "\(training): validation loss \((loss * 1e4).rounded() / 1e4) after epoch \(epoch)"
        + (stops ? "; it has stopped falling, so training ends" : "")
    case .refused(let worker, let refusal): "\(worker) was refused: \(text(of: refusal))"
    case .suspected(let worker, let silence): "\(worker) has been silent for \(text(of: silence))"
    case .disconnected(let worker): "\(worker) has lost its connection"
    case .recovered(let worker): "\(worker) is responding again"
    case .left(let worker, let departure): "\(worker) left: \(departure)"
    case .observerStalled(let stall): "the coordinator itself stalled for \(text(of: stall))"
    case .failed(let job, let worker, let failure):
      "\(job) failed on \(worker): \(failure)"
    case .quarantined(let job, let subject, let reason):
      "\(job) (\(subject)) is quarantined: \(reason)"
    case .speculated(let job, let worker, let first, let time):
      "\(job) has been running on \(first) for \(text(of: time)); also sent to \(worker)"
    case .stuck(let job, let worker, let time, let usual):
      "\(job) timed out on \(worker) after \(text(of: time)); it usually takes \(text(of: usual))"
    case .duplicateResultMismatch(let job, let worker):
      "\(worker) returned a different result for \(job)"
    case .corruptsResults(let faulty):
      "\(faulty). The worker is excluded, and its unverified results are removed"
    case .invalidMessage(let worker, let invalidMessage):
      "dropped an invalid message from \(worker): \(invalidMessage)"
    case .stepAborted(let training, let step, let attempt, let reason):
      "\(training) step \(step), attempt \(attempt) was aborted: \(reason)"
    case .sumsDiffer(let training, let step, let workers):
      "\(training) step \(step): gradient sums differ from the shard owners' on "
        + workers.map(\.description).joined(separator: ", ")
    case .gradientsDiffer(let training, let step):
      "\(training) step \(step): workers computed different results. Recomputing the step until "
        + "the faulty worker is identified"
    case .retryingNonFinite(let training, let step):
      "\(training) step \(step): the loss or the gradient is not finite. Computing it again"
    case .otherLayout(let training, let worker):
      "\(training) continues without \(worker.name), whose trained parameters differ from the "
        + "others' in their names, shapes or initial values. Give all workers the same Python "
        + "packages, and devices with the same precision"
    case .answersSkipped(let training, let step, let count):
      "\(training) step \(step) has skipped \(count) \(count == 1 ? "answer" : "answers"), which "
        + "the model cannot read. If the reason is the context length, try a lower --resolution"
    case .engineWarning(let text, let worker): "worker \(worker.name) says: \(text)"
    case .weightsDiffer(let training, let exported, let other, let worker):
      "\(training): weights \(exported) were exported, but \(worker) has \(other)"
    case .steppedBack(let training, let from, let to):
      "\(training): the state after step \(from) is lost, rolling back to step \(to)"
    case .trainingFailed(let training, let worker, let reason):
      "\(training) failed on \(worker): \(reason)"
    case .slowMember(let training, let finding, let time):
      "\(training) continues without \(finding.worker.name) for \(text(of: time)): it computes "
        + "\(Int(finding.factor)) times slower than the others, and a step takes "
        + "\(text(of: finding.step)) with it, about \(text(of: finding.forecast)) without"
    case .unreachable(let worker, let peer):
      "\(worker.name) cannot reach \(peer.worker.name) at \(peer.reason). Is the port open?"
    case .reachable(let worker, let peer): "\(worker.name) can reach \(peer.name) again"
    case .membersChanged(let training, let step, let members, let excess, let new, let gone):
      "\(training) step \(step) has " + Self.membership(members, excess, new: new, gone: gone)
    case .phase(let phase): "phase: \(phase.title)"
    case .aborted(let failure): "aborting the run: \(failure)"
    }
  }

  private static func membership(
    _ count: Int, _ excessTraffic: Double, new: [WorkerID], gone: [GoneMember]
  ) -> String {
    var clauses = [count == 1 ? "1 member" : "\(count) members"]
    if !new.isEmpty { clauses.append("new: " + new.map(\.description).joined(separator: ", ")) }
    if !gone.isEmpty { clauses.append("gone: " + gone.map(\.description).joined(separator: ", ")) }
    if excessTraffic > 0.005 {
      let percent = Int((excessTraffic * 100).rounded())
      clauses.append("\(percent) % more traffic than with even sharding")
    }
    return clauses.joined(separator: "; ")
  }
}

/// A worker that no longer takes part in training steps.
public struct GoneMember: Hashable, Sendable, CustomStringConvertible {
  public enum Reason: Hashable, Sendable {
    /// It left the run; the reason is in the note `left`.
    case left
    case drained
    /// It delayed a step and is temporarily excluded.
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
      case .late: "delayed steps"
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
  /// Most workers have a different kernel set.
  case kernelSet

  public var description: String {
    switch self {
    case .goodbye: "exited normally"
    case .silent(let silence): "silent for \(text(of: silence))"
    case .disconnected: "its connection ended and did not come back"
    case .replaced(let incarnation):
      "restarted as incarnation \(String(incarnation, radix: 16))"
    case .revoked: "revoked"
    case .corruptedResults: "its results were wrong"
    case .kernelSet: "most workers have a different kernel set"
    }
  }
}

/// Messages that are dropped, and why.
public enum InvalidMessage: Hashable, Sendable, CustomStringConvertible {
  case unknownJob(JobID)
  /// The report does not have the address of the job's request.
  case addressMismatch(JobID)
  /// The result does not have the type that the job's request asks for.
  case otherResultType(JobID)
  case attemptNeverMade(JobID, attempt: Int)
  /// The attempt was given to another worker.
  case notGiven(JobID, attempt: Int)
  case vote(TrainingID, step: Int, attempt: UInt64)
  case unaskedCheckpoint(TrainingID, step: Int)
  /// An impossible training state.
  case trainingProgress(TrainingID, step: Int)

  public var description: String {
    switch self {
    case .unknownJob(let job): "a report for \(job), which does not exist"
    case .addressMismatch(let job): "a report for \(job) with another request's address"
    case .otherResultType(let job): "a report for \(job) with a result of another type"
    case .attemptNeverMade(let job, let attempt):
      "a report for attempt \(attempt) of \(job), which was never made"
    case .notGiven(let job, let attempt):
      "a report for attempt \(attempt) of \(job), which was assigned to another worker"
    case .vote(let training, let step, let attempt):
      "a vote on \(training) step \(step), attempt \(attempt), which is not open to it"
    case .unaskedCheckpoint(let training, let step):
      "a checkpoint of \(training) at step \(step), which is not committed"
    case .trainingProgress(let training, let step):
      "an impossible state of \(training) after step \(step)"
    }
  }
}

/// Why a job is quarantined.
public enum QuarantineReason: Hashable, Sendable, CustomStringConvertible {
  /// With the last failure; nil if it is from before a restart.
  case failedOn(workers: [String], JobFailure?)
  case failures(Int, JobFailure?)
  case attempts(Int)
  /// This many workers were lost while they held only this job.
  case lostWorkers(Int)
  /// The job with the same request was quarantined.
  case sameRequest(as: JobID)
  /// These workers returned different results, and no other worker is available to break the tie.
  case disputed([String])

  public var description: String {
    switch self {
    case .failedOn(let workers, let failure):
      "it failed on \(workers.joined(separator: ", "))"
        + (failure.map { ": \($0)" } ?? "")
    case .failures(let count, let failure):
      "it failed" + (count > 1 ? " \(count) times" : "") + (failure.map { ": \($0)" } ?? "")
    case .attempts(let count): "\(count) attempts produced no result"
    case .lostWorkers(let count): "\(count) workers were lost while running only this job"
    case .disputed(let workers):
      "\(workers.joined(separator: " and ")) returned different results, so one of them is "
        + "faulty; a third worker would show which"
    case .sameRequest(let job): "it has the same request as \(job), which is quarantined"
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
      "timed out waiting for votes from " + missing.map(\.description).joined(separator: ", ")
    case .sumsDiffer: "the members' sums differ"
    case .memberBehind(let worker): "\(worker) does not hold the state of the step"
    case .linkBroken(let worker, let peer): "\(worker) cannot reach \(peer)"
    }
  }
}
