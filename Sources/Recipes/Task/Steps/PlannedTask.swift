import ComdBlobStore
import ComdCoordinatorCore
package import ComdCoordinatorRuntime
import ComdData
import ComdMessages
package import ComdSettings
import ComdSharedRules
package import ComdSharedSteps
package import ComdStore
package import ComdTaskRules

/// A task whose images are divided into a validation set, training images and candidates.
package struct PlannedTask: Sendable {
  let options: TaskSettings
  package let plan: TaskPlan
  package let inputs: RunInputs
  let validation: TaskValidation

  init(_ options: TaskSettings, plan: TaskPlan, inputs: RunInputs) {
    self.options = options
    self.plan = plan
    self.inputs = inputs
    validation = plan.validation(of: options.definition)
  }

  var definition: ImageTask { options.definition }
  package var settings: RunSettings { inputs.settings }
  var parameters: TaskParameters { inputs.preparation.taskParameters }
  package var store: RunStore { inputs.store }
  var iterations: Int { max(1, settings.method.iterations) }
  /// The precision in which the student answers, which may be too low to train in.
  var studentPrecision: Precision {
    settings.answeringPrecision ?? settings.models.student.precision
  }
  /// The prompt of a student that reads no text.
  var classifierPrompt: TaskPrompt { definition.prompt(in: nil, studentPrecision) }

  // MARK: Validation

  /// An active learner can do without one.
  var hasValidationSet: Bool { !plan.split.validation.isEmpty }

  /// The teacher's replies about `validation.images`, by index.
  func teacherValidationReplies() throws -> [Int: GenerationResult] {
    try store.results(of: .evaluation(.teacher, set: inputs.validationIndex, iteration: 0))
  }

  /// Without its image every question of a task is the same, so there is no blind student.
  func validationSet(for kind: any StudentKind) -> ValidationSet {
    let images = validation.images
    let teacherPrompt = options.teacherPrompt(in: settings)
    let untrainedPrompt = kind.prompt(isTrained: false)
    let trainedPrompt = kind.prompt(isTrained: true)
    let isHuman = settings.hasHumanTeacher
    return ValidationSet(
      count: images.count, groups: plan.split.validation.map(\.group), studentSubjects: [.student],
      request: { item, subject, model, iteration in
        let studentPrompt = iteration > 0 ? trainedPrompt : untrainedPrompt
        let prompt = subject == .teacher ? teacherPrompt : studentPrompt
        return prompt.request(about: images[item], to: model)
      },
      score: { [validation] replies, subject, iteration, teacher in
        if subject == .teacher { return try validation.score(teacher: teacher, isHuman: isHuman) }
        let answers = validation.answers(in: replies, isZeroShot: iteration == 0)
        return validation.score(student: answers, teacher: teacher)
      },
      teacherCount: { try mayCalibrateTeacher() ? images.count : plan.split.evaluation.count },
      onlyCalibrates: !hasValidationSet, showsNotes: !parameters.printsVerdict)
  }

  /// Calibration needs the probabilities of the choices. An endpoint is therefore sent the prior
  /// images only after one of its first replies has had them.
  private func mayCalibrateTeacher() throws -> Bool {
    if settings.endpoints[.teacher] == nil { return true }
    let replies = try hasValidationSet ? teacherValidationReplies() : firstTrainingReplies()
    return replies.values.contains { !$0.choiceLogprobs.isEmpty }
  }

  /// The teacher's replies about the first iteration's images, by `TrainingImage.number`.
  private func firstTrainingReplies() throws -> [Int: GenerationResult] {
    let numbers = Set(try store.trainingImages(upTo: 1).map(\.number))
    return try store.results(of: .imageAnswers).filter { numbers.contains($0.key) }
  }

  /// Stores replies that this process has computed for a student that reads no text. Requests about
  /// these images then need no worker.
  func keep(_ replies: [GenerationResult], about images: [Digest], of student: Digest) throws {
    let prompt = classifierPrompt
    let addresses = images.map { Digest(of: prompt.request(about: $0, to: student)) }
    try store.ledger.keep(derived: Array(zip(addresses, replies)))
  }

  /// Makes a student that this process has fitted the result of an iteration.
  func adopt(_ student: Digest, fittedOn answered: TrainingSet) throws {
    if try store.students().contains(where: { $0.iteration == answered.iteration }) { return }
    let images = try answered.examples().map(\.image.digest)
    try store.setLargeValue(Fact.fittedImages(iteration: answered.iteration), images)
    try store.addFittedStudent(student, iteration: answered.iteration)
  }

  // MARK: Selection

  /// The candidates that no iteration up to this one trains on.
  func unusedCandidates(after iteration: Int) throws -> [TaskSplit.Item] {
    try store.split(of: plan, upTo: iteration).candidates ?? []
  }

  /// Records the images that the next iteration adds.
  func addTrainingImages(_ images: [TaskSplit.Item], after iteration: Int, _ run: RunContext) throws
  {
    let earlier = try store.trainingImages(upTo: iteration).count
    try run.record([.trainingImages(images.numbered(after: earlier, iteration: iteration + 1))])
  }

  /// Selects the next training images by a trained student's answers: see `SelectionRule`.
  ///
  /// - Returns: none if no candidate is left.
  func selectImages(
    for student: Digest, of kind: any StudentKind, after iteration: Int, _ run: RunContext
  ) async throws -> [TaskSplit.Item] {
    guard let count = plan.split.perIteration, plan.split.candidates?.isEmpty == false else {
      return []
    }
    return try await run.phase(.selecting(iteration)) {
      let candidates = settings.method.candidates(
        among: try unusedCandidates(after: iteration), toSelect: count, iteration: iteration)
      let prompt = kind.prompt(isTrained: true)
      return try await run.select(
        count, from: candidates, by: settings.method, iteration: iteration, record: { $0.name },
        request: { prompt.request(about: $0.digest, to: student) })
    }
  }
}

/// Divides the images of a new run, or takes the division that a resumed run has stored.
package func planTask(_ options: TaskSettings, _ run: RunContext, _ inputs: RunInputs) async throws
  -> PlannedTask
{
  let planner = TaskPlanner(options, inputs.preparation)
  let plan: TaskPlan
  if try run.store.hasFixedInputs() {
    plan = try run.store.requiredTaskPlan()
    try inputs.checkResumedFiles { planner.hashImages(of: plan) }
    try await inputs.begin(run, showing: nil)
  } else {
    plan = try planner.plan(for: inputs.models.prompted)
    if planner.parameters.hasFixedSize {
      inputs.preparation.logSelection(
        of: plan.split.perIteration ?? 0, from: plan.split.candidates?.count ?? 0)
    }
    try await inputs.begin(run, showing: plan.split.training.first?.digest)
    try run.store.setFact(RunStore.taskPromptFact, options.definition.prompt)
    try run.store.fixInputs([.trainingImages(plan.split.training.numbered(after: 0, iteration: 1))])
  }

  let settings = inputs.settings
  // A student that only an external engine can read has no forecast.
  let forecast = try? TaskForecast(settings, plan.split, planner.parameters).phases()
  run.progress.update { figures in
    figures.iterations = settings.method.iterations
    figures.forecast = forecast ?? []
  }
  return PlannedTask(options, plan: plan, inputs: inputs)
}

extension TaskSettings {
  package func teacherPrompt(in settings: RunSettings) -> TaskPrompt {
    let teacher = settings.roles.teacher
    return definition.prompt(in: teacher.template, teacher.precision)
  }
}
