import ComdBlobStore
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import Logging

// What a task's run pins, and what it leaves: a verdict, a task card, a model card and a table for
// review.
extension TaskRecipe {
  var pinnedFiles: [InputFiles] {
    let files = task.labels.filter { labelFolder($0) != $0 }
    let folders = task.labels.filter { labelFolder($0) == $0 }
    let fromFiles = files.enumerated().map { InputFiles("task.labels.\($0)", "labels", $1) }
    let fromFolders = folders.enumerated().map { index, folder in
      let labels = readLabels(folder) { task.definition.canonicalLabel($0) != nil }
      return InputFiles(
        "task.labels.folders.\(index)", classFolders: folder, labels.compactMap { try? $0.get() })
    }
    return fromFiles + fromFolders
  }

  func complete(_ report: inout RunReport, _ inputs: RunInputs) throws {
    report.verdict = try results(inputs)?.verdict(in: report)
  }

  func finish(_ report: RunReport, _ inputs: RunInputs, isRerun: Bool) throws -> [String: [UInt8]] {
    guard let verdict = report.verdict, let results = try results(inputs) else { return [:] }
    let store = inputs.store
    try results.writeReviewTable(to: store.folder + "/review.csv")
    try results.publishAnswers()
    try FeatureExtractor.removeWeights(from: store)
    if isRerun {
      // The target may have changed, and the files of an existing student are not overwritten.
      try verdict.updateModelCard(at: store.folder + "/student/README.md")
      warnOfAddedImages(since: results.plan, inputs)
    }
    // An earlier version may have worded these files in another way.
    return try results.studentFiles(verdict).filter {
      !isRerun || fileSize(store.folder + "/student/" + $0.key) == nil
    }
  }

  /// Nil until a trained student has been evaluated.
  private func results(_ inputs: RunInputs) throws -> TaskResults? {
    let history = try inputs.store.validationHistory(on: inputs.validationIndex)
    guard let saved = history.bestIteration else { return nil }
    let planned = PlannedTask(task, plan: try inputs.store.requiredTaskPlan(), inputs: inputs)
    return try TaskResults(planned, kind: makeKind(planned), savedIteration: saved)
  }

  /// Someone who reruns a finished task after adding images expects a new student.
  private func warnOfAddedImages(since plan: TaskPlan, _ inputs: RunInputs) {
    guard let listing = try? ImageListing(folder: settings.data.images, visit: { _ in true }) else {
      return
    }
    let added = listing.imageCount - plan.split.images
    guard added > 0 else { return }
    inputs.log.warning(
      """
      \(added) images were added after this run started, and it does not use them. To train the \
      next student, rerun with another --dir and \
      `--results-from \(shellWord(inputs.store.folder))`. The imported answers count toward \
      --max-teacher-requests
      """)
  }
}
