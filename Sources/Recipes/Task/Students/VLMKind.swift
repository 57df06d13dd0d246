import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// A vision-language model, which is fine-tuned to write the teacher's answer.
struct VLMKind: StudentKind {
  let task: PlannedTask

  init(_ task: PlannedTask) { self.task = task }

  func initialStudent(_ run: RunContext) async throws -> Digest? {
    try await VLMTrainer(run, task.inputs).pretrainProjector(of: task.inputs.models.student)
  }

  func train(_ previous: Digest?, on answered: TrainingSet, _ run: RunContext) async throws
    -> Digest
  {
    try await VLMTrainer(run, task.inputs).fineTune(
      previous ?? task.inputs.models.student, iteration: answered.iteration,
      validation: validationTurns
    ) { skips in
      let examples = try answered.examples()
      // The training set has listed the answers that it skips. This list has those that are too
      // long.
      skips = SkipReport(skips.training, suffix: "-too-long")
      skips.total = examples.count
      return examples.map(task.definition.answeredInstruction)
    }
  }

  /// Before fine-tuning, the student is asked like a teacher.
  func prompt(isTrained: Bool) -> TaskPrompt {
    let template = task.settings.roles.student.template
    return task.definition.prompt(in: template, task.studentPrecision, isFineTuned: isTrained)
  }

  func describeStudent(of iteration: Int) throws -> StudentDescription {
    let replies = try task.store.results(
      of: .evaluation(.student, set: task.inputs.validationIndex, iteration: 0))
    let usage =
      task.settings.device.usesTorch
      ? ModelCard.loading(.torchAdapter) : task.options.transformersUsage
    return StudentDescription(
      origin: "Fine-tuned from \(Markdown.code(task.settings.models.student.publicName))",
      pipelineTag: ModelCard.pipelineTag(seesImages: true), usage: usage,
      baseline: task.validation.answers(in: replies, isZeroShot: true))
  }

  private func validationTurns() throws -> [Turn<Digest>] {
    try task.validation.targets(teacher: task.teacherValidationReplies()).map { image, answer in
      Turn(prompt: [.user(task.definition.prompt, images: [image])], answer: answer)
    }
  }
}

extension ImageTask {
  /// The task's prompt about an image, as a vision-language model reads it.
  func instruction(about image: TrainingImage) -> Instruction {
    var instruction = Instruction(
      id: InstructionID(Int64(image.number)), images: [image.digest], text: prompt,
      type: .conversation, lineage: .imported(record: image.name, turn: 0))
    instruction.reference = image.label
    return instruction
  }

  func answeredInstruction(_ example: TaskExample) -> AnsweredInstruction {
    AnsweredInstruction(
      instruction(about: example.image), answer: example.answer, isTruncated: example.isTruncated,
      logprobs: example.logprobs)
  }
}
