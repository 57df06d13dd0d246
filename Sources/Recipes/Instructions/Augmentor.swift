import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore

/// Writes new instructions from some of the present ones.
struct Augmentor {
  private let run: RunContext
  private let inputs: RunInputs
  private let plan: InstructionPlan
  private let allowance: IterationAllowance

  private var method: Method { inputs.settings.method }
  private var prompts: PromptSet { inputs.preparation.prompts }

  init(_ run: RunContext, _ inputs: RunInputs, data: InstructionData) {
    self.run = run
    self.inputs = inputs
    plan = data.plan
    allowance = data.allowance
  }

  /// Writes the next iteration's instructions, and filters them: see `admit`.
  ///
  /// - Returns: the admitted instructions, with their ids.
  /// - Source: Li et al. 2023, section 3.3.3.
  func writeInstructions(from pools: Pools, iteration: Int) async throws -> [Instruction] {
    try await run.phase(.augmenting(iteration)) {
      let limit = try allowance.augmentation(in: iteration, pools)
      try await write(from: pools, limit: limit, iteration: iteration)
    }
    return try run.store.tuningPool(of: iteration + 1, after: pools)
  }

  /// Completes a small first pool and a small validation set, with instructions like the user's
  /// about unused images. This is not in the paper.
  ///
  /// - Returns: both pools before the first iteration.
  func completeFirstInstructions(_ imported: Pools) async throws -> Pools {
    guard plan.completesFirstInstructions else { return imported }
    let _: [EvaluationQuestion] = try await run.phase(.augmenting(0)) {
      let passed = try await write(from: imported, limit: plan.firstPoolRequests, iteration: 0)
      return passed ? try await writeValidationQuestions(like: imported) : []
    }
    var pools = Pools()
    pools.refresh(withNumbered: try run.store.tuningPool(of: 1, after: pools))
    return pools
  }

  /// Records the admitted instructions as the tuning pool of the next iteration.
  ///
  /// - Parameter limit: the most requests for writing and answering them.
  /// - Returns: false if the augmentor has failed its pilot.
  @discardableResult
  private func write(from pools: Pools, limit: Int?, iteration: Int) async throws -> Bool {
    let unanswered = try run.store.unansweredInstructions()
    let sources = method.instructionsToAugment(
      limit.map(method.newInstructions), in: iteration, pools: pools,
      assessments: try run.store.assessments(iteration: iteration)
    ) { !unanswered.contains($0) }
    let requests = method.augmentorRequests(
      from: sources.compactMap { pools[$0] }, fresh: plan.freshImages, pools: pools, limit: limit,
      iteration: iteration)
    guard try await passesPilot(requests, pools, iteration: iteration) else { return false }

    let replies = try await ask(requests, as: .newInstructions(iteration: iteration), iteration)
    var next = pools
    let decisions = admit(
      Array(replies.joined()), to: &next, iteration: iteration, method: method, prompts: prompts)
    try run.record(
      records(of: decisions, iteration: iteration)
        + [.instructions(Array(next.tuning), iteration: iteration + 1)])
    try await warn(about: decisions, to: requests, in: .newInstructions(iteration: iteration))
    if let limit, method.iterations == 1 {
      await report(unused: limit - requests.count - next.tuning.count, of: limit)
    }
    return true
  }

  private func writeValidationQuestions(like pools: Pools) async throws -> [EvaluationQuestion] {
    let requests = method.validationRequests(about: plan.validationImages, like: pools.cache)
    let replies = try await ask(requests, as: .validationInstructions, 0)
    var scratch = pools
    let decisions = admit(
      Array(replies.joined()), to: &scratch, iteration: 0, method: method, prompts: prompts)
    try await warn(about: decisions, to: requests, in: .validationInstructions)
    return scratch.tuning.map(EvaluationQuestion.init)
  }

