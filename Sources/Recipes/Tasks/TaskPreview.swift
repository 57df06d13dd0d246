import ComdBlobStore
package import ComdCoordinatorRuntime
import ComdDistillation
package import ComdDomain
import Foundation
package import Logging
package import ComdSettings
import ComdStore
package import ComdTasks

/// Plans a task's run without starting it, so that the teacher can be tried on a few of its images.
/// The answers are stored in the run, which does not ask for them again.
package final class TaskPreview: Sendable {
  package let split: TaskSplit
  /// The teacher's identity in requests.
  package let teacher: Digest
  package let budget: Budget
  package let parameters: TaskParameters
  private let store: RunStore
  private let fileDigests: FileDigestCache

  /// - Parameters:
  ///   - resultsFrom: as for `DistillationProgram`.
  ///   - isQuiet: the run follows at once, and will log its plan itself.
  /// - Precondition: the settings have a task.
  package init(
    _ settings: RunSettings, recipe: any Recipe, runFolder: String, resultsFrom: String?,
    isQuiet: Bool = false,
    log: Logger
  )
    throws
  {
    guard let task = settings.task else { preconditionFailure("a preview needs a task") }
    var own = log
    if isQuiet { own.logLevel = .error }
    let preparation = try Preparation(
      settings, recipe: recipe, in: OpenedRun(folder: runFolder), log: own)
    store = preparation.store
    parameters = preparation.taskParameters
    fileDigests = preparation.fileDigests
    if let resultsFrom { try preparation.importResults(from: resultsFrom, loggingTo: log) }
    let inputs = try RunInputs(preparation)
    teacher = inputs.models.teacher
    let planner = TaskPlanner(task, preparation)
    if try store.hasFixedInputs() {
      let plan = try store.requiredTaskPlan()
      try inputs.checkResumedFiles { planner.hashImages(of: plan) }
      split = plan.split
    } else {
      split = try planner.plan(for: inputs.models.prompted).split
    }
    try fileDigests.save()
    budget = Budget(settings, store: store)
  }

  package func close() { store.close() }

  package func image(_ item: TaskSplit.Item) -> InputImage {
    InputImage(name: item.name, digest: item.digest) { [fileDigests] in
      try fileDigests.content(of: item.digest)
    }
  }
}

/// The fact with a run's `InputTrial`.
package let inputTrialFact = "input_trial"
