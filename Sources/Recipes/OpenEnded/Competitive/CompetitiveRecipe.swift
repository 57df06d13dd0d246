import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules

/// Competitive distillation: the student learns from the teacher's answers, a judge finds the
/// instructions that are still difficult for it, and an augmentor writes more of those.
///
/// Where a default differs from the paper, the paper's choice is in parentheses. `preset: paper`
/// selects all of those.
///
/// - Parameters:
///   - pretrained: the student whose projector has been aligned (section 3.2).
///   - firstPools: the tuning pool D_T and the cache pool D_C, which start out equal (eq. 4).
/// - Source: Li et al. 2023, section 3.3.
func competitiveDistillation(
  of pretrained: Digest, on firstPools: Pools, with steps: OpenEndedSteps
) async throws -> Completion {
  var student = pretrained
  var pools = firstPools

  for iteration in stride(from: 1, through: steps.iterations, by: 1) {
    steps.run.progress.show(pools)

    // Section 3.3.1: the teacher answers D_T. The student is fine-tuned on the answers to D_C
    // (paper: D_T), with the loss on the answer tokens only (eq. 1 to 3).
    pools = try await steps.teacher.answer(pools, iteration: iteration)
    student = try await steps.fineTune(student, on: pools, iteration: iteration)
    if try steps.hasPlateaued(after: iteration) { return .noGain(inIteration: iteration) }

    // Section 3.3.2: the student answers a sample of D_C (paper: all of it). The judge scores both
    // models' answers in both orders (eq. 5), unless they are short enough to be compared directly.
    // The mean scores give each instruction's difficulty (eq. 6).
    try await steps.judge.assessDifficulty(for: student, on: pools, iteration: iteration)
    if iteration == steps.iterations { break }

    // Section 3.3.3: the augmentor writes new instructions, mostly from the difficult ones and
    // about new images (paper: from as many easy ones, about the same images). Those that are not
    // duplicates replace D_T and join D_C.
    let written = try await steps.augmentor.writeInstructions(from: pools, iteration: iteration)
    if written.isEmpty { return .nothingNew(afterIteration: iteration) }
    pools.refresh(withNumbered: written)
  }
  return .allIterations
}
