import Domain

// Results that another worker has to confirm, and faulty workers.

extension StoreModel {
  mutating func keepUnconfirmed(_ report: JobReport, from worker: WorkerID) {
    guard case .success(let result) = report.outcome else { return }
    update(report.job) { job in
      job.unconfirmed.append(
        UnconfirmedResult(worker: worker, attempt: report.attempt, result: result))
      if case .leased = job.state, report.attempt == job.attempts { job.state = .open }
    }
  }

  /// Discards results that only this worker has computed, and everything after the last training
  /// run.
  mutating func distrust(_ name: String) {
    distrusted.insert(name)
    let isBootstrapped = phase.hasPool && jobs.contains { $0.job.purpose.isFirstInstruction }
    mayBeCorrupted = isBootstrapped || trainings.values.contains { $0.export != nil }
    var discarded: Set<JobID> = []
    for place in jobs.indices {
      jobs[place].unconfirmed.removeAll { $0.worker.name == name }
      if case .leased(let holder) = jobs[place].state, holder.name == name {
        jobs[place].state = .open
      }
      guard case .done = jobs[place].state, jobs[place].computedBy == [name] else { continue }
      results[jobs[place].job.address] = nil
      discarded.insert(jobs[place].job.id)
    }
    guard !discarded.isEmpty, let before = phase.afterLastTraining else { return }
    let addresses = Set(discarded.compactMap { self[$0]?.job.address })
    let iteration = before.numbers.iteration
    let gone = Set(zip(instructions, tuningIteration).filter { $1 > max(1, iteration) }.map(\.0.id))
    for place in jobs.indices {
      let job = jobs[place].job
      let isOver =
        if case .teacherAnswer(let id) = job.purpose {
          addresses.contains(job.address) || gone.contains(id)
        } else if case .firstInstruction = job.purpose {
          before == .bootstrapping
        } else {
          (job.purpose.iteration ?? 0) >= iteration
        }
      switch jobs[place].state {
      case .open, .leased: jobs[place].state = .discarded
      case .done, .quarantined, .discarded: if isOver { jobs[place].state = .discarded }
      }
    }
    for (id, training) in trainings where id.iteration > iteration && training.export == nil {
      trainings[id]?.isVoid = true
      trainings[id]?.stepsCommitted = 0
      (losses[id], unconfirmedSteps[id]) = (nil, nil)
    }
    instructions.removeAll { gone.contains($0.id) }
    tuningIteration.removeLast(tuningIteration.count - instructions.count)
    assessments.removeAll { $0.iteration >= iteration }
    proposals.removeAll { $0.iteration >= iteration }
    evaluations.removeAll { $0.iteration >= iteration }
    phase = before
  }
}

extension JobKind {
  fileprivate var isFirstInstruction: Bool {
    if case .firstInstruction = self { true } else { false }
  }

  fileprivate var iteration: Int? {
    switch self {
    case .firstInstruction, .teacherAnswer, .prediction: nil
    case .judgeCheck: 1
    case .studentAnswer(_, let iteration), .judgement(_, let iteration, _, _),
      .newInstruction(_, let iteration), .evaluation(_, _, _, let iteration),
      .candidate(_, let iteration), .features(_, _, let iteration), .fineTuning(let iteration):
      iteration
    }
  }
}
