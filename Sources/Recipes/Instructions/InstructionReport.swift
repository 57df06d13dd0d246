import ComdCoordinatorRuntime
import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdEvaluation
import ComdSettings
import ComdStore

/// The parts of the report that only a run with instructions has.
struct InstructionReport {
  let inputs: RunInputs

  private var store: RunStore { inputs.store }

  func complete(_ report: inout RunReport) throws {
    report.firstInstructions = try store.value(Fact.firstInstructions)
    // The candidates of the plan may be many, and are not needed here.
    struct Validation: Decodable { var validation: EvaluationQuestions? }
    let plan: Validation? = try store.largeValue(Fact.instructionPlan)
    let questions = plan?.validation?.items ?? []
    report.firstEvaluations = try withReferenceScores(
      report.firstEvaluations, on: questions, iteration: 0)

    let trial: JudgeTrialResult? = try store.decision(RunPhase.checkingJudge.name)
    report.judgeTrial = trial?.outcome.map { .init(scores: $0.used.rawValue, summary: "\($0)") }
    let hasJudge = (trial?.outcome?.used ?? inputs.settings.scores) != .agreement

    for (place, iteration) in report.iterations.enumerated() {
      report.iterations[place].evaluations = try withReferenceScores(
        iteration.evaluations, on: questions, iteration: iteration.index)
      guard hasJudge else { continue }
      let check = try AnswerKey(store: store).check(
        iteration: iteration.index, assessed: iteration.assessment?.judged ?? 0)
      report.iterations[place].assessment?.judgeTried = check?.pairs
      report.iterations[place].assessment?.judgeRight = check?.pairs == 0 ? nil : check?.agreement
    }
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
