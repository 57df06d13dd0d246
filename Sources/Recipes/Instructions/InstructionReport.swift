import ComdCoordinatorRuntime
import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdEvaluation
import ComdSettings
import ComdStore
import ComdTasks

/// The parts of the report that only a run with instructions has.
struct InstructionReport {
  let inputs: RunInputs

  private var store: RunStore { inputs.store }

  func complete(_ report: inout RunReport) throws {
    report.firstInstructions = try store.value(Fact.firstInstructions)
    guard try store.hasFixedInputs() else { return }
    let plan = try store.instructionPlan()
    let questions = try plan.validationQuestions(in: store)
    report.instructionVerdict = try verdict(on: questions, plan, report)
    report.firstEvaluations = try withReferenceScores(
      report.firstEvaluations, on: questions, iteration: 0)

    let trial: JudgeTrialResult? = try store.decision(RunPhase.checkingJudge.name)
    report.judgeTrial = trial?.outcome.map { .init(scores: $0.used.rawValue, summary: "\($0)") }
    let hasJudge =
      (trial ?? JudgeTrialResult()).scores(insteadOf: inputs.settings.scores) != .agreement

    for (place, iteration) in report.iterations.enumerated() {
      report.iterations[place].evaluations = try withReferenceScores(
        iteration.evaluations, on: questions, iteration: iteration.index)
      // Only short answers can be graded, and by default the judge does not see those.
      guard hasJudge, inputs.settings.method.judgedAnswers == .all else { continue }
      let check = try AnswerKey(store: store).check(
        iteration: iteration.index, assessed: iteration.assessment?.judged ?? 0)
      report.iterations[place].assessment?.judgeTried = check?.pairs
      report.iterations[place].assessment?.judgeRight = check?.pairs == 0 ? nil : check?.agreement
    }
  }

  /// Nil until a fine-tuned student has been validated.
  private func verdict(on asked: [EvaluationQuestion], _ plan: InstructionPlan, _ report: RunReport)
    throws -> InstructionVerdict?
  {
    let set = inputs.validationIndex
    let scores = try store.evaluations().filter {
      $0.set == set && $0.iteration <= inputs.settings.method.iterations
    }
    guard let saved = scores.bestIteration(on: set), let last = scores.map(\.iteration).max()
    else { return nil }
    func replies(of subject: EvaluationSubject, _ iteration: Int) throws -> ValidationSet.Replies {
      try store.results(of: .evaluation(subject, set: set, iteration: iteration))
    }
    let teacher = try replies(of: .teacher, 0)
    let students = try (0...last).map { try replies(of: .student, $0) }
    let answered = asked.indices.filter { students[0][$0] != nil && students[saved][$0] != nil }
    let graded = answered.compactMap { item in
      TeacherAnswer(teacher[item], to: asked[item].text).map { (item: item, reference: $0) }
    }
    let questions = graded.map { item, reference in
      let answers = students.map { $0[item].answer }.map {
        InstructionVerdict.Answer($0, agreement: reference.agreement(of: $0))
      }
      return InstructionVerdict.Question(
        text: asked[item].text, images: asked[item].images, skill: asked[item].skill,
        teacher: reference.text, answers: answers)
    }
    let requests = try [0] + (1...last).map { try self.requests(upTo: $0, plan, report) }
    guard var verdict = InstructionVerdict(questions, requests: requests, iteration: saved) else {
      return nil
    }

    verdict.unansweredQuestions = asked.count - graded.count
    verdict.longAnswers = graded.count { !$0.reference.isGradable }
    verdict.augmentedQuestions = graded.count { $0.item >= plan.validation.count }
    verdict.lookalikes = plan.lookalikes
    verdict.input = try store.value(inputTrialFact)
    if verdict.images > 0 {
      let blind = try replies(of: .studentBlind, saved)
      let credits = graded.map { $0.reference.agreement(of: blind[$0.item].answer) }
      verdict.withoutImages = credits.reduce(0, +) / Double(credits.count)
    }
    return verdict
  }

  /// The requests that the training data of an iteration's student has taken.
  private func requests(upTo iteration: Int, _ plan: InstructionPlan, _ report: RunReport) throws
    -> Int
  {
    let instructions = report.iterations.prefix(iteration).reduce(0) {
      $0 + ($1.pools?.tuning ?? 0)
    }
    let answers = try store.jobCount(of: .teacherAnswers, upToIndex: instructions)
    let allowance = RequestAllowance(inputs: inputs, plan: plan.requests)
    return try store.jobCount(of: .firstInstructions) + answers
      + allowance.judgeAndAugmentorRequests(before: iteration)
  }

  /// Adds a score against the instruction file's references for each of `evaluations` that is on
  /// the validation set, which itself measures agreement with the teacher. This needs no request.
  ///
  /// A short reference is graded as correct or incorrect, a long one by its ROUGE-L with the
  /// answer. Questions without a reference do not count.
  private func withReferenceScores(
    _ evaluations: [RunReport.Evaluation]?, on questions: [EvaluationQuestion], iteration: Int
  ) throws -> [RunReport.Evaluation]? {
    guard var all = evaluations else { return evaluations }
    guard questions.contains(where: { $0.reference != nil }) else { return all }
    let expected = questions.map { question in
      question.reference.map { expectedAnswer($0, to: question.text) ?? .like($0) }
    }
    for agreement in all where agreement.set == RunReport.validationSet {
      guard let subject = EvaluationSubject(rawValue: agreement.subject) else { continue }
      let array = JobArray.evaluation(subject, set: inputs.validationIndex, iteration: iteration)
      let answers = try store.results(of: array).mapValues(\.text)
      let credits = expected.enumerated().compactMap { item, expected in
        expected.map {
          if case .credit(let credit) = grade(answers[item] ?? "", for: $0) { credit } else { 0.0 }
        }
      }
      var score = agreement
      score.set = "validation-references"
      score.items = credits.count
      score.accuracy = credits.reduce(0, +) / Double(max(1, credits.count))
      all.append(score)
    }
    return all
  }
}
