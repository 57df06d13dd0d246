import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEndedRules
import ComdSettings
import ComdSharedRules
package import ComdSharedSteps
import Foundation
import Logging

extension OpenEndedRecipe {
  package func plan(_ inputs: PlanInputs) throws -> RecipePlan? {
    let (preparation, models, benchmarks) = (inputs.preparation, inputs.models, inputs.benchmarks)
    let settings = preparation.settings
    let folder = try preparation.readImageFolder(for: models, evaluated: benchmarks.count)
    var imported =
      try folder.map { try readPlaceholders(of: $0, preparation, for: models) }
      ?? preparation.readInstructions(for: models, benchmarks: benchmarks)
    if let folder {
      imported.records = folder.files
      imported.skipped = folder.skipped
    }
    let firstInstructions = folder?.plan.items.count
    let (pool, planned) = try preparation.planInstructions(
      imported, for: models, benchmarks: benchmarks, firstInstructions: firstInstructions)
    let forecast = InstructionForecast(
      settings: settings, plan: planned, first: pool, benchmarkRequests: benchmarks.count,
      firstInstructions: firstInstructions ?? 0)

    var random = SeededRandom(seed: settings.method.seed, "preview")
    var seen: Set<[Digest]> = []
    let sample: [InstructionSample.Source]
    if let items = folder?.plan.items {
      let distinct = random.shuffled(items).filter { seen.insert([$0.image]).inserted }
      sample = distinct.prefix(settings.previewAnswers).map { .toWrite($0) }
    } else {
      let distinct = random.shuffled(planned.unanswered(pool)).filter {
        $0.images.isEmpty || seen.insert($0.images).inserted
      }
      let earlier = random.shuffled(planned.growth?.validation ?? []).prefix(InputTrial.images)
      let sources: [InstructionSample.Source] =
        distinct.prefix(InputTrial.images).map { .given($0) } + earlier.map { .answered($0.asked) }
      sample = Array(sources.prefix(InputTrial.images))
    }
    // Placeholders are no examples for a list.
    var pools = Pools()
    pools.refresh(withNumbered: pool)
    let lists = folder == nil ? planned.firstPoolLists(settings.method, pools) : []
    let list = lists.first(where: \.includesAnswers)
    return RecipePlan(
      pool: imported, file: folder == nil ? settings.data.instructions : settings.data.images,
      firstIteration: pool, addsToFirstIteration: planned.firstPoolRequests > 0,
      firstInstructionCount: firstInstructions,
      makeSample: { try InstructionSample(sample, list: list, $0) },
      forecast: forecast.phases, requests: forecast.requests, lists: forecast.lists)
  }

  /// The teacher has not written its instructions yet, so placeholders are planned with instead.
  private func readPlaceholders(
    of first: FirstInstructions, _ preparation: Preparation, for models: PromptedModels
  ) throws -> ImportedPool {
    let file = NSTemporaryDirectory() + "comd-placeholders-\(UUID().uuidString).json"
    defer { try? FileManager.default.removeItem(atPath: file) }
    try first.writePlaceholders(to: file)
    var withPlaceholders = preparation
    withPlaceholders.settings.data.instructions = file
    withPlaceholders.log.logLevel = .error
    return try withPlaceholders.readInstructions(for: models)
  }
}
