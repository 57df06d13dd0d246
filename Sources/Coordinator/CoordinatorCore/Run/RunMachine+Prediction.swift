public import Domain

// Inference without a run, for `comd predict`: one evaluation phase that never ends, whose jobs the
// process submits. Leases, retries and the loss of workers are handled as in any phase.

extension RunMachine {
  /// A state machine that schedules the requests of `Event.submitted`. It keeps nothing about a job
  /// that has ended, and its `.persist` effects need not be performed.
  ///
  /// - Parameters:
  ///   - settings: only the name, the timing and the limits matter.
  ///   - firstJob: above the numbers of all jobs that workers may hold from an earlier coordinator.
  public init(
    predictingWith settings: RunSettings, firstJob: Int64,
    address: @escaping @Sendable (JobRequest) -> Digest, at now: Moment
  ) {
    let restored = RestoredRun(phase: .evaluating(iteration: 0), jobsCreated: firstJob - 1)
    self.init(settings: settings, restored: restored, address: address, at: now)
    isOpenEnded = true
    let none = Digest(words: (0, 0, 0, 0))
    let images = EvaluationQuestions(name: "the images", items: [], sampling: settings.student)
    let input = RunInput(
      teacher: none, student: none, hasPretraining: false, evaluationSets: [images])
    _ = handle(.prepared(input, pool: []), at: now)
  }

  mutating func submit(_ request: GenerationRequest, number: Int, _ effects: inout Effects) {
    guard isOpenEnded else { return }
    let job = Job(
      id: board.nextID(), purpose: .evaluation(.student, set: 0, item: number, iteration: 0),
      address: address(.generation(request)), request: .generation(request))
    board.add([job], lookUp: false, &effects)
    workersWantingJobs.formUnion(registry.names)
  }

  mutating func deliver(_ job: SettledJob, _ number: Int, _ effects: inout Effects) {
    var outcome = job.outcome
    if let quarantined = job.quarantined, let entry = board.entries.removeValue(forKey: quarantined)
    {
      board.byAddress[entry.job.address] = nil
      if case .quarantined(let reason) = entry.state {
        outcome = .failure(entry.failure ?? .machineFault("\(reason)"))
      }
    }
    if let outcome { effects.list.append(.request(.deliver(number: number, outcome))) }
  }
}
