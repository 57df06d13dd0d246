import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import Foundation
import Logging

/// Decides how many more training images `comd label` pays for: see `LabelingPlan`.
struct LabelingForecast {
  private static let hasWarnedFact = "warned_of_cost"
  /// The first forecasts are high even where the student learns well.
  private static let trustedExamplesMin = 300

  private let task: PlannedTask
  private let agreement: Double
  private let progress: RecipeProgress

  /// - Parameter agreement: the agreement at which the whole folder is to be labeled.
  init(_ task: PlannedTask, agreement: Double, _ progress: RecipeProgress) {
    self.progress = progress
    self.task = task
    self.agreement = agreement
  }

  /// The number of images that the teacher answers after an iteration. It also logs the forecast of
  /// all requests, and warns if labeling will save little.
  func batchSize(_ uncertainty: StudentUncertainty, iteration: Int) throws -> Int {
    let split = try task.store.split(of: task.plan, upTo: iteration)
    let known = split.evaluation.count + split.training.count
    let paid = split.evaluation.count + split.training.count { $0.label == nil }
    let outlook = try Budget(task.settings.services, store: task.store).outlook()
    let leftByCount = task.settings.plannedRequestLimit - paid
    let (count, forecast) = LabelingPlan.next(
      errors: uncertainty.errors, unanswered: max(0, split.images - known), images: split.images,
      agreement: agreement, trained: uncertainty.examples,
      left: min(outlook.answers ?? leftByCount, leftByCount))

    let total = known + forecast
    let cost = outlook.cost.map { String(format: ", at a cost of %.2f", $0 * Double(total)) } ?? ""
    task.inputs.log.notice(
      """
      estimated total after \(known) answers: about \(total) requests to label all \(split.images) \
      images\(cost)
      """)
    progress.update { figures in
      let predicting = figures.forecast.first { $0.phase == .predicting }
      figures.forecast = [
        PhaseForecast(.answering(iteration + 1), requests: count),
        PhaseForecast(.probing(iteration + 1)), predicting ?? PhaseForecast(.predicting),
        PhaseForecast(.certifying, requests: max(0, forecast - count)),
      ]
    }
    let savesLessThanQuarter = 4 * total > 3 * split.images
    if uncertainty.examples >= Self.trustedExamplesMin, savesLessThanQuarter {
      try warnOnce(noise: uncertainty.noise)
    }
    return count
  }

  private func warnOnce(noise: Double) throws {
    guard try task.store.fact(Self.hasWarnedFact) == nil else { return }
    try task.store.setFact(Self.hasWarnedFact, "true")
    let cause =
      noise > 1 - agreement
      ? "about \(Int(100 * noise)) % of the teacher's answers look random: it contradicts itself, "
        + "or sees something that the student cannot"
      : "the student is still unsure of most images"
    task.inputs.log.warning(
      """
      the student will save few requests, because \(cause). Lower --agreement, or improve the \
      prompt; `comd review` shows the disagreements
      """)
  }
}
