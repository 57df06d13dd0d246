import ComdCoordinatorCore
import ComdMessages
import ComdWire
import Logging

/// Which worker is on which connection of the control socket. Decodes and checks their messages.
struct WorkerConnections {
  enum Received {
    case message(WorkerMessage, from: WorkerID)
    case disconnected(WorkerID)
    /// What was wrong with a message from the worker of this name.
    case invalid(String, name: String)
    /// A second process has tried to join under the name of an active worker.
    case refused(Note)
  }

  /// Number of invalid messages that were dropped, by worker name.
  private(set) var dropped: [String: Int] = [:]
  private let control: MessageServer
  /// A worker that sent a message this recently on an open connection counts as active. Otherwise
  /// two processes with the same access file would displace each other forever.
  private let silenceAtWork: Duration
  private let log: Logger
  private var connections: [WorkerID: ConnectionID] = [:]
  private var workers: [ConnectionID: WorkerID] = [:]
  /// Each worker's address and the time of its last message, by name.
  private var lastHeard:
    [String: (worker: WorkerID, address: String, at: ContinuousClock.Instant)] = [:]

  init(_ control: MessageServer, silenceAtWork: Duration? = nil, log: Logger) {
    self.control = control
    self.log = log
    self.silenceAtWork = silenceAtWork ?? .milliseconds(1500)
  }

  /// Nil if the event needs no decision.
  mutating func receive(_ event: ServerEvent) -> Received? {
    switch event {
    case .message(let incoming): return receive(incoming)
    case .undeliverable(let connection, _), .closed(let connection):
      return forget(connection).map { .disconnected($0) }
    }
  }

  private mutating func receive(_ incoming: Incoming) -> Received? {
    let name = incoming.peer
    let now = ContinuousClock.now
    var message: WorkerMessage
    do {
      guard incoming.frames.count == 1 else {
        throw ProtocolError.malformed(message: "expected 1 frame, got \(incoming.frames.count)")
      }
      message = try decodeWorkerMessage(incoming.frames[0].bytes)
    } catch {
      return .invalid("from \(name): \(error)", name: name)
    }
    if case .hello(var hello) = message {
      // The key identifies the worker; the name in its message must match.
      guard hello.worker.name == name else {
        return .invalid("from \(name): a hello under the name \(hello.worker.name)", name: name)
      }
      if let other = lastHeard[name], other.worker != hello.worker,
        connections[other.worker] != nil, now - other.at < silenceAtWork
      {
        let refusal = Refusal.nameInUse(at: other.address)
        send(.refused(refusal), on: incoming.connection)
        return .refused(.refused(hello.worker, refusal))
      }
      // Only this process calls endpoints; a remote worker could otherwise take all their jobs.
      hello.served = []
      hello.peerEndpoint = passedOn(hello.peerEndpoint, from: incoming.address)
      message = .hello(hello)
      connections[hello.worker] = incoming.connection
      workers[incoming.connection] = hello.worker
    }
    guard let worker = workers[incoming.connection] else {
      // The worker joined before a restart, or has a new connection: ask for a hello.
      send(.helloWanted, on: incoming.connection)
      return nil
    }
    lastHeard[name] = (worker, incoming.address, now)
    return .message(message, from: worker)
  }

  /// - Returns: the worker, if this was its latest connection.
  private mutating func forget(_ connection: ConnectionID) -> WorkerID? {
    guard let worker = workers.removeValue(forKey: connection), connections[worker] == connection
    else { return nil }
    connections[worker] = nil
    return worker
  }

  /// Counts and logs a worker's invalid message. To keep one worker from flooding the log, only
  /// powers of two are reported after the tenth message.
  ///
  /// - Returns: a line for `comd status`, if it was reported.
  @discardableResult
  mutating func drop(_ what: String, of name: String) -> String? {
    let count = dropped[name, default: 0] + 1
    dropped[name] = count
    guard count <= 10 || count.nonzeroBitCount == 1 else { return nil }
    log.warning("dropped invalid message \(count): \(what)")
    return "dropped an invalid message \(what)" + (count > 1 ? " (\(count) so far)" : "")
  }

  /// A message that cannot be sent is lost; the protocol tolerates the loss of any message.
  func send(_ message: CoordinatorMessage, to worker: WorkerID) {
    if let connection = connections[worker] { send(message, on: connection) }
  }

  private func send(_ message: CoordinatorMessage, on connection: ConnectionID) {
    do {
      for part in message.parts { try control.send([Frame(encode(part))], to: connection) }
    } catch {
      log.debug("failed to send a message: \(error)")
    }
  }
}
