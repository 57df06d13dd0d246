import BlobStore
import Datasets
import Domain
import Formats
import Foundation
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

  /// Shrinks the student of a task into the run's folder, and sets up its encoder distillation.
  ///
  /// - Parameter earlier: a run whose distilled encoder is used, if it was made in the same way.
  /// - Precondition: the student's path is local.
  mutating func prepareStudent(in store: RunStore, after earlier: String?, _ reporter: Reporter)
    throws
  {
    guard task != nil, !isExternal(.student) else { return }
    let (original, isNew) = (models.student, try store.phase() == .preparing)
    guard let own = try ModelOutline(original.path).vlm?.tower.imageSize else { return }
    guard let pixels = try resolution(own: own) else { return }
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
      let identity = distills ? try encoderIdentity(at: pixels) : ""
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
        try shrunkModel(original.path, resolution: pixels, reporter).save(folder: shrunk)
      }
      try store.setFact(Self.identityFact, identity)
      try store.setFact(Self.inheritedFact, "\(distilled != nil)")
    }
    (models.student.path, models.student.hubName) = (shrunk, nil)
    task?.resolution = .pixels(pixels)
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

  /// Nil if the student stays as it is.
  private func resolution(own: Int) throws -> Int? {
    switch task?.resolution {
    case .pixels(let pixels): return pixels
    case .original, nil: return nil
    case .auto:
      // A student that was shrunk before, or that pretrains on something else, is left alone.
      let isShrunk = try TaskCard.read(inModel: models.student.path) != nil
      return try !isShrunk && !hasPretraining && own > 256
        && canDistillEncoder(of: models.student.path, at: own / 2) ? own / 2 : nil
    }
  }

  /// What a distilled encoder depends on, with a line for each part. Images may be added to their
  /// folder: the encoder has learned no answers.
  private func encoderIdentity(at pixels: Int) throws -> String {
    let files = try ModelFiles(models.student.path).paths.map { try Digest(ofFile: $0).hex }
    let training = pinnedValues.filter {
      $0.key.hasPrefix("pretrain.") || ["method.seed", "models.student.precision"].contains($0.key)
    }
    return
      ([
        "the student: \(Digest(hashing: files.joined().utf8).hex)", "the resolution: \(pixels)",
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
      ? "\(run)/\(name)" : nil
  }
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
