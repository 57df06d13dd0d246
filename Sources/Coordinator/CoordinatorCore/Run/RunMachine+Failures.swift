import Distillation
import Domain

// When a run aborts, with a reason, instead of retrying forever.

extension RunMachine {
  /// Ends the run: the process reports the reason and stops.
  mutating func abortRun(_ failure: RunFailure, _ effects: inout Effects) {
    guard self.failure == nil else { return }
    self.failure = failure
    effects.note(.aborted(failure))
    effects.request(.fail(failure))
  }

  /// Aborts the run if no worker can use a model, or if too many jobs were quarantined.
  mutating func abortIfJobsFail(at now: Moment, _ effects: inout Effects) {
    if scheduler.board.quarantined > RunSettings.badRecordsMin, dependsOnJobs {
      let all = scheduler.board.counts.settled + scheduler.board.counts.unsettled + backlog.count
      let allowed = max(RunSettings.badRecordsMin, Int(Double(all) * settings.badRecordShare))
      if scheduler.board.quarantined > allowed {
        abortRun(
          .badRecords(
            state.phase, count: scheduler.board.quarantined, of: all, allowed: allowed,
            first: firstQuarantined),
          &effects)
      }
    }
    if let (model, failures) = scheduler.unusableModel(at: now) {
      abortRun(.model(model, state.phase, failures), &effects)
    }
  }

  /// False where a failed job is itself a result: of the judge's trial.
  private var dependsOnJobs: Bool { state.phase != .checkingJudge }

  /// Whether the current phase had jobs, all have ended, and none gave a usable result.
  var hasNoUsableResults: Bool {
    guard scheduler.board.counts.settled > 0, dependsOnJobs else { return false }
    if scheduler.board.quarantined == scheduler.board.counts.settled { return !hasEarlierAnswers }
    guard case .assessing = state.phase else { return false }
    return !state.assessments.values.contains { if case .judged = $0 { true } else { false } }
  }

  /// Whether some of the phase's instructions were answered before it began, as after a rollback.
  private var hasEarlierAnswers: Bool {
    if state.firstReplies.values.contains(where: { $0.text != nil }) { return true }
    guard case .answering = state.phase else { return false }
    return state.pools.tuning.contains { instruction in
      if case .text = state.teacherAnswers[instruction.id] { true } else { false }
    }
  }

  /// The first jobs that were quarantined in this phase.
  var firstQuarantined: [QuarantinedJob] {
    scheduler.board.firstQuarantined(10).map { job, reason in
      QuarantinedJob(job: job.id, record: record(of: job.purpose), reason: reason)
    }
  }

  /// The model that runs such a job in the current phase.
  func model(of purpose: JobKind) -> Digest? {
    if case .fineTuning = purpose { return ExternalFineTuning.model }
    return input.map { state.model(of: purpose.role, in: $0) }
  }

  /// The record that an instruction was read from.
  private func record(of purpose: JobKind) -> String? {
    switch purpose {
    case .teacherAnswer(let id), .studentAnswer(let id, _), .judgement(let id, _, _, _),
      .newInstruction(let id, _):
      state.pools[id]?.record
    case .evaluation(_, let set, let item, _):
      input.map { "\(item + 1) of \($0.evaluationSets[set].name)" }
    case .firstInstruction(let image, _), .features(let image, _, _): "\(image)"
    case .candidate(let index, _): state.candidates.dropFirst(index).first?.instruction.record
    case .judgeCheck, .prediction, .fineTuning: nil
    }
  }

  /// Current failures, for status and explanations.
  var troubles: [Trouble] {
    var troubles: [Trouble] = []
    if let training, !training.failures.records.isEmpty {
      troubles.append(.training(training.plan.training, training.failures.all))
    }
    for (model, trials) in scheduler.board.trials.sorted(by: { $0.key < $1.key })
    where !trials.failures.records.isEmpty {
      troubles.append(.model(model, trials.failures.all))
    }
    if let first = scheduler.board.firstQuarantined(1).first {
      troubles.append(.jobs(quarantined: scheduler.board.quarantined, first.reason))
    }
    return troubles
  }
}
