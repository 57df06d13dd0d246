import ComdPlatform

/// A bounded queue from a socket's thread to one consumer.
///
/// Nothing is dropped: when it is full, the socket is not read until the consumer has taken half.
public final class Mailbox<Element: Sendable>: Sendable {
  private struct State {
    var items: [(element: Element, bytes: Int)] = []
    /// The first item not taken yet; taken ones are removed in bulk.
    var first = 0
    var bytes = 0
    var closed = false
    var wasFull = false
    var waiter: CheckedContinuation<Void, Never>?

    var count: Int { items.count - first }
  }
  private let state = Mutex(State())
  private let messagesMax: Int
  private let bytesMax: Int
  /// Wakes the socket's thread when there is space again.
  private let wakeUp: WakeUp

  init(_ limits: SocketLimits, wakeUp: WakeUp) {
    messagesMax = limits.inboxMessagesMax
    bytesMax = limits.inboxBytesMax
    self.wakeUp = wakeUp
  }

  /// The next element, in order; nil when the socket was closed and all were taken, or the task
  /// was cancelled.
  public func next() async -> Element? { await nextBatch(max: 1).first }

  /// Up to `max` queued elements, in order; waits until there is at least one. Empty when the
  /// socket was closed and all were taken, or the task was cancelled.
  public func nextBatch(max: Int) async -> [Element] {
    precondition(max > 0, "a batch of at least one expected")
    while true {
      if let batch = take(max) { return batch }
      if Task.isCancelled { return [] }
      await withTaskCancellationHandler {
        await withCheckedContinuation { continuation in wait(with: continuation) }
      } onCancel: {
        wake()
      }
    }
  }

  /// - Returns: nil when nothing is queued yet.
  private func take(_ max: Int) -> [Element]? {
    let (batch, wake): ([Element]?, Bool) = state.withLock { state in
      let count = Swift.min(max, state.count)
      guard count > 0 else { return (state.closed ? [] : nil, false) }
      let taken = state.first..<state.first + count
      let batch = state.items[taken].map(\.element)
      state.bytes -= state.items[taken].reduce(0) { $0 + $1.bytes }
      state.first += count
      if state.first == state.items.count || state.first > 4096 {
        state.items.removeFirst(state.first)
        state.first = 0
      }
      let room = state.count <= messagesMax / 2 && state.bytes <= bytesMax / 2
      let wake = state.wasFull && room
      if wake { state.wasFull = false }
      return (batch, wake)
    }
    if wake { wakeUp.signal() }
    return batch
  }

  private func wait(with continuation: CheckedContinuation<Void, Never>) {
    let ready = state.withLock { state in
      // A cancelled task must not wait: its handler may have run before this.
      if state.count > 0 || state.closed || Task.isCancelled { return true }
      precondition(state.waiter == nil, "a mailbox has one consumer")
      state.waiter = continuation
      return false
    }
    if ready { continuation.resume() }
  }

  private func wake() { state.withLock { $0.waiter.take() }?.resume() }

  // From the socket's thread.

  /// Whether the socket may be read; if not, its thread is woken once there is space.
  func hasRoom() -> Bool {
    state.withLock { state in
      let full = state.count >= messagesMax || state.bytes >= bytesMax
      if full { state.wasFull = true }
      return !full
    }
  }

  /// Appends all elements, even beyond the limit: the socket's thread checks `hasRoom` before it
  /// reads a batch.
  func put(_ elements: [(element: Element, bytes: Int)]) {
    guard !elements.isEmpty else { return }
    let waiter = state.withLock { state in
      state.items += elements
      state.bytes += elements.reduce(0) { $0 + $1.bytes }
      return state.waiter.take()
    }
    waiter?.resume()
  }

  func close() {
    state.withLock { $0.closed = true }
    wake()
  }
}
