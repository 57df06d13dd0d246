import Distillation
import Domain

// The phases of the method: which jobs each one creates, what it collects, when it is over.

extension RunMachine {
  /// Starts a phase: creates its jobs, or asks for its data.
  mutating func begin(_ phase: RunPhase, at now: Moment, _ effects: inout Effects) {
    board.retire()
    rates = RateMeter()
    for worker in registry.ids { persistBusy(worker, &effects) }
    state.enter(phase)
    effects.persist(.phase(phase))
    effects.note(.phase(phase))
    open(phase, at: now, &effects)
    workersWantingJobs.formUnion(registry.names)
  }

  /// Requests what the phase needs and has not requested yet.
  private mutating func open(_ phase: RunPhase, at now: Moment, _ effects: inout Effects) {
    guard let input else { return }
    switch phase {
    case .preparing: break
    case .bootstrapping:
      guard let plan = input.bootstrap else { break }
      let missing = openBootstrapping(plan)
      enqueueBacklog(missing)
    case .pretraining:
      if input.hasPretraining {
        openTraining(.pretraining, at: now, &effects)
      } else {
        state.trainingDone = true
      }
    case .fineTuning(let iteration):
      openTraining(TrainingID(iteration: iteration), at: now, &effects)
    case .answering:
      let unanswered = state.pools.tuning.filter { state.teacherAnswers[$0.id] == nil }
      enqueueBacklog(unanswered.map { .teacherAnswer($0.id) })
    case .evaluating(let iteration): openEvaluation(iteration, of: input)
    case .assessing(let iteration):
      let assessed = settings.method.instructionsToAssess(in: iteration, pools: state.pools)
      // A faulty worker's answers were discarded.
      let unanswered = assessed.filter { state.teacherAnswers[$0.id] == nil }
      let judgeable = assessed.filter { state.teacherAnswers[$0.id] != .unavailable }
      enqueueBacklog(
        unanswered.map { .teacherAnswer($0.id) }
          + judgeable.map { .studentAnswer($0.id, iteration: iteration) })
    case .augmenting(let iteration):
      let sources = settings.method.instructionsToAugment(
        in: iteration, pools: state.pools, assessments: state.assessments)
      state.freshImages = freshImages(
        for: sources.compactMap { state.pools[$0] }, from: input.freshImages ?? [],
        in: state.pools, seed: state.seeds.freshImages(iteration: iteration))
      enqueueBacklog(sources.map { .newInstruction(from: $0, iteration: iteration) })
    case .finished:
      let iterations = state.begunIterations
      for worker in registry.ids { effects.send(worker, .drain(isRunOver: true)) }
      let completion = settings.method.completion(
        after: iterations, scores: state.evaluations, validationSet: input.validation)
      effects.list.append(.request(.finish(completion)))
    }
  }

  /// Queues the jobs that do not exist yet. They are created as others run out.
  private mutating func enqueueBacklog(_ purposes: [JobKind]) {
    backlog = Backlog(purposes.filter { !state.asked.contains($0) })
  }

  /// Creates more jobs of the phase when few are left to hand out.
  /// - Returns: whether it did.
  mutating func createMoreJobs(_ effects: inout Effects) -> Bool {
    if backlog.isEmpty { return false }
    let limits = settings.limits
    let most = max(limits.askedAheadMax, 2 * limits.heldJobsMax * registry.names.count)
    let space = most - (board.counts.unsettled - board.counts.leased)
    // Create a quarter at a time: single jobs would need a transaction each.
    guard space >= min(backlog.count, (most + 3) / 4) else { return false }
    createJobs(backlog.take(space), &effects)
    return true
  }

  /// Creates the jobs that do not exist yet.
  mutating func createJobs(_ purposes: [JobKind], _ effects: inout Effects) {
    guard let input else { return }
    var jobs: [Job] = []
    for purpose in purposes where !state.asked.contains(purpose) {
      guard let request = request(for: purpose, of: input) else { continue }
      jobs.append(
        Job(id: board.nextID(), purpose: purpose, address: address(request), request: request))
    }
    board.add(jobs, lookUp: looksUpResults, &effects)
  }

