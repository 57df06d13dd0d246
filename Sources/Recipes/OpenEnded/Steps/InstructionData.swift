import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import Logging

/// The user's instructions, divided into the first pool, the validation set and the candidates.
struct InstructionData {
  let inputs: RunInputs
  let plan: InstructionPlan
  /// Both pools, with the user's instructions (eq. 4), and those that an earlier run has answered.
  let importedPools: Pools

  private var method: Method { inputs.settings.method }

  var augments: Bool { plan.augments(under: method) }

  var selectsByMargin: Bool { plan.selectsByMargin(under: method) }

  /// Whether each iteration fine-tunes the initial student, instead of the previous iteration's.
  ///
  /// With LoRA, new adapters are slightly more accurate on the same selected answers. Without them,
  /// selection does not beat a random sample.
  ///
  /// - Source: Ash and Adams 2020, On Warm-Starting Neural Network Training.
  var restartsFineTuning: Bool {
    selectsByMargin && method.trainsOnAllInstructions && inputs.settings.finetune.adapters != nil
  }

  var allowance: IterationAllowance { IterationAllowance(inputs: inputs, plan: plan.requests) }

  /// Nil if the run has no validation questions.
  ///
  /// An iteration's score counts only the questions with a short answer, which need no judge. The
  /// verdict counts all.
  func validationSet(_ run: RunContext) async throws -> ValidationSet? {
    let asked = try plan.validationQuestions(in: inputs.store)
    if asked.isEmpty { return nil }
    let control = try await run.once(RunStore.controlImages) {
      inputs.preparation.controlImages(for: Set(asked.flatMap(\.images)))
    }
    let matches = try await run.once(RunStore.matchedImages) {
      inputs.preparation.matchedImages(for: asked, beside: control)
    }
    let matched = matches.controls(for: asked)
    let replacements = control.replacements
    let questions = inputs.settings.validationQuestions(asked)
    var swapped = questions
    swapped.items = asked.map { $0.replacingImages(by: replacements) } + matched.map(\.question)
    return ValidationSet(
      count: asked.count, groups: control.groups(ofImages: asked.map(\.images)),
      studentSubjects: [.student, .studentBlind] + (replacements.isEmpty ? [] : [.studentControl]),
      matchedItems: matched.map(\.item),
      request: { [inputs] item, subject, model, iteration in
        inputs.requests.evaluation(
          item: item, of: subject == .studentControl ? swapped : questions,
          at: inputs.validationIndex, by: subject, model: model, iteration: iteration)
      },
      score: { replies, subject, _, teacher in
        var score = ValidationCredits([:])
        for (item, question) in asked.enumerated() {
          guard let reference = ReferenceAnswer(teacher[item], to: question.text), reference.isShort
          else { continue }
          score.credits[item] = reference.match(replies[item].answer) == .same ? 1 : 0
        }
        if subject == .teacher { score.warning = Self.warning(aboutRefusalsIn: teacher) }
        return score
      })
  }

