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
// and neither judge nor augmentor is asked (not in the paper). A task, which has one prompt for all
// images, only ever selects.
//
//                              answering → fine-tuning → evaluating → selecting
//                                  ↑                                      │
//                                  └──────────── next iteration ──────────┘
//
// Instructions live in two pools (section 3.3, `Pools`): the tuning pool D_T holds those that are
// new in this iteration, and the cache pool D_C holds all so far.

extension RunPhase {
  /// The next phase, unless `Method.phase(after:)` leaves this path.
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
    case .answering(let iteration): .fineTuning(iteration: iteration)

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

// MARK: - Which path the loop takes, and when it stops

/// What the path of the loop depends on.
public struct LoopState: Sendable {
  public var pools: Pools
  /// All evaluation scores so far.
  public var scores: [EvaluationScore]
  /// Its index among the evaluation sets; nil if the run has none.
  public var validationSet: Int?
  /// Nil if the run has no limit on requests.
  public var plan: RequestPlan?
  public var isTask = false
  /// Whether the judge has to be tested, and there are enough pairs for that.
  public var hasJudgePairs = false

  public init(pools: Pools, scores: [EvaluationScore], validationSet: Int?, plan: RequestPlan?) {
    (self.pools, self.scores, self.validationSet, self.plan) = (pools, scores, validationSet, plan)
  }

  fileprivate var hasCandidates: Bool { plan?.candidates.isEmpty == false }

  fileprivate func hasPlateaued(in iteration: Int) -> Bool {
    validationSet.map { scores.hasPlateaued(in: iteration, on: $0) } ?? false
  }
}

extension Method {
  /// The next phase. None of the exceptions to `RunPhase.next` is in the paper.
  public func phase(after phase: RunPhase, _ state: LoopState) -> RunPhase {
    if phase == .preparing, state.pools.cache.isEmpty { return .bootstrapping }
    if case .evaluating(let iteration) = phase, iteration > 0 {
      let isLast = iteration >= iterations
      if !isLast, state.hasPlateaued(in: iteration) { return .finished }
      if !isLast, state.hasCandidates { return .selecting(iteration: iteration) }
      if !augments(state) { return .finished }
      if iteration == 1, state.hasJudgePairs { return .checkingJudge }
    }
    let next = phase.next(iterations: iterations)
    // No new instruction was admitted or selected.
    if case .answering(2...) = next, state.pools.tuning.isEmpty { return .finished }
    return next
  }

  /// Why a finished run stopped, given the last iteration that it began.
  public func completion(after last: Int, _ state: LoopState) -> Completion {
    if last >= iterations { return .allIterations }
    if state.hasPlateaued(in: last) { return .noGain(inIteration: last) }
    return augments(state) ? .nothingNew(afterIteration: last) : .exhausted(afterIteration: last)
  }

  private func augments(_ state: LoopState) -> Bool {
    !state.isTask && !state.hasCandidates && sourcesMax(requests: state.plan?.perIteration) > 0
  }
}

// MARK: - What the student is fine-tuned on

extension TrainingScope {
  /// The iterations whose tuning pools make up the training data of `iteration`.
  public func iterations(upTo iteration: Int) -> ClosedRange<Int> {
    (self == .all ? 1 : iteration)...iteration
  }
}
