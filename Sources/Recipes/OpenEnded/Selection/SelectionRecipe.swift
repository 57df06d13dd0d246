import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules

/// Selection among the user's instructions: if the teacher may not answer all of them, the student
/// chooses those on which it is least certain, before the teacher is paid. No instruction is
/// written between the iterations.
///
/// With one iteration, this is plain distillation.
func selectiveDistillation(
  of pretrained: Digest, on firstPools: Pools, with steps: OpenEndedSteps
) async throws -> Completion {
  let data = steps.data
  let selector = InstructionSelector(steps.run, data.inputs, data: data)
  var student = pretrained
  var pools = firstPools

  for iteration in stride(from: 1, through: steps.iterations, by: 1) {
    steps.run.progress.show(pools)
    pools = try await steps.teacher.answer(pools, iteration: iteration)

    // The student competes with the teacher on the random share of the new instructions, before it
    // is trained on them. The report plots the outcome, and no decision depends on it.
    if data.selectsByMargin {
      let share = try selector.randomShare(of: pools, iteration: iteration)
      try await steps.judge.compare(student, on: share, of: pools, iteration: iteration)
    }

    let initial = data.restartsFineTuning ? pretrained : student
    student = try await steps.fineTune(initial, on: pools, iteration: iteration)
    if try steps.hasPlateaued(after: iteration) { return .noGain(inIteration: iteration) }
    if iteration == steps.iterations { break }

    let selected = try await selector.selectInstructions(
      for: student, after: pools, iteration: iteration)
    if selected.isEmpty { return .exhausted(afterIteration: iteration) }
    pools.refresh(withNumbered: selected)
  }
  return .allIterations
}
