import BlobStore
import CoordinatorRuntime
import Distillation
import Domain
import Locations
import Settings
import Store
import Tasks

/// Reads the answers to a task from a run's store.
struct TaskResults: Sendable {
  let settings: ClusterSettings
  let task: TaskSettings
  let plan: TaskPlan
  let recipe: TaskRecipe
  let store: RunStore
  /// The index of the validation set among the evaluation sets.
  private let set: Int
  /// The iteration whose student is saved.
  let saved: Int
  /// How many students were measured on the validation set, in this run and before; nil for one.
  let students: Int?
  /// The teacher's replies to the validation set, by item.
  let teacher: [Int: GenerationResult]
  /// Nil unless the student is a classifier.
  let probed: ProbingOutcome?

  /// Nil until a fine-tuned student has been evaluated.
  init?(_ io: TaskIO, store: RunStore, set: Int?) throws {
    guard let set, let saved = try store.evaluations().bestIteration(on: set) else { return nil }
    (settings, task, self.store, self.set, self.saved) = (io.settings, io.task, store, set, saved)
    plan = try io.plan(in: store)
    recipe = io.recipe(plan)
    let measured = try (plan.earlierStudents ?? 0) + store.measuredStudents()
    students = measured > 1 ? measured : nil
    teacher = try store.results(of: .teacher, set: set, iteration: 0)
    probed = try store.value(ProbingOutcome.fact(iteration: saved))
  }

  var definition: ImageTask { recipe.task }
  /// Whether the student is a classifier whose encoder was not trained.
  var isFrozen: Bool { settings.finetune.trained == .heads }

  /// With the answers of the saved student.
  func evaluatedImages() throws -> [EvaluatedImage] {
    try recipe.evaluatedImages(
      teacher: teacher, untrained: untrained(),
      student: store.results(of: .student, set: set, iteration: saved))
  }

  /// The replies before fine-tuning, by item: of a classifier, those with its frozen encoder.
  private func untrained() throws -> [Int: GenerationResult] {
    guard let probed else { return try store.results(of: .student, set: set, iteration: 0) }
    let prompt = definition.prompt(in: nil, recipe.studentPrecision)
    let addresses = recipe.validationImages.map {
      Digest(of: prompt.request(about: $0, to: probed.model))
    }
    let known = try store.ledger.results(for: addresses)
    return addresses.enumerated().reduce(into: [:]) { $0[$1.offset] = known[$1.element] }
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
    let nearNeighbors = AgreementGap(definition, answers, neighbored: Set(plan.neighbored ?? []))
    let gaps = [probed?.gap, nearNeighbors].compactMap(\.self)
    var verdict = Verdict(
      definition, answers, training: training, hasBaseline: !isFrozen, students: students,
      leaks: plan.leaks ?? [], gaps: gaps, target: task.target)
    verdict.classifier = classifierReport(examples: training.count)
    verdict.unusedImages = split.unused
    verdict.setReview(try store.value(RunStore.reviewFact))
    verdict.input = try store.value(inputTrialFact)
    if let side = task.resolution.side, side < plan.imageSide ?? .max {
      verdict.fullResolution = task.fullResolution
    }
    verdict.notes = [recipe.teacherPrior(self.teacher).note].compactMap(\.self)
    if recipe.selectsInProbing, saved > 1 {
      verdict.notes.append(
        "The student has chosen difficult training images, so its cross-validated agreement is low."
      )
    }
    let unanswered =
      split.training.count - training.count + answers.count { $0.teacher == nil }
    if unanswered > 0 {
      verdict.notes.append(
        "The teacher refused or gave no valid answer about \(unanswered) images.")
    }
    let costs = report.costs ?? []
    let evaluations = [0, saved].map { iteration in
      let phase = RunPhase.evaluating(iteration: iteration).name
      return cost(of: .student, in: costs.filter { $0.phase == phase })
    }
    var student = Verdict.Speed(evaluations[1], earlier: evaluations[0])
    if let probed, isFrozen {
      student.imagesPerSecond = probed.report.chosen.imagesPerSecond
      student.peakBytes = probed.peakBytes
    }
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

  private func classifierReport(examples: Int) -> ClassifierReport? {
    guard var report = probed?.report else { return nil }
    report.isFineTuned = !isFrozen
    report.fineTuningOperations =
      3e9 * report.chosen.gigaflops * Double(settings.finetune.epochs * examples)
    report.isAutomatic = settings.classifier?.isAutomatic == true
    let folder = store.folder.replacing(/\/+$/, with: "")
    report.rerun =
      "comd run --results-from \(shellWord(folder)) --dir \(shellWord(folder + "-next"))"
    return report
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
