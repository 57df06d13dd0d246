import BlobStore
import Datasets
import Domain
import Formats
import Foundation
import RecipeFiles
import Settings
import Store
import Tasks
package import Transformer

// The defaults of a task that depend on its student: the resolution, how the vision encoder learns
// it, and the precision of the answers.

extension ClusterSettings {
  /// With fewer images, no split leaves enough to train on.
  private static let taskImagesMin = 16

  /// Refuses a task with too few images, before any model is downloaded.
  func requireEnoughImages() throws {
    guard let task, task.labels.isEmpty else { return }
    var count = 0
    _ = try ImageListing(folder: data.images) { _ in
      count += 1
      return count < Self.taskImagesMin
    }
    if count < Self.taskImagesMin {
      throw ComdError.invalidInput(
        "\(data.images) has \(count) images, too few to learn from: use at least 200. To label a "
          + "few images, use `comd predict` with the teacher")
    }
  }

  /// A small student has little to adapt, and its weights take little memory to train, so it gets
  /// no LoRA by default. For a larger one, warns of a learning rate that suits the other method.
  mutating func fitFineTuningToStudent(_ reporter: Reporter) {
    guard task != nil, classifier == nil, let outline = try? ModelOutline(models.student.path)
    else { return }
    if ParameterLayout(outline.config).count < 100_000_000 {
      if usesDefaultLoRA { removeLoRA() }
    } else if finetune.adapters == nil
      ? finetune.learningRate >= 5e-4 : finetune.learningRate < 1e-4
    {
      let usual = finetune.adapters == nil ? "without LoRA, 5e-5" : "with LoRA, 1e-3"
      reporter.warning("the learning rate is \(finetune.learningRate); \(usual) is usual")
    }
  }

  /// Gives the student of a task its input. If that is less than a tile, it is shrunk into the
  /// run's folder, and its encoder distillation is set up.
  ///
  /// - Parameter earlier: a run whose distilled encoder is used, if it was made in the same way.
  /// - Precondition: the student's path is local.
  mutating func prepareStudent(in store: RunStore, after earlier: String?, _ reporter: Reporter)
    throws
  {
    guard task != nil, !isExternal(.student) else { return }
    let (original, isNew) = (models.student, try store.phase() == .preparing)
    if isNew, let chosen = try store.fact(Self.resolutionFact),
      chosen != task?.resolution.description
    {
      // The options have changed since a trial.
      try store.setValue(inputTrialFact, InputTrial())
    }
    if !isNew, task?.resolution == .auto, let chosen = try store.fact(Self.resolutionFact) {
      task?.resolution = TaskSettings.Resolution(chosen) ?? .auto
    }
    let (outline, pads) = (try ModelOutline(original.path), task?.resolution.pads == true)
    let trims = task?.resolution.trims == true
    defer {
      let processor = try? ModelOutline(models.student.path).imageProcessor
      task?.paddedTiles = processor?.pads == true ? processor?.paddedTiles : nil
      task?.trims = processor?.trims == true
    }
    guard outline.vlm != nil, let pixels = task?.resolution.side else { return }
    let limited = outline.imageProcessor?.limited(toSide: pixels)
    if pads, (limited ?? outline.imageProcessor)?.paddedTiles == nil {
      throw ComdError.invalidInput(
        "--resolution: this student follows the aspect ratio without padding")
    }
    let own = outline.tileSide ?? 0
    if pixels >= own, limited != nil || pixels == own, outline.imageProcessor?.resolutions == nil,
      (try? ImageProcessor.find(in: original.path)) != nil
    {
      models.student.path =
        try limitedModel(original.path, toSide: pixels, trims: trims, pads: pads) ?? original.path
      return
    }
    let distills =
      try pixels < own && !hasPretraining && canDistillEncoder(of: original.path, at: pixels)
    guard
      distills || pixels >= own || hasPretraining || finetune.trained == .all
        || finetune.trained == .visionAndProjector
    else {
      throw ComdError.invalidInput(
        "task.resolution: at \(pixels) pixels the vision encoder cannot be distilled, so it has "
          + "to be fine-tuned: set `finetune.trainable: all`")
    }
    let shrunk = shrunkFolder(
      of: original.hubName?.repository ?? original.path, at: pixels, in: store.folder)
    if isNew {
      let identity = distills ? try encoderIdentity() : ""
      let distilled =
        distills ? try earlier.flatMap { try distilledStudent(of: $0, identity, reporter) } : nil
      // An earlier start may have written it from another model of the same name.
      if try store.fact(Self.shrunkFact) == shrunk {
        try? FileManager.default.removeItem(atPath: shrunk)
      }
      try requireNew("task.resolution", folder: shrunk, isModelFile)
      try store.setFact(Self.shrunkFact, shrunk)
      if let distilled {
        reporter.info("starting from \(distilled), whose vision encoder is distilled already")
        try FileManager.default.copyItem(atPath: distilled, toPath: shrunk)
      } else {
        reporter.info("the student sees one tile of \(pixels) pixels; see --resolution")
        var model = try shrunkModel(original.path, resolution: pixels, reporter)
        if pads { model.imageProcessor?.pads = true }
        if trims { model.imageProcessor?.trims = true }
        try model.save(folder: shrunk)
      }
      try store.setFact(Self.identityFact, identity)
      try store.setFact(Self.inheritedFact, "\(distilled != nil)")
    }
    (models.student.path, models.student.hubName) = (shrunk, nil)
    task?.fullResolution = pixels < own ? own : nil
    if distills, try store.fact(Self.inheritedFact) != "true" {
      encoderDistillation = EncoderDistillationSettings(teacher: original)
    }
  }

