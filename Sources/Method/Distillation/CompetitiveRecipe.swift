import ChatTemplates
public import Domain

// Competitive distillation (Li et al. 2024, section 3): the phases in order, the data that each one
// works on, and when the loop stops. The coordinator turns these decisions into jobs.
//
//   pretraining → evaluating → answering → fine-tuning → evaluating → assessing → augmenting
//                                  ↑                                                  │
//                                  └────────────────── next iteration ────────────────┘
//
// Where the defaults differ from the paper, the paper's choice is in parentheses; `preset: paper`
// selects it.
//
// If the user has more instructions than the teacher may answer, new ones are selected from those,
// and neither judge nor augmentor is asked (not in the paper).
//
//                              answering → fine-tuning → evaluating → selecting
//                                  ↑                                      │
//                                  └──────────── next iteration ──────────┘
//
// Instructions live in two pools (section 3.3, `Pools`): the tuning pool D_T holds those that are
// new in this iteration, and the cache pool D_C holds all so far.

/// The paper's loop: the student learns to follow instructions, and each iteration writes more.
public struct CompetitiveRecipe: Recipe {
  public static let name = "competitive"

  public init() {}
}

// MARK: - The next phase

extension RunPhase {
  /// The next phase in the paper, unless `CompetitiveRecipe.nextPhase` leaves this path.
  public func next(iterations: Int) -> RunPhase {
    switch self {
    // Loads the models, and fills D_T and D_C with the user's instructions (eq. 4). Without
    // any (not in the paper): images → the teacher's instructions → `admitFirstInstructions`.
    case .preparing, .bootstrapping: .pretraining

    // Section 3.2. Filtered captions (`CaptionFilter`) → a student with a trained projector.
    // Or, for a shrunk student (not in the paper): images → `EncoderDistiller`.
    case .pretraining: .evaluating(iteration: 0)

    // The student's baseline scores, before any fine-tuning.
    case .evaluating(0): iterations > 0 ? .answering(iteration: 1) : .finished

    // Section 3.3.1. D_T → the teacher's answers.
    case .answering(let iteration), .probing(let iteration): .fineTuning(iteration: iteration)

    // Section 3.3.1. The teacher's answers to D_C (paper: D_T) → the next student, with the loss on
    // the answer tokens only (eq. 3). Samples are single-turn (paper: multi-turn, eq. 1 and 2).
    // Answers pass `AnswerFilter.all` first (not in the paper); `groupByImage` makes the samples.
    case .fineTuning(let iteration): .evaluating(iteration: iteration)

    // Not in the paper. Benchmarks → accuracy. The validation set → agreement with the teacher,
    // for early stopping.
    case .evaluating(let iteration): .assessing(iteration: iteration)

    // Not in the paper. Pairs of the teacher's answers → whether the judge is used (`JudgeTrial`).
    case .checkingJudge: .assessing(iteration: 1)

    // Not in the paper. Candidates → the student's margins → those that replace D_T and join D_C
    // (`SelectionRule`).
    case .selecting(let iteration): .answering(iteration: iteration + 1)

    // Section 3.3.2. D_C → the student's answers → the judge's scores for both models' answers, in
    // both orders (eq. 5) → each instruction's difficulty (eq. 6, `assess`). Only a sample is
    // judged if that decides nothing (`instructionsToAssess`; paper: all).
    case .assessing(let iteration):
      iteration < iterations ? .augmenting(iteration: iteration) : .finished

    // Section 3.3.3. Random instructions (paper: the difficult ones and as many easy ones) → the
    // augmentor's new instructions → a ROUGE-L filter (`admit`). Those that pass replace D_T and
    // join D_C. They are about unused images, if there are any (`freshImages`; paper: the source
    // instruction's image).
    case .augmenting(let iteration): .answering(iteration: iteration + 1)

    case .finished: .finished
    }
  }
}

extension CompetitiveRecipe {
  /// None of the exceptions to `RunPhase.next` is in the paper.
  public func nextPhase(of input: RunInput, in state: RunState) -> RunPhase {
    let iterations = state.method.iterations
    if state.phase == .preparing, state.pools.cache.isEmpty { return .bootstrapping }
    if case .evaluating(let iteration) = state.phase, iteration > 0 {
      let isLast = iteration >= iterations
      if !isLast, state.hasPlateaued(input, in: iteration) { return .finished }
      if !isLast, input.hasCandidates { return .selecting(iteration: iteration) }
      if !augments(input, state.method) { return .finished }
      if iteration == 1, !state.drawJudgePairs().isEmpty { return .checkingJudge }
    }
    let next = state.phase.next(iterations: iterations)
    // No new instruction was admitted or selected.
    if case .answering(2...) = next, state.pools.tuning.isEmpty { return .finished }
    return next
  }

