import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// The teacher's answers about a task's training images.
struct TaskTeacher {
  private let run: RunContext
  private let task: PlannedTask

  init(_ run: RunContext, _ task: PlannedTask) {
    self.run = run
    self.task = task
  }

  /// Answers the images that are new in an iteration, apart from those that have a label.
  func answerTrainingImages(iteration: Int) async throws -> TrainingSet {
    let images = try run.store.trainingImages(upTo: iteration)
    let new = images.filter { $0.iteration == iteration }
    run.progress.update { figures in
      figures.tuningPool = new.count
      figures.cachePool = images.count
    }
    try await run.phase(.answering(iteration)) {
      let earlier = images.filter { $0.iteration < iteration }
      // An active learner is trained only once, so the earlier images are still new to it.
      let untrained = task.parameters.selectsBeforeTraining ? earlier.count : 0
      let given = untrained + new.count { $0.label != nil }
      try await run.askTeacher(requests(about: new), given: given)
      if iteration == 1, !task.hasValidationSet { try await checkReplies(about: new) }
    }
    return TrainingSet(images, iteration: iteration, of: task)
  }

  /// Stops the run if most replies are invalid, as the validation set otherwise does.
  private func checkReplies(about images: [TrainingImage]) async throws {
    let stored = try run.store.results(of: .imageAnswers)
    let replies = images.compactMap { stored[$0.number] }
    let warning = try TaskValidation.check(
      replies, to: task.definition, about: "first", isHuman: task.settings.hasHumanTeacher)
    if let warning { await run.show(.warning(warning)) }
  }

  private func requests(about images: [TrainingImage]) -> Requests {
    let prompt = task.options.teacherPrompt(in: task.settings)
    let teacher = task.inputs.models.teacher
    return Requests(
      .imageAnswers, for: images.filter { $0.label == nil }, index: \.number, record: { $0.name },
      request: { prompt.request(about: $0.digest, to: teacher) })
  }
}

/// The images that an iteration trains on. Their answers are read only when a student needs them,
/// which it does not in a phase that a resumed run skips.
final class TrainingSet {
  let iteration: Int
  private let images: [TrainingImage]
  private let task: PlannedTask
  private var loaded: [TaskExample]?

  init(_ images: [TrainingImage], iteration: Int, of task: PlannedTask) {
    self.images = images
    self.iteration = iteration
    self.task = task
  }

  /// The labels, and the teacher's answers that are valid and pass the filters. The run's folder
  /// gets a list of the others.
  ///
  /// - Throws: `PreparationError` if none is left.
  func examples() throws -> [TaskExample] {
    if let loaded { return loaded }
    let preparation = task.inputs.preparation
    var skips = SkipReport(TrainingID(iteration: iteration))
    let labeled = images.compactMap(TaskExample.init(labeled:))
    let taught = try filtered(validAnswers(&skips), &skips)
    skips.total += labeled.count

    var examples: [TaskExample] = []
    for example in taught + labeled {
      let image = example.image.digest
      if preparation.fileDigests.isAvailable(image) {
        examples.append(example)
      } else {
        let problem = preparation.fileDigests.problem(ofLost: image)
        skips.skipped.add(DataProblem(file: AnswerFiltering.source, problem))
      }
    }
    try skips.write(remaining: examples.count, preparation)
    loaded = examples
    return examples
  }

  private func validAnswers(_ skips: inout SkipReport) throws -> [TaskExample] {
    let replies = try task.store.results(of: .imageAnswers)
    let prior = task.validation.teacherPrior(try task.teacherValidationReplies()).prior
    var valid: [TaskExample] = []
    for image in images {
      guard let reply = replies[image.number] else { continue }
      skips.total += 1
      if let example = TaskExample(image, reply: reply, to: task.definition, prior: prior) {
        valid.append(example)
      } else if !task.settings.hasHumanTeacher {
        let text = String(reply.text.prefix(100)).debugDescription
        skips.skipped.add(
          file: AnswerFiltering.source, topic: "not a valid answer",
          reason: "about \(image.name): \(text)")
      }
    }
    return valid
  }

  /// The filters and the user's filter command read each example as a prompt with its answer.
  private func filtered(_ examples: [TaskExample], _ skips: inout SkipReport) throws
    -> [TaskExample]
  {
    let accepted = try AnswerFiltering(task.inputs.preparation)
      .accepted(of: examples.map(task.definition.answeredInstruction), noting: &skips)
    let numbers = Set(accepted.map(\.instruction.id.jobIndex))
    return examples.filter { numbers.contains($0.image.number) }
  }
}