  /// The folder of the shrunk student; what it was made from, if its encoder is distilled; and
  /// whether an earlier run has done that.
  private static let (shrunkFact, identityFact, inheritedFact) = (
    "shrunk_student", "shrunk_from", "shrunk_inherited"
  )

  /// The resolution that a run has chosen for `auto`.
  static let resolutionFact = "chosen_resolution"

  /// What a distilled encoder depends on, with a line for each part. Images may be added to their
  /// folder: the encoder has learned no answers.
  private func encoderIdentity() throws -> String {
    let files = try ModelFiles(models.student.path).paths.map { try Digest(ofFile: $0).hex }
    let training = pinnedValues.filter {
      $0.key.hasPrefix("pretrain.") || ["method.seed", "models.student.precision"].contains($0.key)
    }
    return
      ([
        "the student: \(Digest(hashing: files.joined().utf8).hex)",
        "the resolution: \(task?.resolution ?? .auto)",
        "data.images: \(data.images)",
      ] + training.map { "\($0): \($1)" }.sorted()).joined(separator: "\n")
  }

  private func distilledStudent(of run: String, _ identity: String, _ reporter: Reporter) throws
    -> String?
  {
    let store = try RunStore(reading: run)
    guard let theirs = try store.fact(Self.identityFact), !theirs.isEmpty,
      let shrunk = try store.fact(Self.shrunkFact)
    else { return nil }
    let changed = Set(identity.split(separator: "\n")).subtracting(theirs.split(separator: "\n"))
    guard changed.isEmpty else {
      let names = changed.map { $0.prefix { $0 != ":" } }.sorted().joined(separator: ", ")
      reporter.info("the vision encoder is distilled again, because \(run) differs in \(names)")
      return nil
    }
    let name =
      try store.fact(Self.inheritedFact) == "true"
      ? URL(filePath: shrunk).lastPathComponent : "students/0"
    return FileManager.default.fileExists(atPath: "\(run)/\(name)/config.json")
      ? URL(filePath: "\(run)/\(name)").resolvingSymlinksInPath().path : nil
  }
}

extension ModelOutline {
  /// The side of the vision encoder's input, in pixels; nil if it takes any size.
  var tileSide: Int? { vlm.flatMap { $0.tower.traits.takesAnySize ? nil : $0.tower.imageSize } }
}

/// Whether a model that is shrunk to this resolution can learn the image tokens of its original.
func canDistillEncoder(of path: String, at pixels: Int) throws -> Bool {
  // If the model cannot be shrunk, `shrunkModel` says why.
  guard let original = try ModelOutline(path).vlm,
    let shrunk = try? original.shrunk(toResolution: pixels)
  else { return false }
  let config = ModelConfig.visionLanguage(shrunk)
  return (try? config.checkEncoder(against: .visionLanguage(original))) != nil
}

func shrunkFolder(of model: String, at pixels: Int, in runFolder: String) -> String {
  "\(runFolder)/shrunk-\(runName(ofFolder: model))-\(pixels)"
}

/// Loads and shrinks a model. The resolution is checked before its weights are downloaded.
package func shrunkModel(_ name: String, resolution: Int, _ reporter: Reporter) throws -> Model {
  let before = try ModelOutline(ModelSource.path(of: name, weights: false, reporter))
  do throws(ShrinkError) {
    guard let vlm = before.vlm else { throw .noVision }
    _ = try vlm.shrunk(toResolution: resolution)
  } catch {
    throw ComdError.invalidInput("--resolution: \(error)")
  }
  let model = try Model.load(ModelSource.path(of: name, reporter)).shrunk(toResolution: resolution)
  let (old, new) = (before.costMax, ModelOutline(model.config, model.imageProcessor).costMax)
  reporter.info(
    "\(short(new.forward() / 1e9)) GFLOP per image, instead of \(short(old.forward() / 1e9))")
  return model
}
