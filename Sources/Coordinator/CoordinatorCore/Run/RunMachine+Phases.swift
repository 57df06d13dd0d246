import Distillation
import Domain

// The phases of the method: which jobs each one creates, what it collects, when it is over.

extension RunMachine {
  /// Starts a phase: creates its jobs, or asks for its data.
  mutating func begin(_ phase: RunPhase, at now: Moment, _ effects: inout Effects) {
    scheduler.board.retire()
    rates = RateMeter()
    for worker in scheduler.registry.ids { scheduler.persistBusy(worker, &effects) }
    truncatedAnswers = TruncatedAnswers()
    state.enter(phase)
    effects.persist(.phase(phase))
    effects.note(.phase(phase))
    open(phase, at: now, &effects)
    scheduler.offerJobsToAll()
  }

  /// Requests what the phase needs and has not requested yet.
  private mutating func open(_ phase: RunPhase, at now: Moment, _ effects: inout Effects) {
    guard let input else { return }
    switch phase {
    case .preparing, .probing: break
    case .bootstrapping:
      guard let plan = input.bootstrap else { break }
      enqueueBacklog(bootstrappingJobs(plan))
    case .pretraining:
      if input.hasPretraining {
        openTraining(.pretraining, at: now, &effects)
      } else {
        state.trainingDone = true
      }
    case .fineTuning(let iteration):
      openTraining(TrainingID(iteration: iteration), at: now, &effects)
    case .answering:
      // Earlier answers are missing if they came from a faulty worker.
      let unanswered = state.pools.cache.filter { state.teacherAnswers[$0.id] == nil }
      enqueueBacklog(unanswered.map { .teacherAnswer($0.id) })
    case .evaluating(let iteration): openEvaluation(iteration, of: input)
    case .checkingJudge:
      state.judgePairs = state.drawJudgePairs()
      enqueueBacklog(state.judgeTrial.nextJobs(pairs: state.judgePairs.count))
    case .selecting(let iteration): openSelection(iteration)
    case .assessing(let iteration):
      let assessed = settings.method.instructionsToAssess(in: iteration, pools: state.pools)
      // A faulty worker's answers were discarded.
      let unanswered = assessed.filter { state.teacherAnswers[$0.id] == nil }
      let judgeable = assessed.filter { state.teacherAnswers[$0.id] != .unavailable }
      enqueueBacklog(
        unanswered.map { .teacherAnswer($0.id) }
          + judgeable.map { .studentAnswer($0.id, iteration: iteration) })
    case .augmenting(let iteration): openAugmentation(iteration)
    case .finished:
      for worker in scheduler.registry.ids { effects.send(worker, .drain(isRunOver: true)) }
      effects.request(.finish(input.recipe.completion(of: input, in: state)))
    }
  }

  /// Queues the jobs that do not exist yet. They are created as others run out.
  mutating func enqueueBacklog(_ purposes: [JobKind]) {
    backlog = Backlog(purposes.filter { !state.asked.contains($0) })
  }

