import BlobStore
import Datasets
import Domain
import Formats
import Foundation
import Settings
import Store
import Tasks
import Transformer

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
      throw CommandError.usage(
        "\(data.images) has \(count) images, too few to learn from: use at least 200. To label a "
          + "few images, use `comd predict` with the teacher")
    }
  }

  /// Shrinks the student of a task into the run's folder, and sets up its encoder distillation.
  ///
  /// - Parameter earlier: a run whose distilled encoder is used, if it is for the same student,
  ///   resolution and images.
  /// - Precondition: the student's path is local.
  mutating func prepareStudent(in store: RunStore, after earlier: String?) throws {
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
      throw CommandError.usage(
        "task.resolution: at \(pixels) pixels the vision encoder cannot be distilled, so it has "
          + "to be fine-tuned: set `finetune.trainable: all`")
    }
    let name = original.hubName?.repository ?? original.path
    let shrunk = "\(store.folder)/shrunk-\(runName(ofFolder: name))-\(pixels)"
    let identity = [original.path, "\(pixels)", data.images].joined(separator: "\n")
    if isNew {
      let distilled =
        distills ? try earlier.flatMap { try distilledStudent(of: $0, identity) } : nil
      // An earlier start may have written it from another model of the same name.
      if try store.fact(Self.shrunkFact) == shrunk {
        try? FileManager.default.removeItem(atPath: shrunk)
      }
      try requireNew("task.resolution", folder: shrunk, isModelFile)
      try store.setFact(Self.shrunkFact, shrunk)
      if let distilled {
        log("comd: starting from \(distilled), whose vision encoder is distilled already")
        try FileManager.default.copyItem(atPath: distilled, toPath: shrunk)
      } else {
        log("comd: the student sees one tile of \(pixels) pixels; see --resolution")
        try shrunkModel(original.path, resolution: pixels).save(folder: shrunk)
      }
      try store.setFact(Self.identityFact, distills ? identity : "")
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

  private func distilledStudent(of run: String, _ identity: String) throws -> String? {
    let store = try RunStore(reading: run)
    guard try store.fact(Self.identityFact) == identity,
      let shrunk = try store.fact(Self.shrunkFact)
    else { return nil }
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
