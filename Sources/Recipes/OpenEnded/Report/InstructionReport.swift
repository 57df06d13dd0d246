import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore

/// The parts of the report that only a run with instructions has.
struct InstructionReport {
  let inputs: RunInputs

  private var store: RunStore { inputs.store }

  func complete(_ report: inout RunReport) throws {
    report.firstInstructions = try store.value(Fact.firstInstructions)
    guard try store.hasFixedInputs() else { return }
    let plan = try store.instructionPlan()
    let questions = try plan.validationQuestions(in: store)
    report.instructionVerdict = try verdict(plan, report)
    report.firstEvaluations = try withReferenceScores(
      report.firstEvaluations, on: questions, iteration: 0)

    let trial: JudgeTrialResult? = try store.value(RunPhase.checkingJudge.name)
    report.judgeTrial = trial?.outcome.map { .init(scores: $0.used.rawValue, summary: "\($0)") }
    let hasJudge =
      (trial ?? JudgeTrialResult()).scores(insteadOf: inputs.settings.method.scores) != .agreement

    for (place, iteration) in report.iterations.enumerated() {
      report.iterations[place].evaluations = try withReferenceScores(
        iteration.evaluations, on: questions, iteration: iteration.index)
      if plan.selectsByMargin(under: inputs.settings.method) {
        report.iterations[place].competition = try competition(in: iteration.index)
      }
      // Only short answers can be graded, and by default the judge does not see those.
      guard hasJudge, inputs.settings.method.judgesShortAnswers else { continue }
      let check = try AnswerKey(store: store).check(
        iteration: iteration.index, assessed: iteration.assessment?.judged ?? 0)
      report.iterations[place].assessment?.judgeTried = check?.pairs
      report.iterations[place].assessment?.judgeRight = check?.pairs == 0 ? nil : check?.agreement
    }
  }

  private func competition(in iteration: Int) throws -> RunReport.Competition {
    let instructions = try store.instructions(iteration: iteration)
    let assessments = try store.assessments(iteration: iteration)
    let compared = instructions.compactMap { instruction in
      assessments[instruction.id].flatMap(CompetitionOutcome.init).map {
        (images: instruction.images, outcome: $0)
      }
    }
    let outcomes = compared.map(\.outcome)
    let credits = zip(outcomes, groups(ofImages: compared.map(\.images))).map { outcome, group in
      Estimate.Observation(outcome == .loss ? 0 : 1, group: group)
    }
    let sampleSize: Int = try store.value(RunPhase.assessing(iteration).name) ?? 0
    let bySkill = Dictionary(grouping: instructions) { EvaluationQuestion($0).skill }
    return RunReport.Competition(
      skills: bySkill.mapValues(\.count), wins: outcomes.count { $0 == .win },
      ties: outcomes.count { $0 == .tie }, losses: outcomes.count { $0 == .loss },
      notCompared: max(outcomes.count, min(sampleSize, instructions.count)) - outcomes.count,
      winsAndTies: credits.isEmpty ? nil : Estimate(ofCredits: credits))
  }

  /// Nil until a fine-tuned student has been validated.
  private func verdict(_ plan: InstructionPlan, _ report: RunReport) throws -> InstructionVerdict? {
    var answers = try ValidationAnswers(inputs, plan: plan)
    guard let saved = answers.savedIteration else { return nil }
    let last = answers.lastIteration
    answers.apply(try store.value(RunPhase.judging(last).name) ?? [])
    let requests = try [0] + (1...last).map { try self.requests(upTo: $0, plan, report) }
    let rows = answers.rows
    guard
      var verdict = InstructionVerdict(rows.map(\.question), requests: requests, iteration: saved)
    else { return nil }

    if last == 1 { verdict.lossCurve = try lossCurve(report) }
    verdict.unansweredQuestions = answers.asked - rows.count
    verdict.refusedQuestions = answers.refused > 0 ? answers.refused : nil
    verdict.longAnswers = rows.count { !$0.reference.isShort }
    verdict.augmentedQuestions = rows.count { plan.isGenerated($0.asked, item: $0.item) }
    verdict.earlierStudent = earlierStudent(plan.growth?.validation ?? [], rows, saved: saved)
    verdict.lookalikes = plan.lookalikes
    verdict.lists = try store.listTrial()
    let lopsided = try store.lopsidedSkills(upTo: saved)
    verdict.lopsidedSkills = lopsided.isEmpty ? nil : lopsided
    verdict.following = try store.instructionFollowing(after: saved)
    let replayed = try store.replayedAnswers(iteration: saved).count
    verdict.replayedAnswers = replayed > 0 ? replayed : nil
    verdict.input = try store.value(inputTrialFact)
    if verdict.images > 0 {
      let blind = try store.results(
        of: .evaluation(.studentBlind, set: inputs.validationIndex, iteration: saved))
      let agreeing = rows.count { $0.reference.match(blind[$0.item].answer) == .same }
      verdict.withoutImages = Double(agreeing) / Double(rows.count)
    }
    return verdict
  }

