import ComdData
import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTransformer

// Checks the settings against the student, and gives the student its input.

extension RunSettings {
  /// With fewer images, no split leaves enough to train on.
  private static let taskImagesMin = 16

  /// The resolution that a run has chosen for `auto`.
  static let resolutionFact = "chosen_resolution"

  /// Refuses a task with too few images, before any model is downloaded.
  func requireEnoughImages() throws {
    guard let task, task.labels.isEmpty else { return }
    let count = try countImages(in: data.images, upTo: Self.taskImagesMin)
    if count < Self.taskImagesMin {
      throw ComdError.invalidInput(
        "\(data.images) has \(count) images, too few to learn from: use at least 200. To label a "
          + "few images, use `comd predict` with the teacher")
    }
  }

  /// Warns of a learning rate that suits the other way of fine-tuning. A small student tolerates a
  /// much wider range.
  func checkLearningRate(_ reporter: Reporter) {
    guard classifier == nil, let outline = try? ModelOutline(models.student.path),
      ParameterLayout(outline.config).count >= Self.loRAParametersMin
    else { return }
    let rate = finetune.learningRate
    let usesLoRA = finetune.adapters != nil
    if usesLoRA, rate < 1e-4 {
      reporter.warning("the learning rate is \(rate); with LoRA, 1e-3 is usual")
    } else if !usesLoRA, rate >= 5e-4 {
      reporter.warning("the learning rate is \(rate); without LoRA, 5e-5 is usual")
    }
  }

  /// Gives a vision-language student its input: it is replaced by a model with the same
  /// weights whose image processor limits, trims and pads images as its `resolution` says.
  ///
  /// - Precondition: the student's path is local.
  mutating func applyStudentResolution(in store: RunStore?) throws {
    if device.usesTorch { return try limitTorchStudent() }
    if isExternal(.student) { return }
    if let store {
      models.student.resolution = try store.resolution(given: models.student.resolution)
    }
    if task == nil, models.student.resolution.side == nil { return }
    models.student.path = try student(at: models.student.path, with: models.student.resolution)
    guard var task else { return }
    // A student may also pad or trim because an earlier run has trained it that way.
    let processor = try? ModelOutline(models.student.path).imageProcessor
    task.paddedTiles = processor?.pads == true ? processor?.paddedTiles : nil
    task.trims = processor?.trims == true
    self.task = task
  }

  /// The PyTorch engine measures no resolutions: with `auto`, a student is limited like a teacher.
  private mutating func limitTorchStudent() throws {
    let student = models.student
    guard let side = student.resolution.teacherSide(for: task?.definition) else { return }
    let canLimit = (try? ImageProcessor.find(in: student.path))?.limited(toSide: side) != nil
    guard canLimit || student.resolution == .auto else {
      throw SettingsError(
        key: resolutionKey,
        "comd cannot change this student's resolution: omit it, or edit its image processor")
    }
    models.student.path = try limitedModel(student.path, toSide: side, on: device) ?? student.path
  }
}

extension RunStore {
  /// The resolution that the run uses. Once it has started, `auto` means what it has chosen.
  fileprivate func resolution(given configured: TaskSettings.Resolution) throws
    -> TaskSettings.Resolution
  {
    guard let chosen = try fact(RunSettings.resolutionFact).flatMap(TaskSettings.Resolution.init)
    else { return configured }
    let hasStarted = try hasStarted()
    if hasStarted { return configured == .auto ? chosen : configured }
    // The options have changed since the trial, so the report must not show it.
    if chosen != configured { try setValue(inputTrialFact, InputTrial()) }
    return configured
  }
}

private let resolutionKey = SettingsTable.shared.resolution.key

/// The path of a model with this input; `path` itself if nothing has to change.
///
/// - Throws: `SettingsError` if the model cannot have this input.
private func student(at path: String, with resolution: TaskSettings.Resolution) throws -> String {
  let outline = try ModelOutline(path)
  guard outline.vlm != nil, case .pixels(let side, let trims, let pads) = resolution else {
    return path
  }
  try outline.requireWholeTile(at: side)
  let limited = outline.imageProcessor?.limited(toSide: side)
  let processor = limited ?? outline.imageProcessor
  if pads, processor?.paddedTiles == nil {
    throw SettingsError(
      key: resolutionKey, "this student follows the aspect ratio without padding")
  }
  let choosesFromGrids = outline.imageProcessor?.resolutions != nil
  let supportsSide = limited != nil || side == outline.tileSide
  if choosesFromGrids || !supportsSide {
    throw SettingsError(
      key: resolutionKey, "this student's resolution cannot be changed; pass `original`")
  }
  let hasProcessorFile = (try? ImageProcessor.find(in: path)) != nil
  let changesProcessor = trims || pads || processor != outline.imageProcessor
  if changesProcessor, !hasProcessorFile {
    throw SettingsError(
      key: resolutionKey,
      """
      \(path) has no image processor that could be changed. Convert a GGUF file to a folder with \
      `comd model convert`, or pass `original`
      """)
  }
  return try limitedModel(path, toSide: side, trims: trims, pads: pads) ?? path
}

extension ModelOutline {
  /// Refuses a resolution below the size for which the vision encoder was trained.
  func requireWholeTile(at side: Int) throws {
    guard let tileSide, side < tileSide else { return }
    throw SettingsError(
      key: resolutionKey,
      """
      \(side) is less than one tile of this student, and comd no longer shrinks vision-language \
      models. Use \(tileSide) or more. If the answers are classes, a classifier is much faster: \
      set \(key: "models.student") to auto
      """)
  }
}

/// The number of images in a folder and its subfolders. The listing stops at `limit`.
func countImages(in folder: String, upTo limit: Int) throws -> Int {
  var count = 0
  _ = try ImageListing(folder: folder) { _ in
    count += 1
    return count < limit
  }
  return count
}
