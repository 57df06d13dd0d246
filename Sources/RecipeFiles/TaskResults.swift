import CoordinatorRuntime
import Distillation
import Domain
import Settings
import Store
import Tasks

/// Reads the answers to a task from a run's store.
struct TaskResults: Sendable {
  let settings: ClusterSettings
  let task: TaskSettings
  let plan: TaskPlan
  let recipe: TaskRecipe
  private let store: RunStore
  /// The index of the validation set among the evaluation sets.
  private let set: Int
  /// The iteration whose student is saved.
  let saved: Int
  /// The teacher's replies to the validation set, by item.
  let teacher: [Int: GenerationResult]

  /// Nil until a fine-tuned student has been evaluated.
  init?(_ io: TaskIO, store: RunStore, set: Int?) throws {
    guard let set, let saved = try store.evaluations().bestIteration(on: set) else { return nil }
    (settings, task, self.store, self.set, self.saved) = (io.settings, io.task, store, set, saved)
    plan = try io.plan(in: store)
    recipe = io.recipe(plan)
    teacher = try store.results(of: .teacher, set: set, iteration: 0)
  }

  var definition: ImageTask { recipe.task }

  /// With the answers of the saved student.
  func evaluatedImages() throws -> [EvaluatedImage] {
    try recipe.evaluatedImages(
      teacher: teacher, untrained: store.results(of: .student, set: set, iteration: 0),
      student: store.results(of: .student, set: set, iteration: saved))
  }

  /// The teacher's valid answers about the training images that have no label.
  func teacherAnswers(upTo iteration: Int) throws -> [AnsweredInstruction] {
    let replies = try (1...iteration).flatMap { try store.tuningPool(iteration: $0) }
    return recipe.examples(from: replies, validation: teacher).compactMap(\.self)
  }
}

// MARK: - The verdict

extension TaskResults {
  func verdict(in report: RunReport) throws -> Verdict {
    let split = try store.split(of: plan, upTo: saved)
    let training =
      try teacherAnswers(upTo: saved).map(\.answer)
      + split.training.compactMap(\.label?.text)
    let answers = try evaluatedImages()
    var verdict = Verdict(definition, answers, training: training)
    verdict.unusedImages = split.unused
    verdict.lookalikeImages = plan.lookalikes
    if case .pixels(let side) = task.resolution, side < plan.imageSide ?? .max {
      verdict.fullResolution = task.fullResolution
    }
    verdict.notes = [recipe.teacherPrior(self.teacher).note].compactMap(\.self)
    let unanswered =
      split.training.count - training.count + answers.count { $0.teacher == nil }
    if unanswered > 0 {
      verdict.notes.append("The teacher gave no valid answer about \(unanswered) images.")
    }
    let costs = report.costs ?? []
    let evaluations = [0, saved].map { iteration in
      let phase = RunPhase.evaluating(iteration: iteration).name
      return cost(of: .student, in: costs.filter { $0.phase == phase })
    }
    let student = Verdict.Speed(evaluations[1], earlier: evaluations[0])
    let measured = try teacherSpeed(in: report)
    let teacher = measured.imagesPerSecond == nil ? plan.teacherSpeed ?? measured : measured
    (verdict.teacher, verdict.student) = (teacher, student)
    if teacher.isEndpoint {
      verdict.breakEvenImages = report.tokens?.reduce(0) { $0 + $1.requests }
    } else if let slow = teacher.imagesPerSecond, let fast = student.imagesPerSecond, fast > slow {
      let seconds = costs.flatMap(\.models.values).map(\.seconds).sorted().reduce(0, +)
      verdict.breakEvenImages = Int(min(1e15, seconds / (1 / slow - 1 / fast)).rounded(.up))
    }
    return verdict
  }

  private func teacherSpeed(in report: RunReport) throws -> Verdict.Speed {
    guard settings.endpoints[.teacher] != nil else {
      return Verdict.Speed(cost(of: .teacher, in: report.costs ?? []))
    }
    let (results, seconds) = try store.endpointWork()
    let answers = try store.ledger.totals()[.teacher]?.answers ?? 0
    return Verdict.Speed(
      imagesPerSecond: seconds > 0 ? Double(results) / seconds : nil, peakBytes: nil,
      costPerImage: report.tokens?.first?.cost.map { $0 / Double(max(1, answers)) },
      isEndpoint: true)
  }

  /// The compute times and the memory that workers report with their results.
  private func cost(of role: ModelRole, in phases: [RunReport.PhaseCost]) -> WorkCost {
    phases.reduce(into: WorkCost()) { $0 += $1.models[role.rawValue] ?? WorkCost() }
  }
}
