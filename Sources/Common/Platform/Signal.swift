/// Wakes one waiting task. If none is waiting, the next `wait` returns at once.
public final class Signal: Sendable {
  private struct State {
    var isRaised = false
    var waiting: [(id: Int, task: CheckedContinuation<Void, Never>)] = []
    var waits = 0
  }
  private let state = Mutex(State())

  public init() {}

  public func raise() {
    let woken = state.withLock { state -> CheckedContinuation<Void, Never>? in
      if state.waiting.isEmpty {
        state.isRaised = true
        return nil
      }
      return state.waiting.removeFirst().task
    }
    woken?.resume()
  }

  /// Returns when the signal is raised or the task is cancelled.
  public func wait() async {
    let id = state.withLock { state in
      state.waits += 1
      return state.waits
    }
    await withTaskCancellationHandler {
      await withCheckedContinuation { task in
        let mayContinue = state.withLock { state in
          if Task.isCancelled { return true }
          if state.isRaised {
            state.isRaised = false
            return true
          }
          state.waiting.append((id, task))
          return false
        }
        if mayContinue { task.resume() }
      }
    } onCancel: {
      let cancelled = state.withLock { state in
        state.waiting.firstIndex { $0.id == id }.map { state.waiting.remove(at: $0).task }
      }
      cancelled?.resume()
    }
  }
}