  /// Sends a few requests ahead of the others: see `Pilot`. After a failed pilot no instruction is
  /// admitted, because so few are not worth an iteration.
  private func passesPilot(_ requests: [AugmentorRequest], _ pools: Pools, iteration: Int)
    async throws -> Bool
  {
    guard let pilot = method.pilot(of: requests) else { return true }
    let replies = try await ask(
      pilot, as: .newInstructions(iteration: iteration), iteration,
      followedBy: requests.count - pilot.count)
    let proposals = replies.compactMap(\.first)
    let rejected = rejections(
      of: proposals, in: pools, iteration: iteration, method: method, prompts: prompts)
    if Pilot.passes(usable: proposals.count - rejected.count) { return true }
    try run.record(records(of: rejected, iteration: iteration))
    let stored = try run.store.results(of: .newInstructions(iteration: iteration))
    await warn(
      unusable: rejected.count, of: proposals.count, ", so it gets no more requests in this phase",
      replies: pilot.compactMap { stored[$0.index] })
    return false
  }

  /// - Returns: the proposals of each request.
  private func ask(
    _ requests: [AugmentorRequest], as array: JobArray, _ iteration: Int, followedBy others: Int = 0
  ) async throws -> [[Proposal]] {
    if requests.isEmpty { return [] }
    let list = Requests(array, for: requests, index: \.index, record: \.sources.first?.record) {
      [inputs] in inputs.requests.newInstructions($0, iteration: iteration)
    }
    let subject = array == .validationInstructions ? "validation questions" : "new instructions"
    let stage = Stage(others > 0 ? "Testing the augmentor" : "Writing " + subject)
    try await run.ask(list, as: stage, followedBy: others)
    let replies = try run.store.results(of: array)
    return requests.map { $0.proposals(in: replies[$0.index]) }
  }

  private func records(of decisions: [Decision], iteration: Int) -> [Record] {
    decisions.enumerated().map { number, decision in
      .proposal(from: decision.from, iteration: iteration, number: number, decision.outcome)
    }
  }

  /// A run with several iterations passes unused requests on to the next one instead.
  private func report(unused: Int, of limit: Int) async {
    guard 4 * unused > limit else { return }
    await run.show(
      .notice(
        "\(unused) requests of the limit stay unused, because the augmentor has written too few "
          + "instructions: more images, or more --iterations, would use them"))
  }

  /// - Parameter decisions: one for each source of the requests, in their order.
  private func warn(
    about decisions: [Decision], to requests: [AugmentorRequest], in array: JobArray
  )
    async throws
  {
    let indices = requests.flatMap { request in request.sources.map { _ in request.index } }
    let rejected = zip(indices, decisions).compactMap { index, decision -> Int? in
      if case .rejected = decision.outcome { index } else { nil }
    }
    if rejected.isEmpty { return }
    let stored = try run.store.results(of: array)
    await warn(
      unusable: rejected.count, of: decisions.count, replies: rejected.compactMap { stored[$0] })
  }

  /// - Parameter replies: those with unusable instructions, of which the first is shown.
  private func warn(
    unusable: Int, of proposals: Int, _ consequence: String = "", replies: [GenerationResult]
  ) async {
    guard unusable >= 10, 2 * unusable > proposals else { return }
    var remedies = ["a stronger `models.augmentor`"]
    if 2 * replies.count(where: \.stop.isTruncated) > replies.count {
      remedies.insert("a higher --max-new-tokens for these truncated replies", at: 0)
    } else if method.duplicates == .rougeL {
      remedies.insert("`method.duplicates: content-words` for short questions", at: 0)
    } else if inputs.settings.method.preset == .standard {
      remedies.insert("`--preset small-teacher` for a very small model", at: 0)
    }
    let example = replies.first.map {
      " One reply was \(String($0.text.prefix(300)).debugDescription)."
    }
    await run.show(
      .warning(
        "\(unusable) of the augmentor's \(proposals) instructions are missing, malformed or "
          + "near-duplicates\(consequence).\(example ?? "") In a new run, try "
          + "\(remedies.joined(separator: ", ")), or your own augmentor.txt in the `prompts` folder"
      ))
  }
}