  /// Another run's student is known only by its digest: its files are not available here.
  private var looksUpResults: Bool {
    if case .fineTuning = state.phase { false } else { settings.reuse }
  }

  private mutating func openEvaluation(_ iteration: Int, of input: RunInput) {
    for set in input.evaluationSets.indices {
      let items = input.evaluationSets[set].items.count
      for subject in EvaluationSubject.allCases {
        // The teacher does not change, so it is evaluated once.
        if subject == .teacher, iteration > 0 { continue }
        // Without its image, every question of a task is the same.
        if subject == .studentBlind, settings.task != nil, set == input.validation { continue }
        let evaluation = EvaluationRun(subject: subject, set: set)
        guard items > 0, !state.hasScore(evaluation, iteration: iteration) else { continue }
        state.answersMissing[evaluation] = items
      }
    }
    enqueueBacklog(
      state.answersMissing.keys.sorted().flatMap { evaluation in
        input.evaluationSets[evaluation.set].items.indices.map { item in
          .evaluation(evaluation.subject, set: evaluation.set, item: item, iteration: iteration)
        }
      })
  }

  /// Processes jobs that have ended. This may create jobs that end at once, so it has to be
  /// repeated until `effects.settled` is empty.
  mutating func takeIn(_ effects: inout Effects) {
    let settled = effects.settled
    effects.settled = []
    for job in settled {
      switch job.purpose {
      case .firstInstruction(let image, let turn):
        state.firstReplies[job.purpose] = FirstReply(
          image: image, turn: turn, task: settings.prompts.task(ofTurn: turn), text: job.text,
          isTruncated: job.isTruncated)
      case .teacherAnswer(let id):
        state.keep(answer(job.text), to: id)
        if let note = state.truncatedAnswers.add(isTruncated: job.isTruncated) {
          effects.note(note)
        }
        if case .assessing(let iteration) = state.phase {
          beginJudging(id, iteration: iteration, &effects)
        }
      case .studentAnswer(let id, let iteration):
        state.studentAnswers[id] = answer(job.text)
        beginJudging(id, iteration: iteration, &effects)
      case .judgement(let id, let iteration, let order, let attempt):
        judged(id, iteration, order, attempt: attempt, reply: job, &effects)
      case .newInstruction(let from, _):
        state.proposals[from] = Proposal(
          from: from, images: state.freshImages[from].map { [$0] }, reply: job.text,
          isTruncated: job.isTruncated)
      case .evaluation(_, _, let number, _) where isOpenEnded: deliver(job, number, &effects)
      case .evaluation(let subject, let set, _, let iteration):
        answered(EvaluationRun(subject: subject, set: set), iteration: iteration, &effects)
      case .fineTuning(let iteration): fineTuned(iteration, student: job.student, &effects)
      }
    }
  }

  /// As soon as both answers to an instruction exist, asks the judge to score them in both orders.
  private mutating func beginJudging(
    _ id: InstructionID, iteration: Int, _ effects: inout Effects
  ) {
    guard case .text(let teacher) = state.teacherAnswers[id],
      case .text(let student) = state.studentAnswers[id], state.judgements[id] == nil
    else { return }
    // Identical answers need no judge.
    if settings.scores == .agreement || similarity(of: student, to: teacher) == 1 {
      let scores = agreementScores(teacher: teacher, student: student)
      return assessed(
        id, iteration,
        assess(teacherFirst: scores, studentFirst: scores, threshold: settings.method.threshold),
        &effects)
    }
    state.judgements[id] = JudgementProgress(
      attemptsMax: settings.method.judgeAttempts, threshold: settings.method.threshold)
    createJobs(
      PresentationOrder.allCases.map { order in
        .judgement(id, iteration: iteration, order: order, attempt: 1)
      }, &effects)
  }

