import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSettings
import ComdStore

/// Competitive distillation: the student learns from the teacher's answers, a judge finds the
/// instructions that are still difficult for it, and an augmentor writes more of those.
///
/// Where a default differs from the paper, the paper's choice is in parentheses. `preset: paper`
/// selects all of those.
///
/// - Source: Li et al. 2023, section 3.
func competitiveDistillation(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion {
  let method = inputs.settings.method

  // Eq. 4: the tuning pool D_T and the cache pool D_C both start as the user's instructions. If
  // there are only images, the teacher first writes instructions about them (not in the paper).
  let data = try await readInstructions(run, inputs)
  let teacher = InstructionTeacher(run, inputs, data: data)
  let judge = Judge(run, inputs, teacher: teacher, data: data)
  let augmentor = Augmentor(run, inputs, data: data)
  let selector = InstructionSelector(run, inputs, data: data)
  let trainer = VLMTrainer(run, inputs)

  // Not in the paper: a few example instructions are enough, because the augmentor adds more.
  try await augmentor.completeFirstInstructions()
  let evaluator = Evaluator(run, inputs, validation: try await data.validationSet(run))
  let verdictJudge = VerdictJudge(run, inputs, data: data)

  // Section 3.2: pretraining on filtered captions aligns the projector.
  let pretrained = try await trainer.pretrainProjector(of: inputs.models.student)
  var student = pretrained
  try await evaluator.evaluate(student, after: 0)
  try await verdictJudge.reserveRequests()

  // Not in the paper: the teacher writes about 15 instructions with their answers in one reply.
  var pools = try await augmentor.addAnsweredInstructions()

  var completion = Completion.allIterations
  for iteration in stride(from: 1, through: method.iterations, by: 1) {
    let isLast = iteration == method.iterations
    run.progress.show(pools)

    // Section 3.3.1: the teacher answers D_T.
    try await teacher.answer(pools, iteration: iteration)

    // Not in the paper: a student that chooses its instructions competes with the teacher on the
    // random share of D_T, before it is trained on the answers.
    if data.selectsByMargin {
      let share = try selector.randomShare(of: pools, iteration: iteration)
      try await judge.compare(student, on: share, of: pools, iteration: iteration)
    }

    // The student is fine-tuned on the answers to D_C (paper: D_T), with the loss on the answer
    // tokens only (eq. 1 to 3). If it chooses its instructions and uses LoRA, each iteration trains
    // new adapters.
    let initial = data.restartsFineTuning ? pretrained : student
    student = try await trainer.fineTune(initial, iteration: iteration) { skips in
      try teacher.trainingAnswers(to: pools, noting: &skips)
    }

    // Not in the paper: agreement on the validation set decides when to stop early.
    try await evaluator.evaluate(student, after: iteration)
    if !isLast, try evaluator.hasPlateaued(after: iteration) {
      completion = .noGain(inIteration: iteration)
      break
    }

    // Not in the paper: if the user has more instructions than the teacher may answer, the student
    // chooses those on which it is least certain, before the teacher is paid. They replace D_T.
    if !data.augments {
      if isLast { break }
      let selected = try await selector.selectInstructions(
        for: student, after: pools, iteration: iteration)
      if selected.isEmpty {
        completion = .exhausted(afterIteration: iteration)
        break
      }
      pools.refresh(withNumbered: selected)
      continue
    }

    // Section 3.3.2: the student answers a sample of D_C (paper: all of it). The judge scores both
    // models' answers in both orders (eq. 5), unless they are short enough to be compared directly.
    // The mean scores give each instruction's difficulty (eq. 6).
    try await judge.assessDifficulty(for: student, on: pools, iteration: iteration)
    if isLast { break }

    // Section 3.3.3: the augmentor writes new instructions, mostly from the difficult ones and
    // about new images (paper: from as many easy ones, about the same images). Those that are not
    // duplicates replace D_T and join D_C.
    let written = try await augmentor.writeInstructions(from: pools, iteration: iteration)
    if written.isEmpty {
      completion = .nothingNew(afterIteration: iteration)
      break
    }
    pools.refresh(withNumbered: written)
  }

  // Not in the paper: for the verdict, the judge reads the validation answers that are too long to
  // be compared directly.
  try await verdictJudge.judgeUndecidedAnswers()
  return completion
}

/// The recipe of a run without a task.
struct CompetitiveRecipe: Recipe {
  func run(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion {
    try await competitiveDistillation(run, inputs)
  }

  func complete(_ report: inout RunReport, _ inputs: RunInputs) throws {
    try InstructionReport(inputs: inputs).complete(&report)
  }
}
