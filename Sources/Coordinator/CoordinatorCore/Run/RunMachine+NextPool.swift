import Distillation
import Domain

// The two phases that make the next tuning pool: selecting and augmenting.

extension RunMachine {
  mutating func openSelection(_ iteration: Int) {
    guard let plan = input?.requestPlan else { return }
    state.candidates = settings.method.candidates(in: iteration, of: plan, pools: state.pools)
    askStudent(toSelect: plan.perIteration, iteration)
  }

  mutating func endSelection(_ iteration: Int, _ effects: inout Effects) {
    let selected = select(input?.requestPlan?.perIteration ?? 0, iteration, &effects)
    state.pools.refresh(with: selected)
    persistPool(of: iteration + 1, &effects)
  }

  private func needsMargins(toSelect count: Int) -> Bool {
    settings.method.selection != .random && count < state.candidates.count
  }

  private mutating func askStudent(toSelect count: Int, _ iteration: Int) {
    guard needsMargins(toSelect: count) else { return }
    let missing = state.candidates.indices.filter { state.margins[$0] == nil }
    enqueueBacklog(missing.map { .candidate($0, iteration: iteration) })
  }

  /// A candidate that the student could not answer is never selected.
  private func select(_ count: Int, _ iteration: Int, _ effects: inout Effects)
    -> [InstructionDraft]
  {
    var margins: [Int: Float] = [:]
    for index in state.candidates.indices { margins[index] = state.margins[index, default: 0] }
    if case let unknown = margins.values.count(where: \.isInfinite), 2 * unknown > margins.count {
      effects.note(.marginsUnknown(unknown, of: margins.count))
    }
    return (settings.method.selection ?? .random)
      .select(count, margins: margins, seed: state.seeds.selection(iteration: iteration))
      .map { state.candidates[$0] }
  }

  private mutating func persistPool(of iteration: Int, _ effects: inout Effects) {
    if state.pools.tuning.isEmpty { return }
    state.begunIterations = iteration
    effects.persist(.instructionsAdded(Array(state.pools.tuning), iteration: iteration))
  }
}

// MARK: - Augmenting: a pilot, the other requests, then the student's margins

extension RunMachine {
  mutating func openAugmentation(_ iteration: Int) {
    let sources = settings.method.instructionsToAugment(
      in: iteration, loopState, assessments: state.assessments
    ) { state.teacherAnswers[$0] != .unavailable }
    state.sources = sources
    state.freshImages = freshImages(
      for: sources.compactMap { state.pools[$0] }, from: input?.freshImages ?? [],
      in: state.pools, seed: state.seeds.freshImages(iteration: iteration))
    continueAugmentation(iteration)
  }

  mutating func continueAugmentation(_ iteration: Int) {
    if let pilot = settings.method.pilot(of: state.sources) {
      if askAugmentor(pilot, iteration) { return }
      guard Pilot.passes(usable: admissible(pilot, iteration).count) else { return }
    }
    if askAugmentor(state.sources, iteration) || settings.method.proposalsPerAnswer == 1 { return }
    state.candidates = admissible(state.sources, iteration)
    askStudent(toSelect: proposalsToSelect, iteration)
  }

  /// Admits new instructions to the pools, in the order of their source instructions.
  mutating func admitProposals(_ iteration: Int, _ effects: inout Effects) {
    let method = settings.method
    let isPilotFailed = state.proposals.count < state.sources.count
    var selected: Set<InstructionID>?
    if isPilotFailed || method.proposalsPerAnswer > 1 {
      selected = Set(
        select(proposalsToSelect, iteration, &effects).compactMap {
          if case .augmented(let source, _) = $0.instruction.lineage { source } else { nil }
        })
    }
    let decisions = admit(
      Array(state.proposals.values), to: &state.pools, iteration: iteration, method: method,
      prompts: settings.prompts, selected: selected)
    var unusable = 0
    for decision in decisions {
      effects.persist(.proposed(from: decision.from, iteration: iteration, decision.outcome))
      if case .rejected(let reason) = decision.outcome, reason != .notSelected { unusable += 1 }
    }
    if !method.isLegacy, unusable >= 10, 2 * unusable > decisions.count {
      effects.note(.proposalsUnusable(unusable, of: decisions.count, isStopped: isPilotFailed))
    }
    persistPool(of: iteration + 1, &effects)
  }

  private var proposalsToSelect: Int {
    max(1, state.sources.count / settings.method.proposalsPerAnswer)
  }

  /// - Returns: whether any reply is missing.
  private mutating func askAugmentor(_ sources: [InstructionID], _ iteration: Int) -> Bool {
    let missing = sources.filter { state.proposals[$0] == nil }
    enqueueBacklog(missing.map { .newInstruction(from: $0, iteration: iteration) })
    return !missing.isEmpty
  }

  /// The new instructions from these sources that pass the filters.
  private func admissible(_ sources: [InstructionID], _ iteration: Int) -> [InstructionDraft] {
    var pools = state.pools
    _ = admit(
      sources.compactMap { state.proposals[$0] }, to: &pools, iteration: iteration,
      method: settings.method, prompts: settings.prompts)
    return pools.tuning.map(InstructionDraft.init)
  }
}