  private mutating func judged(
    _ id: InstructionID, _ iteration: Int, _ order: PresentationOrder, attempt: Int,
    reply: SettledJob, _ effects: inout Effects
  ) {
    guard
      let step = state.judgements[id]?
        .receive(reply.text, scores: reply.scores, order: order, attempt: attempt)
    else { return }
    switch step {
    case .wait: break
    case .ask(let order, let attempt):
      createJobs([.judgement(id, iteration: iteration, order: order, attempt: attempt)], &effects)
    case .done(let assessment): assessed(id, iteration, assessment, &effects)
    }
  }

  /// Stores the final assessment of an instruction.
  private mutating func assessed(
    _ id: InstructionID, _ iteration: Int, _ assessment: Assessment, _ effects: inout Effects
  ) {
    state.judgements[id] = nil
    state.studentAnswers[id] = nil
    guard state.assessments[id] == nil else { return }
    state.assess(id, assessment)
    effects.persist(.assessed(id, iteration: iteration, assessment))
  }

  private mutating func answered(
    _ evaluation: EvaluationRun, iteration: Int, _ effects: inout Effects
  ) {
    guard let missing = state.answersMissing[evaluation] else { return }
    state.answersMissing[evaluation] = missing - 1
    guard missing == 1 else { return }
    state.answersMissing[evaluation] = nil
    state.scoring.insert(evaluation)
    var scored = [evaluation]
    if evaluation.set == input?.validation {
      // All evaluations are compared with the teacher's answers, so they wait for each other.
      if state.answersMissing.keys.contains(where: { $0.set == evaluation.set }) { return }
      scored = state.scoring.filter { $0.set == evaluation.set }.sorted()
    }
    for answered in scored {
      effects.list.append(
        .request(.scoreEvaluation(answered.subject, set: answered.set, iteration: iteration)))
    }
  }

  mutating func evaluationScored(_ score: EvaluationScore, _ effects: inout Effects) {
    guard case .evaluating(score.iteration) = state.phase,
      let subject = EvaluationSubject(rawValue: score.subject),
      state.scoring.remove(EvaluationRun(subject: subject, set: score.set)) != nil
    else { return }
    state.evaluations.append(score)
    effects.persist(.evaluated(score))
  }

  /// Ends the phase when all its work is done, and begins the next.
  /// - Returns: whether it did.
  mutating func endPhase(at now: Moment, _ effects: inout Effects) -> Bool {
    guard backlog.isEmpty, board.isSettled, state.answersMissing.isEmpty, state.scoring.isEmpty,
      !isOpenEnded
    else { return false }
    if hasNoUsableResults {
      abortRun(
        .noUsableResults(
          state.phase, jobs: board.counts.settled, quarantined: board.quarantined,
          first: firstQuarantined),
        &effects)
      return false
    }
    switch state.phase {
    case .finished: return false
    case .bootstrapping:
      guard let plan = input?.bootstrap else { break }
      endBootstrapping(plan, &effects)
      return false
    case .pretraining, .fineTuning:
      guard state.trainingDone else { return false }
      training = nil
    case .augmenting(let iteration): admitProposals(iteration, &effects)
    case .preparing, .answering, .evaluating, .assessing: break
    }
    let next = settings.method.phase(
      after: state.phase, pools: state.pools, scores: state.evaluations,
      validationSet: input?.validation, isTask: settings.task != nil)
    begin(next, at: now, &effects)
    return true
  }

  /// Admits new instructions to the pools, in the order of their source instructions.
  private mutating func admitProposals(_ iteration: Int, _ effects: inout Effects) {
    let decisions = admit(
      state.proposals.values.sorted { $0.from < $1.from }, to: &state.pools,
      iteration: iteration, method: settings.method)
    for decision in decisions {
      effects.persist(.proposed(from: decision.from, iteration: iteration, decision.outcome))
    }
    guard !state.pools.tuning.isEmpty else { return }
    effects.persist(.instructionsAdded(Array(state.pools.tuning), iteration: iteration + 1))
  }

