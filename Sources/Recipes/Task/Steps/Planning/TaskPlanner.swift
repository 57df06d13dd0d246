import ComdBackends
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdData
import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Logging

/// Divides a folder's images into a validation set, training images and candidates, within the
/// limit on requests. `drawSplit` decides; this reads the files and the ledger for it.
final class TaskPlanner {
  let task: TaskSettings
  let preparation: Preparation
  /// The files of the folder that are not used, once it is planned.
  private(set) var skipped = SkippedRecords(phase: Preparation.imageFolderTitle)

  var settings: RunSettings { preparation.settings }
  var parameters: TaskParameters { preparation.taskParameters }
  var store: RunStore { preparation.store }
  var log: Logger { preparation.log }
  /// Labeled images may also be beside their labels.
  var imageFolder: ImageFolder {
    ImageFolder(
      settings.data.images, roots: settings.reading.imageRoots + task.labels.map(labelFolder))
  }

  init(_ task: TaskSettings, _ preparation: Preparation) {
    self.task = task
    self.preparation = preparation
  }

  /// Makes and stores the plan, unless the run has already started with one.
  ///
  /// - Throws: `PreparationError` if the images are too few, or a model cannot read the prompt.
  func plan(for models: PromptedModels) throws -> TaskPlan {
    for (model, _) in models { try model.requireVision() }
    let plan: TaskPlan
    if try store.hasFixedInputs() {
      plan = try store.requiredTaskPlan()
      hashImages(of: plan)
    } else {
      plan = try makePlan()
      try store.setLargeValue(TaskPlan.fact, plan)
    }
    try preparation.fileDigests.save()
    let prompt = plan.split.training.first.map {
      [Message.user(task.definition.prompt, images: [$0.digest])]
    }
    if let prompt, let problem = preparation.tooLong(prompt, for: models) {
      throw PreparationError.model(path: "task.prompt", what: "\(problem)")
    }
    return plan
  }

  /// Finds the files of a plan's images again, in case the list of their digests was lost.
  func hashImages(of plan: TaskPlan) {
    let items = plan.split.evaluation + plan.split.training + (plan.split.candidates ?? [])
    _ = preparation.fileDigests.digests(ofImages: items.map(\.name), in: imageFolder)
  }

  // MARK: - A new plan

  /// The shares of the limit on the teacher's requests.
  private struct DividedLimit {
    /// The generated images that measure a model's bias among the choices.
    var priorImages: [Digest]
    var priorRequests: Int
    /// The requests that are left for the folder's images.
    var imageRequests: Int
  }

  private func makePlan() throws -> TaskPlan {
    // Gather what the split depends on. A sample of the names will not do if labels or imported
    // answers refer to particular ones.
    let history = try TaskHistory(task, preparation)
    let maySample = !history.hasImportedResults && task.labels.isEmpty
    let folder = try ListedFolder(
      imageFolder, task, preparation, sampleSize: maySample ? parameters.sampledNames : nil)
    let divided = try divideLimit(after: history)
    let request = try splitRequest(for: folder, limit: divided.imageRequests, after: history)

    // Draw it.
    preparation.progress.begin("reading images", unit: "images")
    defer { preparation.progress.end() }
    let drawn = try drawSplit(request, read: folder.readContents)
    let plan = plan(from: drawn, of: folder, divided, after: history)

    // Tell the user what it means, and refuse a plan that cannot work.
    if history.hasImportedResults { try reportImportedAnswers(of: request, in: drawn) }
    if divided.priorRequests > 0 {
      let condition = settings.endpoints[.teacher] == nil ? "" : "if the teacher returns logprobs, "
      log.notice(
        """
        \(condition)\(divided.priorRequests) extra requests will measure the teacher's bias \
        toward some choices
        """)
    }
    skipped = try folder.reportUnusedFiles(
      excluded: parameters.predictsAllImages ? [] : drawn.excluded)
    reportLabelConflicts(of: drawn)
    for leak in plan.leaks ?? [] { log.warning("\(leak.sentence)") }
    if let warning = folder.listing.pagesWarning { log.warning("\(warning)") }
    try requireUsable(plan.split, needsValidation: request.validationSize != 0)
    report(plan.split)
    return plan
  }

  /// Stores the prior images, and takes their requests and those of wasted previews off the limit.
  private func divideLimit(after history: TaskHistory) throws -> DividedLimit {
    let calibrates = task.calibrates && task.definition.choices != nil && !settings.hasHumanTeacher
    let priorCount = calibrates ? priorImageCount : 0
    let priorImages = try (0..<priorCount).map { try store.blobs.put(priorImage($0).png()) }
    let priorShare = settings.plannedRequestLimit == 0 ? 0 : priorCount
    let priorRequests = try priorImages.prefix(priorShare).count { try !history.isImported($0) }

    let wasted = try store.updateWastedRequests(for: history.teacherAndPrompt)
    if wasted > 0 { log.notice("earlier previews have used \(wasted) of the teacher's requests") }

    let left = settings.plannedRequestLimit - settings.spareTeacherRequests - priorShare - wasted
    return DividedLimit(
      priorImages: priorImages, priorRequests: priorRequests, imageRequests: max(0, left))
  }

  private func splitRequest(for folder: ListedFolder, limit: Int, after history: TaskHistory) throws
    -> SplitRequest
  {
    var request = SplitRequest(names: folder.names, requestsMax: limit, seed: settings.method.seed)
    request.grouping = task.grouping
    request.labels = try TaskLabels(task, settings, images: folder.listing.images, in: imageFolder)
      .read(reportingIn: preparation.folder, log)
    request.validationSize = settings.data.validationSize
    request.method = settings.method
    request.answered = try history.importedAnswers(
      about: Array(Set(folder.names).union(request.labels.keys)), in: imageFolder)
    request.trainedBefore = history.trainedBefore
    request.previewed = history.previewed

    request.candidateCount = parameters.candidateCount
    request.validationSize =
      request.validationSize ?? parameters.validationSize(folder.names.count, limit)
    request.requestsMax = parameters.firstRequests(
      folder.listing.imageCount, limit, request.validationSize)
    return request
  }

  /// Adds what the draw does not know: the prior images, the images whose names were not kept, and
  /// what the student has seen before.
  private func plan(
    from drawn: DrawnSplit, of folder: ListedFolder, _ divided: DividedLimit,
    after history: TaskHistory
  ) -> TaskPlan {
    var split = drawn.split
    split.requests += divided.priorRequests
    split.images += folder.omittedImages
    split.unused += folder.omittedImages

    return TaskPlan(
      split: split, priorImages: divided.priorImages, appearance: drawn.appearance,
      leaks: leaks(of: split, lookalikes: drawn.lookalikes, after: history),
      neighbored: task.grouping == .auto ? drawn.findNeighbored() : nil,
      seenBefore: history.seenBefore, unusedLabels: drawn.unusedLabels,
      reusesSelectedImages: drawn.reusesSelectedImages)
  }
}
