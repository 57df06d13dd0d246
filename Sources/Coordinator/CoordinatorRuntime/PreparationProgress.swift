package import ComdCoordinatorCore
import ComdPlatform

/// The current step, updated by the reading code and shown by `comd status` and the progress line.
package final class PreparationProgress: Sendable {
  private let state = Mutex<(step: PreparationStep, begun: ContinuousClock.Instant)?>(nil)

  package init() {}

  package func begin(_ what: String, unit: String, total: Int? = nil) {
    let step = PreparationStep(what: what, unit: unit, total: total)
    state.withLock { $0 = (step, .now) }
  }

  package func update(_ done: Int, of total: Int? = nil) {
    state.withLock { state in
      guard var changed = state else { return }
      changed.step.done = max(done, changed.step.done)
      if let total { changed.step.total = total }
      state = changed
    }
  }

  /// Increments the completed count; thread-safe.
  package func add(_ count: Int) { state.withLock { $0?.step.done += count } }

  package func end() { state.withLock { $0 = nil } }

  package var current: PreparationStep? {
    state.withLock { state in
      guard var state else { return nil }
      state.step.seconds = (ContinuousClock.now - state.begun) / .seconds(1)
      return state.step
    }
  }
}
