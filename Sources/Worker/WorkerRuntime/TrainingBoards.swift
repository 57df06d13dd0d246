import Domain
import Locks

/// The newest attempt at a step that this worker has seen. Everything that belongs to an older
/// attempt is stale, and a rank that is being computed for one may stop.
///
/// Attempt numbers increase within a training run, and training IDs increase within a run.
package final class AttemptFence: Sendable {
  private let newest = Mutex<(TrainingID, UInt64)>((.pretraining, 0))

  package init() {}

  func advance(to training: TrainingID, attempt: UInt64) {
    newest.withLock { newest in
      if newest < (training, attempt) { newest = (training, attempt) }
    }
  }

  func isVoid(_ training: TrainingID, attempt: UInt64) -> Bool {
    newest.withLock { newest in (training, attempt) < newest }
  }
}

/// This worker's training status, written by `TrainingWorker` and read by the heartbeats while it
/// computes.
final class TrainingStatusBox: Sendable {
  struct Entry: Sendable {
    var training: TrainingID
    var trainingStatus: TrainingStatus
  }
  private let entry = Mutex<Entry?>(nil)

  var current: Entry? { entry.withLock { $0 } }
  func set(_ new: Entry?) { entry.withLock { $0 = new } }
}
