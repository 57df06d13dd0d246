import CoordinatorRuntime
import Datasets
import Domain
import Foundation
import Logging
import Settings
import Store
import Tasks

// What earlier runs mean for the validation set of this one.

extension Preparation {
  /// The splits of the runs that the student comes from, if it is a task's student already; nil if
  /// one of them is unknown.
  func splitsOfStudent() throws -> [TaskSplit]? {
    let paths = settings.classifier?.encoders.map(\.model) ?? [settings.models.student.path]
    var splits: [TaskSplit] = []
    for path in paths where FileManager.default.fileExists(atPath: path + "/" + TaskCard.fileName) {
      guard let run = try? RunStore(reading: path + "/.."), let plan = try run.taskPlan() else {
        return nil
      }
      splits.append(try run.split(of: plan))
    }
    return splits
  }

  /// Sentences about why earlier runs may make this validation set too easy.
  ///
  /// - Parameter origins: from `splitsOfStudent()`.
  func inheritedLeaks(of split: TaskSplit, origins: [TaskSplit], _ task: TaskSettings) -> [String] {
    var reasons: [String] = []
    if let before = split.imagesAtDraw, split.isOutgrown(by: split.images) {
      reasons.append(
        "the validation set was drawn when the folder had \(before) of its \(split.images) images. "
          + "For a new one, use `comd run` with a higher --max-teacher-requests.")
    }
    if origins.contains(where: { reusesSurvivors(of: $0, in: split, of: task) }) {
      reasons.append(
        "the student comes from a run of which validation images were deleted, and is measured "
          + "on the remaining ones. Start from the original student.")
    }
    let digests = Set(split.validation.map(\.digest))
    let selecting = origins.filter { $0.hasSelectedImages == true }
    if selecting.contains(where: { !digests.isSubset(of: $0.validation.map(\.digest)) }) {
      reasons.append(
        "the student has been trained on the difficult images, and is measured on those that "
          + "were left. Start from the original student.")
    }
    return reasons.map { "The result may be optimistic: " + $0 }
  }

  /// Whether a split validates on what is left of the validation set of the student's own run. A
  /// new random order does not prevent that, because the others may all have been trained on.
  private func reusesSurvivors(of origin: TaskSplit, in split: TaskSplit, of task: TaskSettings)
    -> Bool
  {
    let digests = Set(split.validation.map(\.digest))
    let absent = origin.validation.filter { !digests.contains($0.digest) }
    let images = imageFolder(of: task)
    return absent.count < origin.validation.count
      && absent.contains { (try? fileDigests.digest(ofImage: $0.name, in: images)) != $0.digest }
  }

  /// Tells the user that the validation set of `--results-from` has been replaced.
  ///
  /// - Parameter lost: see `TaskSampler.lost`.
  /// - Throws: `PreparationError` if the limit on requests does not cover the new one.
  func reportLostImages(
    _ lost: [String], replacedIn split: TaskSplit, limit: Int, isAnswered: (Digest) throws -> Bool
  ) throws {
    guard let example = lost.first else { return }
    let problem =
      "\(lost.count) validation images of the earlier run, such as \(example), have been deleted "
      + "or changed. The others are no longer a random sample, so a new validation set is drawn"
    let requests = try split.evaluation.count { try !isAnswered($0.digest) }
    guard requests <= limit else {
      throw PreparationError.model(
        path: settings.data.images,
        what: "\(problem), which needs \(requests) new answers. Restore the images, or pass a "
          + "higher --max-teacher-requests and, for an endpoint, --teacher")
    }
    log.warning("\(problem)")
  }
}
