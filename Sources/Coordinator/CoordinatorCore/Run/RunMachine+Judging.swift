import Distillation
import Domain

// The judge: its trial, and the assessment of instructions.

extension RunMachine {
  mutating func endJudgeTrial(_ effects: inout Effects) {
    guard let outcome = state.judgeTrial.outcome else { return }
    state.scores = outcome.used
    effects.note(.judgeChecked(outcome))
  }

  /// As soon as both answers to an instruction exist, asks the judge to score them in both orders.
  mutating func beginJudging(
    _ id: InstructionID, iteration: Int, _ effects: inout Effects
  ) {
    guard case .text(let teacher) = state.teacherAnswers[id],
      case .text(let student) = state.studentAnswers[id], state.judgements[id] == nil
    else { return }
    // Identical answers need no judge.
    if state.scores == .agreement || similarity(of: student, to: teacher) == 1 {
      let scores = agreementScores(teacher: teacher, student: student)
      return assessed(
        id, iteration,
        assess(teacherFirst: scores, studentFirst: scores, threshold: settings.method.threshold),
        &effects)
    }
    state.judgements[id] = JudgementProgress(
      attemptsMax: settings.method.judgeAttempts, threshold: settings.method.threshold)
    createJobs(
      PresentationOrder.allCases.map { order in
        .judgement(id, iteration: iteration, order: order, attempt: 1)
      }, &effects)
  }

  mutating func judged(
    _ id: InstructionID, _ iteration: Int, _ order: PresentationOrder, attempt: Int,
    reply: SettledJob, _ effects: inout Effects
  ) {
    guard
      let step = state.judgements[id]?
        .receive(reply.text, scores: reply.scores, order: order, attempt: attempt)
    else { return }
    switch step {
    case .wait: break
    case .ask(let order, let attempt):
      createJobs([.judgement(id, iteration: iteration, order: order, attempt: attempt)], &effects)
    case .done(let assessment): assessed(id, iteration, assessment, &effects)
    }
  }

  /// Stores the final assessment of an instruction.
  private mutating func assessed(
    _ id: InstructionID, _ iteration: Int, _ assessment: Assessment, _ effects: inout Effects
  ) {
    state.judgements[id] = nil
    state.studentAnswers[id] = nil
    guard state.assessments[id] == nil else { return }
    state.assess(id, assessment)
    effects.persist(.assessed(id, iteration: iteration, assessment))
  }
}