  private func earlierStudent(
    _ earlier: [EarlierRun.Question], _ rows: [ValidationAnswers.Row], saved: Int
  ) -> InstructionVerdict.EarlierStudent? {
    let questions = rows.compactMap { row -> InstructionVerdict.Question? in
      guard row.item < earlier.count, let answer = earlier[row.item].answer else { return nil }
      var question = row.question
      question.answers = [answer, question.answers[saved].text].map {
        InstructionVerdict.Answer($0, match: row.reference.match($0))
      }
      question.control = nil
      question.matched = nil
      return question
    }
    return InstructionVerdict.EarlierStudent(questions)
  }

  /// That of the first fine-tuning; nil if an external trainer has run it.
  private func lossCurve(_ report: RunReport) throws -> LossCurve? {
    let id = TrainingID(iteration: 1)
    guard let plan = try store.trainings().map(\.plan).first(where: { $0.training == id }),
      let answers = report.iterations.first?.fineTuning?.instructions
    else { return nil }
    let firstEpoch = try store.losses(of: id).filter { step, _ in
      step < plan.epochSteps && !plan.isValidation(step: step)
    }
    return LossCurve(losses: firstEpoch.sorted { $0.key < $1.key }.map(\.value), answers: answers)
  }

  /// The requests that the training data of an iteration's student has taken.
  private func requests(upTo iteration: Int, _ plan: InstructionPlan, _ report: RunReport) throws
    -> Int
  {
    let instructions = report.iterations.prefix(iteration).reduce(0) {
      $0 + ($1.pools?.tuning ?? 0)
    }
    let allowance = IterationAllowance(inputs: inputs, plan: plan.requests)
    let answers = try allowance.answers(upTo: instructions, iteration: iteration)
    return try store.jobCount(of: .firstInstructions) + answers + (plan.growth?.requests ?? 0)
      + allowance.judgeAndAugmentorRequests(before: iteration)
  }

  /// Adds a score against the instruction file's references for each of `evaluations` that is on
  /// the validation set, which itself measures agreement with the teacher. This needs no request.
  ///
  /// Questions without a short reference do not count.
  private func withReferenceScores(
    _ evaluations: [RunReport.Evaluation]?, on questions: [EvaluationQuestion], iteration: Int
  ) throws -> [RunReport.Evaluation]? {
    guard let evaluations else { return nil }
    // If the teacher has given only long answers, only the verdict has their agreement.
    var all = evaluations.filter { $0.set != RunReport.validationSet || $0.items != 0 }
    let references = questions.enumerated().compactMap { item, question in
      question.reference.map { (item: item, answer: ReferenceAnswer($0, to: question.text)) }
    }.filter(\.answer.isShort)
    if references.isEmpty { return all }
    for agreement in evaluations where agreement.set == RunReport.validationSet {
      guard let subject = EvaluationSubject(rawValue: agreement.subject) else { continue }
      let array = JobArray.evaluation(subject, set: inputs.validationIndex, iteration: iteration)
      let replies = try store.results(of: array)
      let credits = references.map { $0.answer.match(replies[$0.item].answer) == .same ? 1.0 : 0 }
      var score = agreement
      score.set = "validation-references"
      score.items = credits.count
      score.effectiveItems = nil
      score.accuracy = credits.reduce(0, +) / Double(max(1, credits.count))
      all.append(score)
    }
    return all
  }
}
