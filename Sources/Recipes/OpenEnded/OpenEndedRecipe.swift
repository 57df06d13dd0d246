import ComdBlobStore
package import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
package import ComdSharedRules
package import ComdSharedSteps
package import ComdStore

/// The recipe of a run without a task. It trains the student to follow open-ended instructions.
///
/// The data and the settings decide between two loops, which share their first and last steps.
package struct OpenEndedRecipe: Recipe {
  package init() {}

  package func run(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion {
    // If there are only images, the teacher first writes instructions about them.
    let data = try await readInstructions(run, inputs)
    let augmentor = Augmentor(run, inputs, data: data)
    let trainer = VLMTrainer(run, inputs)
    let verdictJudge = VerdictJudge(run, inputs, data: data)

    // A few example instructions are enough, because the augmentor adds more.
    try await augmentor.completeFirstInstructions()
    let evaluator = Evaluator(run, inputs, validation: try await data.validationSet(run))

    // Section 3.2 of the paper: pretraining on filtered captions aligns the projector.
    let student = try await trainer.pretrainProjector(of: inputs.models.student)
    let steps = OpenEndedSteps(
      run, inputs, data: data, untrained: student, augmentor: augmentor, trainer: trainer,
      evaluator: evaluator)
    try await steps.evaluate(student, after: 0)
    try await verdictJudge.reserveRequests()

    // The teacher writes about 15 instructions with their answers in one reply.
    let pools = try await augmentor.addAnsweredInstructions()

    let completion =
      data.augments
      ? try await competitiveDistillation(of: student, on: pools, with: steps)
      : try await selectiveDistillation(of: student, on: pools, with: steps)

    // The judge reads the validation answers that are too long to be compared directly.
    try await verdictJudge.judgeUndecidedAnswers()
    return completion
  }

  package func importDecisions(from earlier: RunStore, into store: RunStore) throws {
    if let run = try earlier.asEarlierRun() { try store.setLargeValue(Fact.earlierRun, run) }
  }

  package func complete(_ report: inout RunReport, _ inputs: RunInputs) throws {
    try InstructionReport(inputs: inputs).complete(&report)
  }

  package func finish(_ report: RunReport, _ inputs: RunInputs, isRerun: Bool) throws
    -> [String: [UInt8]]
  {
    // The user may have edited the card.
    let path = inputs.preparation.folder.student + "/" + ModelCard.fileName
    if isRerun, fileSize(path) != nil { return [:] }
    return [ModelCard.fileName: Array(try OpenEndedCard(report, inputs).text.utf8)]
  }
}

/// The steps of which both loops are made.
struct OpenEndedSteps {
  let run: RunContext
  let data: InstructionData
  let teacher: InstructionTeacher
  let judge: Judge
  let augmentor: Augmentor
  let replayer: Replayer
  let trainer: VLMTrainer
  let evaluator: Evaluator

  var iterations: Int { data.inputs.settings.method.iterations }

  init(
    _ run: RunContext, _ inputs: RunInputs, data: InstructionData, untrained: Digest,
    augmentor: Augmentor, trainer: VLMTrainer, evaluator: Evaluator
  ) {
    self.run = run
    self.data = data
    self.augmentor = augmentor
    self.trainer = trainer
    self.evaluator = evaluator
    teacher = InstructionTeacher(run, inputs, data: data)
    judge = Judge(run, inputs, teacher: teacher, data: data)
    replayer = Replayer(run: run, inputs: inputs, untrained: untrained)
  }

  /// Measures a student's agreement with the teacher, and whether it follows other instructions.
  func evaluate(_ student: Digest, after iteration: Int) async throws {
    try await evaluator.evaluate(student, after: iteration) {
      try await FormChecker(run: run, data: data).check(student, after: iteration)
    }
  }

  /// Fine-tunes a student on the teacher's answers and on replayed ones, and evaluates the result.
  func fineTune(_ student: Digest, on pools: Pools, iteration: Int) async throws -> Digest {
    try await replayer.ask(iteration: iteration) { try teacher.answers(to: pools).all }
    let trained = try await trainer.fineTune(student, iteration: iteration) { skips in
      let answers = try teacher.answers(to: pools)
      let accepted = try teacher.accepted(of: answers, noting: &skips)
      let replayed = try replayer.answers(beside: answers.all, accepted: accepted)
      try TrainingAnswers.record(accepted, replayed: replayed, iteration: iteration, in: run.store)
      return accepted + replayed
    }
    try await evaluate(trained, after: iteration)
    return trained
  }

  /// Whether the run should stop early, because agreement on the validation set no longer rises.
  func hasPlateaued(after iteration: Int) throws -> Bool {
    try iteration < iterations && evaluator.hasPlateaued(after: iteration)
  }
}
