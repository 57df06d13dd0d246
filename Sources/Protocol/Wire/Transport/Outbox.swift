import ComdPlatform

/// A message on its way to the socket's thread.
struct Outgoing: Sendable {
  /// Nil on a client, which has one peer.
  var connection: ConnectionID?
  var frames: [Frame]
  var bytes: Int
}

/// The bounded queue from any thread to a socket's thread.
///
/// Every message that libzmq has not accepted yet counts towards the limits.
final class Outbox: Sendable {
  private struct State {
    var queue: [Outgoing] = []
    var messages = 0
    var bytes = 0
    var perPeer: [ConnectionID: Int] = [:]
    var open: Bool
    var closed = false
    var signalled = false
    var waiters: [UInt64: CheckedContinuation<Void, Never>] = [:]
    var nextWaiter: UInt64 = 0
  }
  private let state: Mutex<State>
  private let limits: SocketLimits
  let wakeUp: WakeUp

  /// - Parameter open: false while there is no connection to send over.
  init(limits: SocketLimits, open: Bool) throws(TransportError) {
    self.limits = limits
    state = Mutex(State(open: open))
    wakeUp = try WakeUp()
  }

  func send(_ frames: [Frame], to connection: ConnectionID?) throws(TransportError) {
    guard !frames.isEmpty else { throw .noFrames }
    if let large = frames.map(\.count).max(), large > limits.frameBytesMax {
      throw .tooLarge(bytes: large, limit: limits.frameBytesMax)
    }
    let bytes = frames.reduce(0) { $0 + $1.count }
    let message = Outgoing(connection: connection, frames: frames, bytes: bytes)
    let wake = try state.withLock { state throws(TransportError) in
      if state.closed { throw .closed }
      if !state.open { throw .notConnected }
      if let limit = exceededLimit(state, bytes: bytes, to: connection) {
        throw .full(limit: limit)
      }
      if let connection { state.perPeer[connection, default: 0] += 1 }
      state.queue.append(message)
      state.messages += 1
      state.bytes += bytes
      defer { state.signalled = true }
      return !state.signalled
    }
    if wake { wakeUp.signal() }
  }

  /// Like `send`, but waits while the outbox is full.
  func sendWaiting(_ frames: [Frame], to connection: ConnectionID?) async throws {
    while true {
      do {
        return try send(frames, to: connection)
      } catch {
        // Swift 6.3.1 crashes on `catch TransportError.full`.
        guard case .full = error else { throw error }
      }
      try Task.checkCancellation()
      await waitForRoom(bytes: frames.reduce(0) { $0 + $1.count }, to: connection)
    }
  }

  private func waitForRoom(bytes: Int, to connection: ConnectionID?) async {
    let number = state.withLock { state in
      state.nextWaiter += 1
      return state.nextWaiter
    }
    await withTaskCancellationHandler {
      await withCheckedContinuation { continuation in
        let ready = state.withLock { state in
          let hasRoom = exceededLimit(state, bytes: bytes, to: connection) == nil
          if Task.isCancelled || state.closed || !state.open || hasRoom { return true }
          state.waiters[number] = continuation
          return false
        }
        if ready { continuation.resume() }
      }
    } onCancel: {
      state.withLock { $0.waiters.removeValue(forKey: number) }?.resume()
    }
  }

  /// The limit that one more message would exceed. An empty outbox accepts any size.
  private func exceededLimit(_ state: State, bytes: Int, to connection: ConnectionID?) -> String? {
    if state.messages >= limits.outboxMessagesMax { return "\(limits.outboxMessagesMax) messages" }
    if state.messages > 0, state.bytes + bytes > limits.outboxBytesMax {
      return "\(limits.outboxBytesMax) bytes"
    }
    if let connection, state.perPeer[connection, default: 0] >= limits.outboxMessagesPerPeerMax {
      return "\(limits.outboxMessagesPerPeerMax) messages to one peer"
    }
    return nil
  }

  /// Refuses all further messages.
  func close() {
    changeAndWake { $0.closed = true }
    wakeUp.signal()
  }

  /// Changes the state, and lets all waiting senders try again.
  private func changeAndWake(_ change: (inout State) -> Void) {
    let waiters = state.withLock { state in
      change(&state)
      defer { state.waiters = [:] }
      return state.waiters
    }
    for waiter in waiters.values { waiter.resume() }
  }

  // From the socket's thread.

  var isClosed: Bool { state.withLock { $0.closed } }

  /// All messages queued since the last call, in order. They count towards the limits until
  /// `settle`.
  func take() -> [Outgoing] {
    state.withLock { state in
      state.signalled = false
      defer { state.queue = [] }
      return state.queue
    }
  }

  /// Stops counting messages that libzmq has accepted or that were dropped.
  func settle(_ messages: [Outgoing]) {
    guard !messages.isEmpty else { return }
    changeAndWake { state in
      for message in messages {
        state.messages -= 1
        state.bytes -= message.bytes
        if let connection = message.connection, let waiting = state.perPeer[connection] {
          state.perPeer[connection] = waiting > 1 ? waiting - 1 : nil
        }
      }
    }
  }

  func open() { state.withLock { $0.open = true } }

  /// Refuses messages until `open`.
  func shut() { changeAndWake { $0.open = false } }
}
