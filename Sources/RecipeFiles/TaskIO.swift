import BlobStore
import CoordinatorRuntime
import Datasets
import Distillation
import Domain
import Foundation
import Logging
import Settings
import Store
import Tasks

/// The files of `TaskRecipe`: it reads a folder of images and their labels, and leaves a verdict, a
/// task card, a model card and a table for review.
struct TaskIO: RecipeIO {
  let task: TaskSettings
  let settings: ClusterSettings
  var fetchWeights: @Sendable (ClassifierSettings.Encoder) throws -> String = { $0.model }

  var pinnedFiles: [InputFiles] {
    task.labels.filter { labelFolder($0) != $0 }.enumerated().map {
      InputFiles("task.labels.\($0)", "labels", $1)
    }
  }

  var teacherPrompt: TaskPrompt {
    let teacher = settings.roles.teacher
    return task.definition.prompt(in: teacher.template, teacher.precision)
  }

  /// If the earlier run has a task, this one keeps its validation images.
  func inherit(from earlier: String, into store: RunStore) throws {
    let other = try RunStore(reading: earlier)
    guard var plan = try other.taskPlan() else { return }
    let report = FileManager.default.contents(atPath: RunFolder(path: earlier).report)
      .flatMap { try? RunReport.decoder().decode(RunReport.self, from: $0) }
    plan.split = try other.split(of: plan)
    plan.earlierStudents =
      try min(1_000, max(0, plan.earlierStudents ?? 0)) + other.measuredStudents()
    struct Review: Decodable { var drawn: [RunAnswers.Image] }
    let review = FileManager.default.contents(atPath: earlier + "/review.json")
      .flatMap { try? JSONDecoder().decode(Review.self, from: $0) }
    let drawn = (review?.drawn ?? []).map { RunAnswers.Image(name: $0.name, digest: $0.digest) }
    plan.seenBefore = (plan.seenBefore ?? []) + drawn
    plan.teacherSpeed = report?.verdict?.teacher
    try store.setLargeValue(TaskPlan.previousFact, plan)
    let probed: ProbingOutcome? = try other.value(
      ProbingOutcome.fact(iteration: report?.student?.iteration ?? 1))
    try store.setValue(ProbingOutcome.earlierCostsFact, probed?.costs ?? [:])
  }

  func readPool(_ preparation: Preparation, for models: PromptedModels) throws -> ImportedPool {
    try preparation.readImages(self, for: models)
  }

  func recipe(in store: RunStore) throws -> any Recipe { try recipe(plan(in: store)) }

  func recipe(_ plan: TaskPlan) -> TaskRecipe {
    var recipe = TaskRecipe(
      task.definition, studentPrecision: task.studentPrecision ?? settings.models.student.precision,
      isClassifier: settings.classifier != nil, split: plan.split, priorImages: plan.priorImages)
    recipe.selectsInProbing = selectsInProbing
    return recipe
  }

  var selectsInProbing: Bool {
    settings.classifier != nil && settings.method.iterations > 1
      && (settings.method.selection == .margin || task.agreement != nil)
  }

  func prober(
    _ preparation: Preparation, of input: RunInput, iteration: Int, _ examples: [ClassifierExample]
  ) throws -> (any Prober)? {
    try ClassifierProber(self, preparation, of: input, iteration: iteration, examples)
  }

  func plan(in store: RunStore) throws -> TaskPlan {
    guard let plan = try store.taskPlan() else {
      throw StoreError.corrupt(path: store.folder + "/run.sqlite", reason: "its plan is missing")
    }
    return plan
  }

  func complete(_ report: inout RunReport, of input: RunInput, from store: RunStore) throws {
    report.verdict = try TaskResults(self, store: store, set: input.validation)?.verdict(in: report)
  }

  func finish(
    _ report: RunReport, of input: RunInput, in store: RunStore, isRerun: Bool, log: Logger
  )
    throws -> [String: [UInt8]]
  {
    guard let verdict = report.verdict,
      let results = try TaskResults(self, store: store, set: input.validation)
    else { return [:] }
    try results.writeReviewTable(to: store.folder + "/review.csv")
    try store.setLargeValue(RunAnswers.fact, results.runAnswers())
    for weights: Digest in try store.value(ProbingOutcome.weightsFact) ?? [] {
      try store.blobs.remove(weights)
    }
    // The target may have changed, and the files of an existing student are not overwritten.
    if isRerun { try verdict.updateModelCard(at: store.folder + "/student/README.md") }
    // Someone who reruns a finished task after adding images expects a new student.
    let listing =
      isRerun && task.agreement == nil
      ? try? ImageListing(folder: settings.data.images) { _ in true } : nil
    if let added = listing.map({ $0.imageCount - results.plan.split.images }), added > 0 {
      log.warning(
        """
        \(added) images were added after this run started, and it does not use them. To train the \
        next student, rerun with another --dir and `--results-from \(store.folder)`
        """)
    }
    return try results.studentFiles(verdict)
  }
}
