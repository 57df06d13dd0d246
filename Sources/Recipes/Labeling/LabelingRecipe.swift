package import ComdCoordinatorRuntime
import ComdMessages
package import ComdSettings
package import ComdSharedRules
package import ComdSharedSteps
package import ComdStore
package import ComdTask
package import ComdTaskRules

/// Labels a whole folder with few requests, and certifies the labels' agreement with the teacher.
///
/// It is also called again after it has finished: with other images in the folder, other targets or
/// other limits. The student and all answers are kept, and the certificates are continued.
///
/// - Source: the certificate is a confidence sequence, Waudby-Smith & Ramdas 2024.
func labelFolder(_ run: RunContext, _ inputs: RunInputs, _ recipe: LabelingRecipe) async throws
  -> Completion
{
  // 1. A student learns the task, and then never changes: the certificates are about its answers.
  let completion = try await run.once("trained student") {
    try await recipe.trainStudent(run, inputs)
  }
  let student = try await recipe.saveStudent(run, inputs)

  // 2. The student predicts the folder. A later call predicts only the images that are new, for
  // which the run does not enter this phase again.
  try await run.phase(.predicting) {}
  let predictions = try await recipe.predictFolder(student, inputs.preparation.progress)

  // 3. The teacher answers the images on which the student is most likely wrong, and a random
  // sample of the others, until the certificates hold or a limit is reached. Each round is stored
  // before it is asked, so that no sample can be forgotten because of the errors that it has found.
  let rounds = try CertificationRounds(run, inputs, recipe, predictions)
  try await rounds.reopenUnansweredImages()
  var certification = try rounds.resumedCertification()
  try await certification.certify(ask: rounds.askTeacher, save: rounds.save)

  // 4. Each image gets a person's label, or else the teacher's answer, or else the student's.
  try predictions.writeOutput(of: certification, rejected: rounds.rejectedImages, run.store)
  try rounds.listUnansweredImages(of: certification)
  return completion
}

/// A student's answers about every image of the folder, which are too many to keep in memory.
package protocol FolderPredictions: Sendable {
  /// What a certificate needs of them.
  var folder: PredictedFolder { get }

  /// The path of an image below the folder.
  func imageName(at index: Int) throws -> String

  /// Replaces the user's output as a whole.
  ///
  /// - Parameter rejected: the images about which a reviewer has found both answers wrong.
  func writeOutput(
    of certification: FolderCertification, rejected: Set<ContentID>, _ store: RunStore
  ) throws
}

/// The recipe of `comd label`.
package struct LabelingRecipe: TaskBasedRecipe {
  /// Predicts the folder as `comd predict` does, with the student in a model folder.
  package typealias PredictFolder =
    @Sendable (_ student: String, PreparationProgress) async throws -> any FolderPredictions

  let training: TaskRecipe
  let targets: CertificateTargets
  let predictFolder: PredictFolder

  /// - Precondition: the settings have a task.
  package init(
    _ settings: RunSettings, targets: CertificateTargets, predictFolder: @escaping PredictFolder
  ) {
    guard let task = settings.task else { preconditionFailure("labeling needs a task") }
    training = TaskRecipe(task: task, settings: settings)
    self.targets = targets
    self.predictFolder = predictFolder
  }

  package var command: String { "comd label" }

  package var isIncremental: Bool { true }

  package var pinnedFiles: [InputFiles] { training.pinnedFiles }

  package func taskParameters(for settings: RunSettings) -> TaskParameters {
    TaskParameters(labelingAt: targets.agreement, settings)
  }

  package func run(_ run: RunContext, _ inputs: RunInputs) async throws -> Completion {
    try await labelFolder(run, inputs, self)
  }

  /// Only the first student tells how many requests it can save, so a preview counts all images.
  package func plan(_ inputs: PlanInputs) throws -> RecipePlan? {
    guard var plan = try training.plan(inputs) else { return nil }
    plan.requests = [.teacher: plan.pool.records]
    plan.requestsLead = "Asking the teacher about every image would need"
    plan.remark = "Labeling usually takes far fewer requests, and soon estimates how many."
    return plan
  }

  package func complete(_ report: inout RunReport, _ inputs: RunInputs) throws {
    try training.complete(&report, inputs)
  }
}
