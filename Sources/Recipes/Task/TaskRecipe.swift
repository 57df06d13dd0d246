package import ComdCoordinatorRuntime
import ComdMessages
package import ComdSettings
package import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// Distills a task: the teacher answers one prompt about a sample of the images, and a student of
/// any kind is trained on the answers. There is no judge and no augmentor.
///
/// With several iterations, each student selects the images that the teacher answers next.
func distillTask(_ run: RunContext, _ task: PlannedTask, kind: any StudentKind) async throws
  -> Completion
{
  let teacher = TaskTeacher(run, task)
  let evaluator = Evaluator(run, task.inputs, validation: task.validationSet(for: kind))

  // The teacher answers the validation set first, so that a useless one is not paid for the rest.
  var student = try await kind.initialStudent(run)
  try await evaluator.evaluate(student, after: 0)

  for iteration in 1...task.iterations {
    let answered = try await teacher.answerTrainingImages(iteration: iteration)
    let trained = try await kind.train(student, on: answered, run)
    student = trained
    try await evaluator.evaluate(trained, after: iteration)

    if iteration == task.iterations { break }
    if try evaluator.hasPlateaued(after: iteration) { return .noGain(inIteration: iteration) }
    let selected = try await task.selectImages(for: trained, of: kind, after: iteration, run)
    if selected.isEmpty { return .exhausted(afterIteration: iteration) }
    try task.addTrainingImages(selected, after: iteration, run)
  }
  return .allIterations
}

/// Distills a task by active learning, for a student that is refitted in seconds. It selects images
/// until it has enough answers, and is only then trained in full and evaluated, once.
///
/// - Parameter batchSize: how many images the teacher answers after an iteration; 0 ends the loop.
/// - Source: uncertainty sampling, Lewis & Gale 1994.
func distillTaskActively(
  _ run: RunContext, _ task: PlannedTask, learner: any ActiveLearner,
  batchSize: (StudentUncertainty, _ iteration: Int) throws -> Int
) async throws -> Completion {
  let teacher = TaskTeacher(run, task)
  let evaluator = Evaluator(run, task.inputs, validation: task.validationSet(for: learner))

  // The first evaluation also calibrates the teacher, if its replies so far have had logprobs.
  // Without a validation set, those are the replies about the first training images.
  let initial = try await learner.initialStudent(run)
  if task.hasValidationSet { try await evaluator.evaluate(initial, after: 0) }
  var answered = try await teacher.answerTrainingImages(iteration: 1)
  if !task.hasValidationSet { try await evaluator.evaluate(initial, after: 0) }

  var iteration = 1
  while iteration < task.iterations {
    // The batch size may depend on the remaining budget, so a resumed run must not compute it
    // again.
    let selected: [TaskSplit.Item] = try await run.once("selection \(iteration)") {
      if try run.store.fact(Fact.reachedLimit) != nil { return [] }
      let candidates = try task.unusedCandidates(after: iteration)
      return try await learner.select(from: candidates, given: answered, run) {
        try batchSize($0, iteration)
      }
    }
    if selected.isEmpty { break }
    try task.addTrainingImages(selected, after: iteration, run)
    iteration += 1
    answered = try await teacher.answerTrainingImages(iteration: iteration)
  }

  let student = try await learner.train(initial, on: answered, run)
  try await evaluator.evaluate(student, after: iteration)
  return iteration == task.iterations ? .allIterations : .enoughAnswers(afterIteration: iteration)
}

/// The recipe of `comd run --prompt`.
package struct TaskRecipe: TaskBasedRecipe {
  package let task: TaskSettings
  let settings: RunSettings
  /// The one place where the kind of student is chosen.
  var makeKind: @Sendable (PlannedTask) throws -> any StudentKind = { task in
    if let classifier = ClassifierKind(task) { return classifier }
    return VLMKind(task)
  }

  package init(task: TaskSettings, settings: RunSettings) {
    self.task = task
    self.settings = settings
  }

  func run(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion {
    let planned = try await planTask(task, run, inputs)
    let imagesPerIteration = planned.plan.split.perIteration ?? 0
    return try await distill(planned, run) { _, _ in imagesPerIteration }
  }

  /// Runs the loop that the task is planned for.
  ///
  /// - Parameter batchSize: see `distillTaskActively`.
  package func distill(
    _ planned: PlannedTask, _ run: RunContext,
    batchSize: (StudentUncertainty, _ iteration: Int) throws -> Int
  ) async throws -> Completion {
    let kind = try makeKind(planned)
    guard planned.parameters.selectsBeforeTraining, let learner = kind as? any ActiveLearner else {
      return try await distillTask(run, planned, kind: kind)
    }
    return try await distillTaskActively(run, planned, learner: learner, batchSize: batchSize)
  }
}