  /// Continues in the phase that the store has recorded.
  mutating func resume(_ restored: RestoredRun, at now: Moment, _ effects: inout Effects) {
    state.teacherAnswers.reserveCapacity(restored.instructions.count)
    for job in restored.ended {
      if case .teacherAnswer(let id) = job.purpose { state.keep(.text(job.text), to: id) }
    }
    for job in restored.jobs where job.state == .quarantined {
      if case .teacherAnswer(let id) = job.job.purpose { state.keep(.unavailable, to: id) }
    }
    for model in Set(restored.ended.compactMap { model(of: $0.purpose) }) {
      board.trials[model, default: ModelTrials()].hasWorked = true
    }
    let iteration = state.iteration
    for assessed in restored.assessments where assessed.iteration == iteration {
      state.assess(assessed.instruction, assessed.assessment)
    }
    let pool = Set(state.pools.tuning.map(\.id))
    func belongs(_ purpose: JobKind) -> Bool {
      guard case .teacherAnswer(let id) = purpose else { return isOwn(purpose, of: state.phase) }
      return switch state.phase {
      case .answering: pool.contains(id)
      case .assessing: state.teacherAnswers[id] == nil
      case .preparing, .bootstrapping, .pretraining, .fineTuning, .evaluating, .augmenting,
        .finished:
        false
      }
    }
    let present = restored.jobs.filter { belongs($0.job.purpose) }
    // Teacher answers were restored above, and answered instructions get no new jobs.
    let ended = restored.ended.filter { job in
      if case .teacherAnswer = job.purpose { false } else { belongs(job.purpose) }
    }
    let count = restored.ended.count { belongs($0.purpose) }
    state.asked = Set(present.map(\.job.purpose) + ended.map(\.purpose))
    let quarantined = board.restore(
      present, ended: count, lookUp: looksUpResults, at: now, &effects)
    effects.note(.phase(state.phase))
    open(state.phase, at: now, &effects)
    effects.settled = ended.map { SettledJob($0) } + quarantined + effects.settled
  }
}

extension RunState {
  var iteration: Int {
    switch phase {
    case .preparing, .bootstrapping, .pretraining, .finished: 0
    case .answering(let iteration), .fineTuning(let iteration), .evaluating(let iteration),
      .assessing(let iteration), .augmenting(let iteration):
      iteration
    }
  }

  /// Number of tuning pools so far, according to the newest instruction's lineage.
  var begunIterations: Int {
    guard let newest = pools.cache.last else { return 1 }
    switch newest.lineage {
    case .imported: return 1
    case .augmented(_, let iteration): return iteration + 1
    }
  }

  func hasScore(_ evaluation: EvaluationRun, iteration: Int) -> Bool {
    evaluations.contains { score in
      score.subject == evaluation.subject.rawValue && score.set == evaluation.set
        && score.iteration == iteration
    }
  }
}

private func answer(_ text: String?) -> Answer { text.map { .text($0) } ?? .unavailable }

/// Whether a job belongs to this phase.
private func isOwn(_ purpose: JobKind, of phase: RunPhase) -> Bool {
  switch (purpose, phase) {
  case (.firstInstruction, _): phase == .bootstrapping
  case (.studentAnswer(_, let own), .assessing(let present)),
    (.judgement(_, let own, _, _), .assessing(let present)),
    (.newInstruction(_, let own), .augmenting(let present)),
    (.evaluation(_, _, _, let own), .evaluating(let present)),
    (.fineTuning(let own), .fineTuning(let present)):
    own == present
  case (.teacherAnswer, _), (.studentAnswer, _), (.judgement, _), (.newInstruction, _),
    (.evaluation, _), (.fineTuning, _):
    false
  }
}
