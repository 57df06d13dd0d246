import ComdClients
import ComdCoordinatorRuntime
import ComdLabeling
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation

/// The user's side of one call of `LabelingRecipe`: it predicts their folder, and writes their
/// output.
///
/// It keeps two files in the run's folder. `label/student.jsonl` is an output of `comd predict`,
/// and `label/summary.json` has the last call's `LabelSummary`.
final class LabeledFolder: Sendable {
  /// The student's predictions, of which all that a certificate does not need stays in their file.
  private struct Predictions: FolderPredictions {
    let folder: PredictedFolder
    let lines: StudentLines
    let task: ImageTask
    let student: String
    let skipped: SkippedFiles
    let owner: LabeledFolder

    func imageName(at index: Int) throws -> String { try lines[index].image }

    func writeOutput(
      of certification: FolderCertification, rejected: Set<ContentID>, _ store: RunStore
    ) throws {
      let isHuman = owner.run.settings.hasHumanTeacher
      var summary = LabelSummary(
        certificates: certification.certificates, skipped: skipped, student: student)
      if isHuman { summary.hasHumanTeacher = true }
      let output = LabelOutput(
        certification: certification, lines: lines, task: task, rejected: rejected,
        teacherSource: isHuman ? .human : .teacher)
      try owner.out.replace(owner.run.reporter) { try output.write(counting: &summary, $0) }
      try owner.publish(summary, in: store)
    }
  }

  private let run: Run
  private let out: AnswerOutput
  private let recallClasses: [String]
  private let placement: PredictionPlan.Placement
  private let threads: Int
  private let published = Mutex<LabelSummary?>(nil)

  /// Nil until the output has been written.
  var summary: LabelSummary? { published.withLock { $0 } }

  init(_ labeling: Labeling, predictingOn placement: PredictionPlan.Placement, threads: Int) {
    run = labeling.run
    out = labeling.out
    recallClasses = labeling.targets.recallClasses
    self.placement = placement
    self.threads = threads
  }

  /// Predicts the images that an earlier call has not. See `LabelingRecipe.PredictFolder`.
  func predict(with student: String, _ progress: PreparationProgress) async throws
    -> any FolderPredictions
  {
    guard let (card, task) = try TaskCard.read(inModel: student) else {
      throw ComdError.failed("\(run.folder) has no student; rerun the command")
    }
    defer { progress.end() }
    let device = run.settings.classifier == nil ? run.settings.device : .cpu
    var plan = try PredictionPlan(
      student: student, options: InferenceOptions(threads: threads, device: device), fallback: nil,
      run.reporter.showingProgress(in: progress))
    plan.keepsInvalid = true
    plan.deletedImages = .removeLines
    // Images that were added since the last call get their own certificate, so they are checked by
    // themselves.
    plan.refusesBlankImages = !run.settings.reading.imageOptions.allowsBlankImages
    let images = ImageInputs(folder: run.settings.data.images)
    let file = run.folder + "/label/student.jsonl"
    // A recipe has only one thread, which the tasks that read the images would inherit.
    let skipped = try await withTaskExecutorPreference(globalConcurrentExecutor) { [plan] in
      try await plan.predict(images, to: file, isIntermediate: true, on: placement)
    }

    // The student's confidences are Platt-scaled on the validation set. A frozen classifier was
    // already calibrated by cross-validation, on more images, so its scaling is undone.
    let scaling = card.isFrozenClassifier ? PlattScaling(card.validation) : nil
    let lines = try StudentLines(file, isDocument: task.schema != nil)
    return Predictions(
      folder: try lines.predictions(recallClasses: recallClasses, undoing: scaling), lines: lines,
      task: task, student: student, skipped: skipped, owner: self)
  }

  /// Adds the requests and the cost of all commands on the run, and saves the summary.
  private func publish(_ counted: LabelSummary, in store: RunStore) throws {
    var summary = counted
    // The ledger counts no requests to a local model.
    if let usage = try store.ledger.totals()[.teacher]?.usage {
      let costPerAnswer = try Budget(run.settings.services, store: store).outlook().cost
      summary.requests = usage.requests
      summary.cost = run.settings.endpoints[.teacher]?.price?.cost(of: usage)
      summary.costOfAll = costPerAnswer.map { $0 * Double(counted.images) }
    }
    try write(RunReport.encoder().encode(summary), toFile: run.folder + "/label/summary.json")
    try store.setValue(ReportLead.fact, summary.reportLead)
    published.withLock { [summary] in $0 = summary }
  }
}
