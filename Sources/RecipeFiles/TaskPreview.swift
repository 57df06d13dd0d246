import BlobStore
package import CoordinatorRuntime
import Distillation
package import Domain
import Foundation
package import Logging
package import Settings
import Store
package import Tasks

/// Plans a task's run without starting it, so that the teacher can be tried on a few of its images.
/// The answers are stored in the run, which does not ask for them again.
package final class TaskPreview: Sendable {
  package let split: TaskSplit
  /// The teacher's identity in requests.
  package let teacher: Digest
  package let budget: Budget
  private let store: RunStore
  private let fileDigests: FileDigestCache

  /// - Parameters:
  ///   - resultsFrom: as for `CoordinatorService`.
  ///   - isQuiet: the run follows at once, and will log its plan itself.
  /// - Precondition: the settings have a task.
  package init(
    _ settings: ClusterSettings, runFolder: String, resultsFrom: String?, isQuiet: Bool = false,
    log: Logger
  )
    throws
  {
    guard let task = settings.task else { preconditionFailure("a preview needs a task") }
    let io = TaskIO(task: task, settings: settings)
    var own = log
    if isQuiet { own.logLevel = .error }
    let preparation = try Preparation(settings, io: io, runFolder: runFolder, log: own)
    (store, fileDigests) = (preparation.store, preparation.fileDigests)
    if let resultsFrom { try store.inherit(from: resultsFrom, io, log) }
    teacher = try preparation.read().input.teacher
    split = try io.plan(in: store).split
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
