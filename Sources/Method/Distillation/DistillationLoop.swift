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
// A task (not in the paper) has one prompt for all images, so there is nothing to augment: its
// run ends with the evaluation of the first iteration.
//
// Instructions live in two pools (section 3.3, `Pools`): the tuning pool D_T holds those that are
// new in this iteration, and the cache pool D_C holds all so far.

extension RunPhase {
  /// The next phase of a run that does not stop early.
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

    // Section 3.3.2. D_C → the student's answers → the judge's scores for both models' answers, in
    // both orders (eq. 5) → each instruction's difficulty (eq. 6, `assess`).
    case .assessing(let iteration):
      iteration < iterations ? .augmenting(iteration: iteration) : .finished

    // Section 3.3.3. Difficult and easy instructions → the augmentor's new instructions → a ROUGE-L
    // filter (`admit`). Those that pass replace D_T and join D_C. They are about unused pretraining
    // images, if there are any (`freshImages`; paper: the source instruction's image).
    case .augmenting(let iteration): .answering(iteration: iteration + 1)

    case .finished: .finished
    }
  }
}

// MARK: - When the loop stops

extension Method {
  /// The next phase, after applying both rules for early stopping, which are not in the paper.
  ///
  /// - Parameters:
  ///   - scores: all evaluation scores so far.
  ///   - validationSet: its index among the evaluation sets; nil if the run has none.
  public func phase(
    after phase: RunPhase, pools: Pools, scores: [EvaluationScore], validationSet: Int?,
    isTask: Bool = false
  ) -> RunPhase {
    if isTask, phase == .evaluating(iteration: 1) { return .finished }
    if phase == .preparing, pools.cache.isEmpty { return .bootstrapping }
    // No new instruction passed the filter.
    if case .augmenting = phase, pools.tuning.isEmpty { return .finished }
    // Agreement with the teacher has stopped rising.
    if case .evaluating(let iteration) = phase, iteration < iterations,
      !hasImproved(in: iteration, scores, validationSet)
    {
      return .finished
    }
    return phase.next(iterations: iterations)
  }

  /// Why a finished run stopped, given the last iteration that it began.
  public func completion(after last: Int, scores: [EvaluationScore], validationSet: Int?)
    -> Completion
  {
    if last >= iterations { return .allIterations }
    return hasImproved(in: last, scores, validationSet)
      ? .nothingNew(afterIteration: last) : .noGain(inIteration: last)
  }

  private func hasImproved(in iteration: Int, _ scores: [EvaluationScore], _ set: Int?) -> Bool {
    guard iteration > 0, let set else { return true }
    return scores.bestIteration(on: set) == iteration
  }
}

// MARK: - What the student is fine-tuned on

extension TrainingScope {
  /// The iterations whose tuning pools make up the training data of `iteration`.
  public func iterations(upTo iteration: Int) -> ClosedRange<Int> {
    (self == .all ? 1 : iteration)...iteration
  }
}

// MARK: - What is judged, and what is augmented

extension Method {
  /// The sample size of the last assessment, which only compares the student with the teacher.
  public static let lastAssessedMax = 500

  /// The instructions to assess: all of D_C, or in the last iteration a sample (not in the paper).
  public func instructionsToAssess(in iteration: Int, pools: Pools) -> [Instruction] {
    guard iteration == iterations, pools.cache.count > Self.lastAssessedMax else {
      return pools.cache
    }
    var random = SeededRandom(seed: Seeds(run: seed).lastAssessed)
    return random.shuffled(pools.cache).prefix(Self.lastAssessedMax).sorted { $0.id < $1.id }
  }

  /// The augmentor's seed instructions: every difficult one and as many easy ones, then more easy
  /// ones up to `minNewInstructions` (default: the size of the user's dataset; paper: 0).
  public func instructionsToAugment(
    in iteration: Int, pools: Pools, assessments: [InstructionID: Assessment]
  ) -> [InstructionID] {
    let imported = pools.cache.prefix { if case .imported = $0.lineage { true } else { false } }
    return chooseForAugmentation(
      assessments.map { ($0.key, $0.value) }, atLeast: minNewInstructions ?? imported.count,
      seed: Seeds(run: seed).easySample(iteration: iteration)
    ).all
  }
}
