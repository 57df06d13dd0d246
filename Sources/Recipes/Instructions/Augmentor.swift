import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore

/// Writes the next iteration's instructions from some of the present ones.
struct Augmentor {
  private let run: RunContext
  private let inputs: RunInputs
  private let plan: InstructionPlan

  private var method: Method { inputs.settings.method }
  private var prompts: PromptSet { inputs.preparation.prompts }

  init(_ run: RunContext, _ inputs: RunInputs, data: InstructionData) {
    self.run = run
    self.inputs = inputs
    plan = data.plan
  }

  /// Asks for one new instruction for each source, and filters the replies: see `admit`.
  ///
  /// - Returns: the admitted instructions, with their ids.
  /// - Source: Li et al. 2023, section 3.3.3.
  func writeInstructions(from pools: Pools, iteration: Int) async throws -> [Instruction] {
    try await run.phase(.augmenting(iteration)) {
      let sources = try sources(in: pools, iteration: iteration)
      guard try await passesPilot(sources, pools, iteration: iteration) else { return }
      let proposals = try await proposals(from: sources, iteration: iteration)
      var next = pools
      let decisions = admit(
        proposals, to: &next, iteration: iteration, method: method, prompts: prompts)
      try run.record(
        records(of: decisions, iteration: iteration)
          + [.instructions(Array(next.tuning), iteration: iteration + 1)])
      await warn(unusable: proposals.count - next.tuning.count, of: proposals.count)
    }
    return try run.store.tuningPool(of: iteration + 1, after: pools)
  }

  /// The instructions that the augmentor is given. Each has the image that its new instruction will
  /// be about: an unused one, if there are any (paper: its own).
  private func sources(in pools: Pools, iteration: Int) throws -> [Instruction] {
    let unanswered = try run.store.unansweredInstructions()
    let chosen = method.instructionsToAugment(
      in: iteration, pools: pools, plan: plan.requests,
      assessments: try run.store.assessments(iteration: iteration)
    ) { !unanswered.contains($0) }
    var sources = chosen.compactMap { pools[$0] }
    let seed = Seeds(run: method.seed).freshImages(iteration: iteration)
    let fresh = freshImages(for: sources, from: plan.freshImages, in: pools, seed: seed)
    for index in sources.indices {
      if let image = fresh[sources[index].id] { sources[index].images = [image] }
    }
    return sources
  }

  /// Sends a few requests ahead of the others: see `Pilot`. After a failed pilot no instruction is
  /// admitted, because so few are not worth an iteration.
  private func passesPilot(_ sources: [Instruction], _ pools: Pools, iteration: Int) async throws
    -> Bool
  {
    guard let pilot = method.pilot(of: sources) else { return true }
    let proposals = try await proposals(
      from: pilot, iteration: iteration, followedBy: sources.count - pilot.count)
    let rejected = rejections(
      of: proposals, in: pools, iteration: iteration, method: method, prompts: prompts)
    if Pilot.passes(usable: proposals.count - rejected.count) { return true }
    try run.record(records(of: rejected, iteration: iteration))
    await warn(unusable: rejected.count, of: proposals.count, ", so it gets no more requests")
    return false
  }

  private func proposals(from sources: [Instruction], iteration: Int, followedBy others: Int = 0)
    async throws -> [Proposal]
  {
    let requests = Requests(.newInstructions(iteration: iteration), about: sources[...]) {
      [inputs] in inputs.requests.newInstruction(from: $0, iteration: iteration)
    }
    try await run.ask(requests, followedBy: others)
    let replies = try run.store.results(of: requests.array)
    return sources.map { source in
      let reply = replies[source.id.jobIndex]
      return Proposal(
        from: source.id, images: source.images, reply: reply?.text,
        isTruncated: reply?.stop.isTruncated ?? false)
    }
  }

  private func records(of decisions: [Decision], iteration: Int) -> [Record] {
    decisions.map { .proposal(from: $0.from, iteration: iteration, $0.outcome) }
  }

  private func warn(unusable: Int, of replies: Int, _ consequence: String = "") async {
    guard unusable >= 10, 2 * unusable > replies else { return }
    await run.show(
      .warning(
        "\(unusable) of the augmentor's \(replies) replies are malformed or near-duplicates"
          + "\(consequence). Try a stronger `models.augmentor`, or your own augmentor.txt in the "
          + "`prompts` folder"))
  }
}
