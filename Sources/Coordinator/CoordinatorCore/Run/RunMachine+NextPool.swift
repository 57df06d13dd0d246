import Distillation
import Domain

// The two phases that make the next tuning pool: selecting and augmenting.

extension RunMachine {
  mutating func openSelection(_ iteration: Int) {
    guard let plan = input?.requestPlan else { return }
    state.candidates = settings.method.candidates(in: iteration, of: plan, pools: state.pools)
    guard settings.method.selection != .random, plan.perIteration < state.candidates.count else {
      return
    }
    let missing = state.candidates.indices.filter { state.margins[$0] == nil }
    enqueueBacklog(missing.map { .candidate($0, iteration: iteration) })
  }

  /// A candidate that the student could not answer is never selected.
  mutating func endSelection(_ iteration: Int, _ effects: inout Effects) {
    var margins: [Int: Float] = [:]
    for index in state.candidates.indices { margins[index] = state.margins[index, default: 0] }
    if case let unknown = margins.values.count(where: \.isInfinite), 2 * unknown > margins.count {
      effects.note(.marginsUnknown(unknown, of: margins.count))
    }
    let selected = settings.method.selection.select(
      input?.requestPlan?.perIteration ?? 0, margins: margins,
      seed: state.seeds.selection(iteration: iteration))
    state.pools.refresh(with: selected.map { state.candidates[$0] })
    persistPool(of: iteration + 1, &effects)
  }

  /// Ends the phase `probing` with the next tuning pool, instead of a classifier.
  mutating func selected(_ iteration: Int, _ indices: [Int], _ effects: inout Effects) {
    guard state.phase == .probing(iteration: iteration), state.probing.isAwaited,
      let all = input?.requestPlan?.candidates, indices.allSatisfy(all.indices.contains)
    else { return }
    (state.probing.isAwaited, state.probing.isDone) = (false, true)
    state.pools.refresh(with: indices.map { all[$0] })
    persistPool(of: iteration + 1, &effects)
  }

  private mutating func persistPool(of iteration: Int, _ effects: inout Effects) {
    if state.pools.tuning.isEmpty { return }
    state.begunIterations = iteration
    effects.persist(.instructionsAdded(Array(state.pools.tuning), iteration: iteration))
  }
}

// MARK: - Augmenting: a pilot, then the other requests

extension RunMachine {
  mutating func openAugmentation(_ iteration: Int) {
    let sources = settings.method.instructionsToAugment(
      in: iteration, pools: state.pools, plan: input?.requestPlan, assessments: state.assessments
    ) { state.teacherAnswers[$0] != .unavailable }
    state.sources = sources
    state.freshImages = freshImages(
      for: sources.compactMap { state.pools[$0] }, from: input?.freshImages ?? [],
      in: state.pools, seed: state.seeds.freshImages(iteration: iteration))
    continueAugmentation(iteration)
  }

  mutating func continueAugmentation(_ iteration: Int) {
    var sources = state.sources
    if let pilot = settings.method.pilot(of: sources) {
      let replies = pilot.compactMap { state.proposals[$0] }
      let usable = replies.count - rejections(of: replies, iteration).count
      if replies.count < pilot.count || !Pilot.passes(usable: usable) { sources = pilot }
    }
    let missing = sources.filter { state.proposals[$0] == nil }
    enqueueBacklog(missing.map { .newInstruction(from: $0, iteration: iteration) })
  }

  /// Admits new instructions to the pools, in the order of their source instructions. After a
  /// failed pilot it admits none: so few are not worth an iteration.
  mutating func admitProposals(_ iteration: Int, _ effects: inout Effects) {
    let proposals = state.proposals.values.sorted { $0.from < $1.from }
    let isPilotFailed = proposals.count < state.sources.count
    let decisions: [Decision]
    if isPilotFailed {
      decisions = rejections(of: proposals, iteration)
      state.pools.refresh(with: [])
    } else {
      decisions = admit(
        proposals, to: &state.pools, iteration: iteration, method: settings.method,
        prompts: settings.prompts)
    }
    for decision in decisions {
      effects.persist(.proposed(from: decision.from, iteration: iteration, decision.outcome))
    }
    let unusable = decisions.count - state.pools.tuning.count
    if unusable >= 10, 2 * unusable > proposals.count {
      effects.note(.proposalsUnusable(unusable, of: proposals.count, isStopped: isPilotFailed))
    }
    persistPool(of: iteration + 1, &effects)
  }

  /// The proposals that the filters reject, each on its own.
  private func rejections(of proposals: [Proposal], _ iteration: Int) -> [Decision] {
    proposals.flatMap { proposal in
      var pools = state.pools
      return admit(
        [proposal], to: &pools, iteration: iteration, method: settings.method,
        prompts: settings.prompts)
    }.filter { if case .rejected = $0.outcome { true } else { false } }
  }
}
