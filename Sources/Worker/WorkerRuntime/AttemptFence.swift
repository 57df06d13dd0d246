import ComdMessages
import ComdPlatform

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