  /// Creates more jobs of the phase when few are left to hand out.
  /// - Returns: whether it did.
  mutating func createMoreJobs(_ effects: inout Effects) -> Bool {
    if backlog.isEmpty { return false }
    let limits = settings.limits
    let most = max(limits.askedAheadMax, 2 * limits.heldJobsMax * scheduler.registry.names.count)
    let space = most - (scheduler.board.counts.unsettled - scheduler.board.counts.leased)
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
        Job(
          id: scheduler.board.nextID(), purpose: purpose, address: address(request),
          request: request))
    }
    scheduler.board.add(jobs, lookUp: looksUpResults, &effects)
  }

  /// Nil if an instruction or answer that the request needs is missing.
  private func request(for purpose: JobKind, of input: RunInput) -> JobRequest? {
    if case .fineTuning(let iteration) = purpose {
      return state.begun[TrainingID(iteration: iteration)].map { externalRequest($0.plan) }
    }
    if case .features(let image, _, _) = purpose {
      return state.probing.jobs.map { .generation($0.request(about: image)) }
    }
    return input.recipe.request(for: purpose, of: input, in: state).map { .generation($0) }
  }

  /// Another run's student is known only by its digest: its files are not available here.
  private var looksUpResults: Bool {
    if case .fineTuning = state.phase { false } else { settings.reuse }
  }

  private mutating func openEvaluation(_ iteration: Int, of input: RunInput) {
    for set in input.evaluationSets.indices {
      let items = input.evaluationSets[set].items.count
      let subjects =
        set == input.validation
        ? input.recipe.validationSubjects(after: iteration) : EvaluationSubject.allCases
      for subject in subjects {
        // The teacher does not change, so it is evaluated once.
        if subject == .teacher, iteration > 0 { continue }
        let isScored = state.evaluations.contains { score in
          score.subject == subject.rawValue && score.set == set && score.iteration == iteration
        }
        guard items > 0, !isScored else { continue }
        state.answersMissing[EvaluationRun(subject: subject, set: set)] = items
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
          image: image, turn: turn, type: settings.prompts.instructionType(ofTurn: turn),
          text: job.text,
          isTruncated: job.isTruncated)
      case .teacherAnswer(let id):
        state.teacherAnswers[id] = answer(job.text)
        if let note = truncatedAnswers.add(isTruncated: job.isTruncated) {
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
      case .judgeCheck: state.judgeTrial.receive(job.text, scores: job.scores, to: job.purpose)
      case .candidate(let index, _):
        state.margins[index] = .some(job.text == nil ? nil : job.margin ?? .infinity)
      case .features(let image, _, _): if job.text == nil { state.probing.failed.insert(image) }
      case .newInstruction(let from, _):
        state.proposals[from] = Proposal(
          from: from, images: state.freshImages[from].map { [$0] }, reply: job.text,
          isTruncated: job.isTruncated)
      case .evaluation(let subject, let set, _, let iteration):
        answered(EvaluationRun(subject: subject, set: set), iteration: iteration, &effects)
      case .fineTuning(let iteration):
        guard let student = job.student else { break }
        finish(TrainingID(iteration: iteration), student: student, &effects)
      case .prediction: break
      }
    }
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
      effects.request(.scoreEvaluation(answered.subject, set: answered.set, iteration: iteration))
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

  /// When all jobs have ended, begins the next stage of the phase, or the next phase.
  /// - Returns: whether it did.
  mutating func endPhase(at now: Moment, _ effects: inout Effects) -> Bool {
    guard backlog.isEmpty, scheduler.board.isSettled, state.answersMissing.isEmpty,
      state.scoring.isEmpty,
      let input
    else { return false }
    if hasNoUsableResults {
      abortRun(
        .noUsableResults(
          state.phase, jobs: scheduler.board.counts.settled,
          quarantined: scheduler.board.quarantined,
          first: firstQuarantined),
        &effects)
      return false
    }
    enqueueNextStage()
    if !backlog.isEmpty { return true }
    switch state.phase {
    case .finished: return false
    case .bootstrapping:
      guard let plan = input.bootstrap else { break }
      endBootstrapping(plan, &effects)
      return false
    case .probing(let iteration): guard continueProbing(iteration, &effects) else { return false }
    case .pretraining, .fineTuning:
      guard state.trainingDone else { return false }
      training = nil
    case .checkingJudge: endJudgeTrial(&effects)
    case .selecting(let iteration): endSelection(iteration, &effects)
    case .augmenting(let iteration): admitProposals(iteration, &effects)
    case .preparing, .answering, .evaluating, .assessing: break
    }
    begin(input.recipe.nextPhase(of: input, in: state), at: now, &effects)
    return true
  }

  /// Queues the jobs that depend on all earlier results of their phase.
  private mutating func enqueueNextStage() {
    switch state.phase {
    case .bootstrapping: enqueueBacklog(input?.bootstrap.map(bootstrappingJobs) ?? [])
    case .checkingJudge: enqueueBacklog(state.judgeTrial.nextJobs(pairs: state.judgePairs.count))
    case .augmenting(let iteration): continueAugmentation(iteration)
    case .preparing, .pretraining, .answering, .probing, .fineTuning, .evaluating, .selecting,
      .assessing, .finished:
      break
    }
  }

  /// Continues in the phase that the store has recorded.
  mutating func resume(_ restored: RestoredRun, at now: Moment, _ effects: inout Effects) {
    state.teacherAnswers.reserveCapacity(restored.instructions.count)
    for job in restored.ended {
      if case .teacherAnswer(let id) = job.purpose { state.teacherAnswers[id] = .text(job.text) }
    }
    for job in restored.jobs where job.state == .quarantined {
      if case .teacherAnswer(let id) = job.job.purpose { state.teacherAnswers[id] = .unavailable }
    }
    for model in Set(restored.ended.compactMap { model(of: $0.purpose) }) {
      scheduler.board.trials[model, default: ModelTrials()].hasWorked = true
    }
    let iteration = state.iteration
    for assessed in restored.assessments where assessed.iteration == iteration {
      state.assess(assessed.instruction, assessed.assessment)
    }
    let pool = Set(state.pools.tuning.map(\.id))
    func belongs(_ purpose: JobKind) -> Bool {
      guard case .teacherAnswer(let id) = purpose else { return purpose.phase == state.phase }
      return switch state.phase {
      case .answering: pool.contains(id) || state.teacherAnswers[id] == nil
      case .assessing: state.teacherAnswers[id] == nil
      case .preparing, .bootstrapping, .pretraining, .probing, .fineTuning, .evaluating,
        .augmenting, .checkingJudge, .selecting, .finished:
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
    let quarantined = scheduler.board.restore(
      present, ended: count, lookUp: looksUpResults, at: now, &effects)
    effects.note(.phase(state.phase))
    open(state.phase, at: now, &effects)
    effects.settled = ended.map { SettledJob($0) } + quarantined + effects.settled
  }
}

/// Warns early that the teacher's answers exceed `max_new_tokens`, before all of them are paid for.
struct TruncatedAnswers: Sendable {
  private var all = 0
  private var truncated = 0
  private var isTold = false

  /// - Returns: a note once, as soon as one answer in ten is truncated.
  mutating func add(isTruncated: Bool) -> Note? {
    all += 1
    truncated += isTruncated ? 1 : 0
    guard !isTold, truncated >= 10, truncated * 10 >= all else { return nil }
    isTold = true
    return .answersTruncated(truncated, of: all)
  }
}

private func answer(_ text: String?) -> SettledAnswer { text.map { .text($0) } ?? .unavailable }

extension JobKind {
  /// The only phase that creates such a job; nil if there are several, or none.
  fileprivate var phase: RunPhase? {
    switch self {
    case .firstInstruction: .bootstrapping
    case .judgeCheck: .checkingJudge
    case .studentAnswer(_, let iteration), .judgement(_, let iteration, _, _):
      .assessing(iteration: iteration)
    case .newInstruction(_, let iteration): .augmenting(iteration: iteration)
    case .candidate(_, let iteration): .selecting(iteration: iteration)
    case .features(_, _, let iteration): .probing(iteration: iteration)
    case .evaluation(_, _, _, let iteration): .evaluating(iteration: iteration)
    case .fineTuning(let iteration): .fineTuning(iteration: iteration)
    case .teacherAnswer, .prediction: nil
    }
  }
}