  public func completion(of input: RunInput, in state: RunState) -> Completion {
    let last = state.begunIterations
    if last >= state.method.iterations { return .allIterations }
    if state.hasPlateaued(input, in: last) { return .noGain(inIteration: last) }
    return augments(input, state.method)
      ? .nothingNew(afterIteration: last) : .exhausted(afterIteration: last)
  }

  private func augments(_ input: RunInput, _ method: Method) -> Bool {
    !input.hasCandidates && method.sourcesMax(requests: input.requestPlan?.perIteration) > 0
  }
}

// MARK: - The request for a job

extension CompetitiveRecipe {
  public func request(for job: JobKind, of input: RunInput, in state: RunState)
    -> GenerationRequest?
  {
    let (prompts, template) = (state.prompts, state.roles[job.role].template)
    func answer(_ instruction: Instruction, sampling: RoleSampling? = nil) -> GenerationRequest {
      let prompt = prompts.answer(instruction.messages, in: template)
      return state.request(job, of: input, prompt, sampling: sampling)
    }
    func judgement(
      of id: InstructionID, _ other: SettledAnswer?, _ order: PresentationOrder,
      scores: ScoreSource
    ) -> GenerationRequest? {
      guard let instruction = state.pools[id], case .text(let teacher) = state.teacherAnswers[id],
        case .text(let other) = other
      else { return nil }
      let prompt = prompts.judgement(
        of: instruction.transcript, images: instruction.images, teacher: teacher, student: other,
        order: order, scores: scores, in: template)
      return state.request(job, of: input, prompt, form: template.judgement(scores))
    }
    switch job {
    // Sampled like the augmentor's instructions.
    case .firstInstruction(let image, let turn):
      let prompt = prompts.firstInstruction(about: image, turn: turn, in: template)
      return state.request(job, of: input, prompt, sampling: state.roles.augmentor.sampling)

    // `T(V_k, X_k)`, which is the same request in every iteration and so is generated once, and
    // `S(V_k, X_k)` of the student after this iteration's fine-tuning.
    case .teacherAnswer(let id), .studentAnswer(let id, _):
      return state.pools[id].map { answer($0) }

    // Eq. 5.
    case .judgement(let id, _, let order, _):
      return judgement(of: id, state.studentAnswers[id], order, scores: state.scores)

    // The teacher's answer to another instruction takes the place of the student's.
    case .judgeCheck(let index, let order, let attempt):
      let pair = state.judgePairs[index]
      return judgement(
        of: pair.instruction, state.teacherAnswers[pair.other], order,
        scores: state.judgeTrial.scores(attempt: attempt))

    // Greedy, because a sampled token may be unlikely although the student is sure.
    case .candidate(let index, _):
      let greedy = RoleSampling(temperature: 0, maxTokens: state.roles.student.sampling.maxTokens)
      return answer(state.candidates[index].instruction, sampling: greedy)

    case .newInstruction(let source, _):
      guard var instruction = state.pools[source] else { return nil }
      if let fresh = state.freshImages[source] { instruction.images = [fresh] }
      return state.request(job, of: input, prompts.newInstruction(from: instruction, in: template))

    case .evaluation: return state.evaluationRequest(for: job, of: input)
    case .features, .prediction, .fineTuning: return nil
    }
  }
}

// MARK: - Training examples

extension CompetitiveRecipe {
  /// The teacher's text, without the reasoning that a worker may have left in it.
  public func examples(
    from replies: [(instruction: Instruction, reply: GenerationResult)],
    validation: [Int: GenerationResult]
  ) -> [AnsweredInstruction?] {
    replies.map { instruction, reply in
      AnsweredInstruction(
        instruction, answer: withoutReasoning(reply.text) ?? "",
        isTruncated: reply.stop.isTruncated, logprobs: reply.logprobs)
    }
  }
}

extension TrainingScope {
  /// The iterations whose tuning pools make up the training data of `iteration`.
  public func iterations(upTo iteration: Int) -> ClosedRange<Int> {
    (self == .all ? 1 : iteration)...iteration
  }
}

// MARK: - Scoring

extension CompetitiveRecipe {
  /// None: the loop stops between iterations, not within one.
  public func validationExamples(_ teacher: [Int: GenerationResult]) -> [Turn<Digest>] { [] }

  public func validationSubjects(after iteration: Int) -> [EvaluationSubject] {
    EvaluationSubject.allCases
  }

  /// The ROUGE-L similarity to the teacher's answer, which tolerates truncation. Questions that the
  /// teacher could not answer do not count.
  public func score(
    _ replies: [Int: GenerationResult], of subject: EvaluationSubject, iteration: Int,
    teacher: [Int: GenerationResult]
  ) -> ValidationCredits {
    ValidationCredits(
      teacher.reduce(into: [:]) { credits, item in
        credits[item.key] =
          replies[item.key].map { similarity(of: $0.text, to: item.value.text) } ?? 0
      })
  }
}
