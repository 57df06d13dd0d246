import ComdCoordinatorRuntime
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import Foundation

extension LabelingRecipe {
  /// Distills the task. A classifier is given more answers for as long as they are expected to save
  /// more requests when the folder is certified.
  ///
  /// - Throws: `Budget.End.limit` if a limit is reached before there is a student.
  func trainStudent(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion {
    let task = try await planTask(training.task, run, inputs)
    let forecast = LabelingForecast(task, agreement: targets.agreement, run.progress)
    do {
      return try await training.distill(task, run, batchSize: forecast.batchSize)
    } catch Budget.End.limit(let limit) {
      return .exhausted(afterIteration: try run.store.lastIteration(within: limit))
    }
  }

  /// Writes the trained student into the run's folder, unless it is there.
  ///
  /// - Returns: the student's folder.
  func saveStudent(_ run: RunContext, _ inputs: RunInputs) async throws -> String {
    // From here on, the user may change the images between calls.
    inputs.preparation.fileDigests.forgetChangedFiles()
    try await inputs.begin(run, showing: nil)

    let student = inputs.preparation.folder.student
    if FileManager.default.fileExists(atPath: student + "/" + TaskCard.fileName) { return student }
    try inputs.store.claimStudentFolders()
    let files = try training.finish(inputs.writeReport(), inputs, isRerun: false)
    try StudentFolders(inputs, keepsEdits: false).save(adding: files)
    return student
  }
}

extension TaskParameters {
  /// The parameters for a student whose errors cost requests, and are otherwise harmless. They are
  /// tuned on product photographs and on Caltech-101.
  init(labelingAt agreement: Double, _ settings: RunSettings) {
    self.init(settings)
    let isRefitted = settings.classifier != nil && settings.method.iterations > 1
    selectsBeforeTraining = isRefitted

    // The run starts with a small sample, and leaves the other requests for later.
    hasFixedSize = false
    firstRequests = { images, limit, validation in
      LabelingPlan.firstSample(
        images: images, limit: limit, validation: validation, isRefitted: isRefitted)
    }
    // The folder may have millions of images.
    sampledNames = 4 * LabelingPlan.candidates
    if isRefitted {
      candidateCount = LabelingPlan.candidates
      // The certificate makes a validation set redundant, unless the user has labels, with which it
      // measures accuracy and checks the teacher's calibration.
      let hasLabels = settings.task?.labels.isEmpty == false
      validationSize = { images, limit in
        hasLabels ? min(Verdict.labelsMin, images / 4, limit / 6) : 0
      }
    }

    // The summary of the labels takes the place of the verdict.
    predictsAllImages = true
    printsVerdict = false

    // No accuracy is traded for speed, and the student imitates the teacher that certifies it.
    keepsSelectingEncoder = true
    searchesDepth = false
    mayFollowClassNames = false
    // Cross-validation on selected images makes the heads underconfident about the others.
    sharpeningGain = 0.25
    // The candidates have passed through all layers already, so only a larger folder gains time
    // from early exits. They may use a hundredth of the errors that the certificate allows.
    exitImagesMin = 2 * LabelingPlan.candidates + 1
    exitLossMax = min(exitLossMax, (1 - agreement) / 100)
  }
}