  /// Nil unless the teacher has refused at least a tenth of these questions.
  private static func warning(aboutRefusalsIn replies: ValidationSet.Replies) -> String? {
    let refusals = replies.keys.sorted().map { replies[$0].answer }.filter(isRefusal)
    guard let first = refusals.first, 10 * refusals.count >= replies.count else { return nil }
    return """
      the teacher has refused \(refusals.count) of the \(replies.count) validation questions, for \
      example with \(String(first.prefix(100)).debugDescription). Refusals are neither trained on \
      nor measured. Check that the teacher takes images, and may answer such questions
      """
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
  let isResumed = try store.hasFixedInputs()
  if isResumed {
    try inputs.checkResumedFiles { _ = try preparation.readInstructions(for: models) }
    plan = try store.instructionPlan()
    try await inputs.begin(run, showing: nil)
    pools.refresh(withNumbered: try store.tuningPool(of: 1, after: pools))
    // An interrupted phase may already have recorded what the augmentor has added.
    if plan.completesFirstInstructions {
      let first = plan.growth.map { pools.cache.prefix($0.instructions) } ?? pools.imported
      pools = Pools(imported: first.map(InstructionDraft.init))
    }
  } else {
    let benchmarks = inputs.benchmarks.flatMap(\.questions.items)
    let imported = try preparation.readInstructions(for: models, benchmarks: benchmarks)
    let planned = try preparation.planInstructions(imported, for: models, benchmarks: benchmarks)
    let pool = planned.pool
    plan = planned.plan
    try await inputs.begin(run, showing: pool.lazy.flatMap(\.images).first)
    try store.setLargeValue(Fact.instructionPlan, plan)
    try AnswerKey(store: store).keep(referencesOf: pool)
    var records = [Record.instructions(pool, iteration: 1)]
    if let earlier = imported.earlier, let growth = plan.growth {
      records += try store.records(of: earlier, in: pool, growth)
    }
    try store.fixInputs(records)
    pools.refresh(withNumbered: pool)
  }
  if let trial = plan.growth?.lists { _ = try await run.once(Fact.listTrial) { trial } }

  let data = InstructionData(inputs: inputs, plan: plan, importedPools: pools)
  let method = inputs.settings.method
  let forecast = InstructionForecast(
    settings: inputs.settings, plan: plan, first: pools.cache,
    benchmarkRequests: inputs.benchmarkRequests
  )
  if !isResumed { announce(forecast, inputs) }
  run.progress.show(pools)
  run.progress.update { figures in
    figures.iterations = method.iterations
    figures.forecast = forecast.phases
  }
  return data
}

/// Lists make the number of requests a poor guide to a run's cost and time.
private func announce(_ forecast: InstructionForecast, _ inputs: RunInputs) {
  guard let lists = forecast.lists else { return }
  let phases = forecast.phases
  let requests = phases.map(\.requests).reduce(0, +)
  let rates = WorkRates(cores: availableProcessors(), secondsPerRequest: nil)
  let time = rates.studentSeconds(in: phases).map {
    " Training and running the student takes roughly \(clock($0)) on a machine like this one."
  }
  inputs.log.notice("the plan has \(requests) requests. \(lists.sentence)\(time ?? "")")
}

extension RunSettings {
  /// All models answer these greedily.
  func validationQuestions(_ items: [EvaluationQuestion]) -> EvaluationQuestions {
    EvaluationQuestions(
      name: RunReport.validationSet, items: items,
      sampling: RoleSampling(temperature: 0, maxTokens: maxTokens.answer))
  }
}

extension GenerationResult? {
  /// The reply without its reasoning; empty if there is none.
  var answer: String { flatMap { withoutReasoning($0.text) } ?? "" }
}

extension RunStore {
  /// The fact with the run's `ControlImages`.
  static let controlImages = "control images"
  /// The fact with its `MatchedImages`.
  static let matchedImages = "matched images"

  /// - Throws: `StoreError.corrupt` if the plan is missing or invalid.
  func instructionPlan() throws -> InstructionPlan {
    guard let plan: InstructionPlan = try largeValue(Fact.instructionPlan) else {
      throw StoreError.corrupt(path: folder + "/run.sqlite", reason: "its plan is missing")
    }
    guard plan.isPlausible else {
      throw StoreError.corrupt(path: folder + "/run.sqlite", reason: "its plan is invalid")
    }
    return plan
  }

  /// The recorded instructions that are new in an iteration, without the follow-ups that the
  /// teacher's answers have added to them.
  ///
  /// - Throws: `StoreError.corrupt` unless their ids continue those of `pools`.
  func tuningPool(of iteration: Int, after pools: Pools) throws -> [Instruction] {
    let end: Int64 = try value(Fact.firstFollowUp(iteration: iteration)) ?? .max
    let instructions = try instructions(iteration: iteration).filter { $0.id.number < end }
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
