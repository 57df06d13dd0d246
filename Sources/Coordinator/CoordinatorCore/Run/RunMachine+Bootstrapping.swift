import Distillation
import Domain

// The phase in which the teacher generates the first instructions. It ends in two steps: the
// process saves them as the instructions file, then reads that file like one from the user and
// sends `.prepared` again. A restart between the two steps finds the file.

extension RunMachine {
  /// The jobs without a reply: those of the pilot first, and the others only if it passes.
  func bootstrappingJobs(_ plan: BootstrapPlan) -> [JobKind] {
    if state.isAwaitingPool { return [] }
    if let pilot = settings.method.pilot(of: plan.jobs) {
      let missing = pilot.filter { state.firstReplies[$0] == nil }
      let usable = decisions(pilot).count { $0.instruction != nil }
      guard missing.isEmpty, Pilot.passes(usable: usable) else { return missing }
    }
    return plan.jobs.filter { state.firstReplies[$0] == nil }
  }

  private func decisions(_ jobs: [JobKind]) -> [FirstDecision] {
    admitFirstInstructions(
      jobs.compactMap { state.firstReplies[$0] }, method: settings.method,
      prompts: settings.prompts)
  }

  /// Filters the replies and asks the process to import the instructions, once.
  mutating func endBootstrapping(_ plan: BootstrapPlan, _ effects: inout Effects) {
    guard !state.isAwaitingPool else { return }
    let decisions = self.decisions(plan.jobs)
    let usable = decisions.count { $0.instruction != nil }
    guard usable > 0, decisions.count == plan.jobs.count else {
      let example = decisions.first { $0.reply.text != nil && $0.instruction == nil }
      return abortRun(
        .noInstructions(replies: decisions.count, usable: usable, example: example), &effects)
    }
    state.isAwaitingPool = true
    effects.request(.importInstructions(decisions))
  }

  /// Discards the stored jobs that the plan no longer has: the user has removed their images, or
  /// has supplied an instructions file, in which case `plan` is nil.
  func discardJobs(
    of restored: inout RestoredRun, outside plan: BootstrapPlan?, _ effects: inout Effects
  ) {
    let planned = Set(plan?.jobs ?? [])
    for stored in restored.jobs
    where stored.state != .quarantined && !planned.contains(stored.job.purpose) {
      effects.persist(.discarded(stored.job.id))
    }
    restored.jobs.removeAll { !planned.contains($0.job.purpose) }
    restored.ended.removeAll { !planned.contains($0.purpose) }
  }
}
