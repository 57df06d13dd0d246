import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore

/// What a run without a task decides when it starts, besides its first pool.
struct InstructionPlan: Codable, Sendable {
  /// Some of the user's instructions, on which no student is trained; nil if there are none.
  var validation: EvaluationQuestions?
  /// Images that no instruction uses yet, in the order in which new instructions take them.
  var freshImages: [Digest] = []
  /// Nil if the run has no limit on requests.
  var requests: RequestPlan?

  /// Whether a plan from a run's folder, which anybody may have written, is safe to compute with.
  fileprivate var isPlausible: Bool { (0..<(1 << 40)).contains(requests?.perIteration ?? 0) }
}

/// The user's instructions, divided into the first pool, the validation set and the candidates.
struct InstructionData {
  let inputs: RunInputs
  let plan: InstructionPlan
  /// Both pools before the first iteration (eq. 4).
  let firstPools: Pools

  private var method: Method { inputs.settings.method }

  /// Whether later iterations get their instructions from the augmentor. They do not if there are
  /// candidates to select from, or if the limit on requests leaves none for the augmentor.
  var augments: Bool {
    let hasCandidates = plan.requests?.candidates.isEmpty == false
    return !hasCandidates && method.sourcesMax(requests: plan.requests?.perIteration) > 0
  }

  /// Agreement is the ROUGE-L similarity of the student's answer to the teacher's.
  var validation: ValidationSet? {
    guard let questions = plan.validation else { return nil }
    return ValidationSet(
      count: questions.items.count, studentSubjects: [.student, .studentBlind],
      request: { [inputs] item, subject, model, iteration in
        inputs.requests.evaluation(
          item: item, of: questions, at: inputs.validationIndex, by: subject, model: model,
          iteration: iteration)
      },
      score: { replies, _, _, teacher in ValidationCredits(comparing: replies, to: teacher) })
  }

  /// Selects the next iteration's instructions from the candidates: see `SelectionRule`.
  ///
  /// - Returns: the selected instructions, with their ids; none if there are no candidates.
  func selectInstructions(
    for student: Digest, after pools: Pools, _ iteration: Int, _ run: RunContext
  ) async throws -> [Instruction] {
    guard let requests = plan.requests, !requests.candidates.isEmpty else { return [] }
    try await run.phase(.selecting(iteration)) {
      let used = Set(pools.cache.map(InstructionDraft.init))
      let candidates = method.candidates(
        among: requests.candidates.filter { !used.contains($0) }, toSelect: requests.perIteration,
        iteration: iteration)
      let selected = try await run.select(
        requests.perIteration, from: candidates, by: method, iteration: iteration,
        record: \.instruction.record
      ) { [inputs] in inputs.requests.greedyAnswer(of: student, to: $0.instruction) }
      var next = pools
      next.refresh(with: selected)
      try run.record([.instructions(Array(next.tuning), iteration: iteration + 1)])
    }
    return try run.store.tuningPool(of: iteration + 1, after: pools)
  }
}

/// Reads the user's instructions, or has the teacher write them if there are only images. A resumed
/// run takes them from its store.
func readInstructions(_ run: RunContext, _ inputs: RunInputs) async throws -> InstructionData {
  let preparation = inputs.preparation
  let store = run.store
  let models = inputs.models.prompted
  if let images = try preparation.readImageFolder(for: models, evaluated: inputs.benchmarkRequests)
  {
    try await images.generateInstructions(run, inputs)
  }

  let plan: InstructionPlan
  var pools = Pools()
  if try store.hasFixedInputs() {
    try inputs.checkResumedFiles { _ = try preparation.readInstructions(for: models) }
    guard let stored: InstructionPlan = try store.largeValue(Fact.instructionPlan) else {
      throw StoreError.corrupt(path: store.folder + "/run.sqlite", reason: "its plan is missing")
    }
    guard stored.isPlausible else {
      throw StoreError.corrupt(path: store.folder + "/run.sqlite", reason: "its plan is invalid")
    }
    plan = stored
    try FirstInstructions.warnIfRetracted(inputs)
    try await inputs.begin(showing: nil)
    pools.refresh(withNumbered: try store.tuningPool(of: 1, after: pools))
  } else {
    let planned = try planInstructions(inputs)
    let pool = planned.pool
    plan = planned.plan
    try await inputs.begin(showing: pool.lazy.flatMap(\.images).first)
    try store.setLargeValue(Fact.instructionPlan, plan)
    try AnswerKey(store: store).keep(referencesOf: pool)
    try store.fixInputs([.instructions(pool, iteration: 1)])
    pools.refresh(withNumbered: pool)
  }

  let data = InstructionData(inputs: inputs, plan: plan, firstPools: pools)
  let method = inputs.settings.method
  run.progress.show(pools)
  run.progress.update { figures in
    figures.iterations = method.iterations
    figures.phases = method.expectedPhases { iteration in
      let trained: [RunPhase] = [
        .answering(iteration), .fineTuning(iteration), .evaluating(iteration),
      ]
      return data.augments ? trained + [.assessing(iteration)] : trained
    } between: { iteration in
      data.augments ? .augmenting(iteration) : .selecting(iteration)
    }
  }
  return data
}

/// Reads the instructions file, and divides it under the limit on requests.
func planInstructions(_ inputs: RunInputs) throws -> (pool: [Instruction], plan: InstructionPlan) {
  let preparation = inputs.preparation
  let imported = try preparation.readInstructions(for: inputs.models.prompted)
  var pool = imported.instructions
  try preparation.checkVision(inputs.models.prompted, asked: pool, [])

  var plan = InstructionPlan()
  if !imported.validation.isEmpty {
    plan.validation = EvaluationQuestions(
      name: RunReport.validationSet,
      items: imported.validation.map { EvaluationQuestion($0.instruction) },
      sampling: RoleSampling(temperature: 0, maxTokens: inputs.settings.maxTokens.answer))
  }
  let evaluationSets = inputs.benchmarks.map(\.questions) + [plan.validation].compactMap(\.self)
  plan.freshImages = try preparation.freshImages(without: evaluationSets)
  plan.requests = try preparation.requestPlan(
    for: &pool, evaluated: inputs.benchmarkRequests + imported.validation.count)
  preparation.logSelection(
    of: plan.requests?.perIteration ?? 0, from: plan.requests?.candidates.count ?? 0)
  return (pool, plan)
}

extension RunStore {
  /// The recorded instructions that are new in an iteration.
  ///
  /// - Throws: `StoreError.corrupt` unless their ids continue those of `pools`.
  func tuningPool(of iteration: Int, after pools: Pools) throws -> [Instruction] {
    let instructions = try instructions(iteration: iteration)
    guard pools.isContinued(by: instructions) else {
      throw StoreError.corrupt(path: folder + "/run.sqlite", reason: "instructions are missing")
    }
    return instructions
  }
}

extension RecipeProgress {
  /// Shows the pools of an iteration that begins.
  func show(_ pools: Pools) {
    update { figures in
      figures.tuningPool = pools.tuning.count
      figures.cachePool = pools.cache.count
      figures.judged = 0
      figures.difficult = 0
    }
  }
}
