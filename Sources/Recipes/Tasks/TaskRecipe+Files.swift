import ComdDistillation
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdDatasets
import ComdDomain
import ComdEvaluation
import ComdSettings
import ComdStore
import ComdTasks
import Foundation
import Logging

// What a task's run takes from an earlier one, and what it leaves: a verdict, a task card, a model
// card and a table for review.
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

  /// If the earlier run has a task, this one keeps its validation images.
  func inherit(from earlier: String, into store: RunStore) throws {
    let other = try RunStore(reusing: earlier)
    guard var plan = try other.taskPlan() else { return }
    let report = RunReport.decoder().decode(
      RunReport.self, fromFile: RunFolder(path: earlier).report)
    struct Review: Decodable { var drawn: [RunAnswers.Image] }
    let review = JSONDecoder().decode(Review.self, fromFile: earlier + "/review.json")
    let reviewed = (review?.drawn ?? []).map { RunAnswers.Image(name: $0.name, digest: $0.digest) }
    // Without a cap, a long chain of runs could exceed the range that a stored plan may have.
    let studentsBefore = min(1_000, plan.earlierStudents ?? 0)

    plan.split = try other.split(of: plan)
    plan.earlierStudents = try studentsBefore + other.measuredStudents()
    plan.seenBefore = (plan.seenBefore ?? []) + reviewed
    plan.teacherSpeed = report?.verdict?.teacher
    try store.setLargeValue(TaskPlan.previousFact, plan)
    try OutdatedAnswers.inherit(from: other, for: task.definition, into: store)
    if let opinion = report?.verdict?.secondOpinion {
      try store.setValue(RunStore.earlierOpinionFact, opinion)
    }

    struct Costs: Decodable { var costs: FeatureCosts }
    let probed: Costs? = try other.value(
      ProbingOutcome.fact(iteration: report?.student?.iteration ?? 1))
    try store.setValue(FeatureCosts.earlierFact, probed?.costs ?? FeatureCosts())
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
      if task.goal == .student { warnOfAddedImages(since: results.plan, inputs) }
    }
    return try results.studentFiles(verdict)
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
      next student, rerun with another --dir and `--results-from \(inputs.store.folder)`
      """)
  }
}
