import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules

extension TaskRecipe {
  func plan(_ inputs: PlanInputs) throws -> RecipePlan? {
    let preparation = inputs.preparation
    let planner = TaskPlanner(task, preparation)
    let planned: TaskPlan
    if try preparation.store.hasFixedInputs() {
      planned = try preparation.store.requiredTaskPlan()
      if preparation.fileDigests.isWhole {
        try preparation.checkImages()
      } else {
        planner.hashImages(of: planned)
      }
    } else {
      planned = try planner.plan(for: inputs.models)
    }

    let split = planned.split
    let selected = (split.perIteration ?? 0) * (settings.method.iterations - 1)
    let images = split.training + (split.candidates ?? []).prefix(max(0, selected))
    let instructions = images.numbered(after: 0, iteration: 1).map(task.definition.instruction)
    let validation = split.evaluation.map { image in
      InstructionDraft(
        images: [image.digest], text: task.definition.prompt, type: .conversation,
        lineage: .imported(record: "", turn: 0))
    }
    return RecipePlan(
      pool: ImportedPool(
        instructions: instructions, validation: validation, records: split.images,
        skipped: planner.skipped),
      file: settings.data.images, firstIteration: Array(instructions.prefix(split.training.count)),
      makeSample: { ImageSample(split, $0) },
      forecast: try? TaskForecast(settings, split, preparation.taskParameters).phases(),
      requests: [.teacher: split.requests])
  }
}
