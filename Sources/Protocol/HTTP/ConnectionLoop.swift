import Executors
import Foundation

/// Serves all connections on one thread. It never blocks on a single client: `poll` reports which
/// connections are readable or writable.
struct ConnectionLoop {
  /// Starts the task that replies to a request.
  typealias Reply = (
    _ connection: Int, _ peer: String, RequestHead, _ body: [UInt8]
  ) -> Task<Void, Never>

  private let listener: Int32
  private let rules: HTTPRules
  private let replies: ReplyQueue
  private let reply: Reply
  /// Keyed by numbers that are never reused, since a reply may arrive after its connection closed.
  private var connections: [Int: Connection] = [:]
  private var acceptedCount = 0
  private var buffer = [UInt8](repeating: 0, count: 1 << 16)

  init(listener: Int32, rules: HTTPRules, replies: ReplyQueue, reply: @escaping Reply) {
    (self.listener, self.rules, self.replies, self.reply) = (listener, rules, replies, reply)
  }

  /// Returns when the queue of replies is stopped.
  mutating func run() {
    while let parts = replies.take() {
      for part in parts { connections[part.connection]?.put(part) }
      endOverdue()
      handleNext()
    }
    for connection in connections.values { connection.close() }
  }

  /// Waits until a connection is ready, and handles it.
  private mutating func handleNext() {
    let open = connections.values.filter { !$0.isClosed }
    var polled = open.map { pollfd(fd: $0.descriptor, events: Int16($0.events), revents: 0) }
    polled.append(pollfd(fd: hasRoom ? listener : -1, events: Int16(POLLIN), revents: 0))
    let deadlines = open.compactMap { connection in
      connection.waiting.map { $0.since + rules.patience($0.for) }
    }
    let time = deadlines.min().map { max(.zero, $0 - .now) }
    replies.signal.wait(for: time, beside: &polled)
    for (connection, found) in zip(open, polled) where found.revents != 0 {
      connection.handle(Int32(found.revents), &buffer)
    }
    if polled.last?.revents != 0 { acceptNew() }
  }

  /// Closes connections whose clients are too slow or use too much memory.
  private mutating func endOverdue() {
    for connection in connections.values {
      guard let (awaited, since) = connection.waiting, .now - since >= rules.patience(awaited)
      else { continue }
      connection.end(HTTPProblem(408, "timed out waiting for the rest of the request"))
    }
    while connections.values.reduce(0, { $0 + $1.byteCount }) > rules.bytesMax,
      let number = longestWaiting(where: { $0.byteCount > 0 })
    {
      connections[number]?.end(HTTPProblem(503, "too many large requests at once; try again"))
    }
    for (number, connection) in connections where connection.isOver {
      connections[number] = nil
    }
  }

  /// The number of the connection whose client has kept the server waiting longest.
  private func longestWaiting(where isMeant: (Connection) -> Bool = { _ in true }) -> Int? {
    var oldest: (number: Int, since: ContinuousClock.Instant)?
    for (number, connection) in connections {
      guard let since = connection.waiting?.since, !connection.isClosed, isMeant(connection),
        since < oldest?.since ?? .now
      else { continue }
      oldest = (number, since)
    }
    return oldest?.number
  }

  /// While all connections are being served, new ones wait in the listen backlog.
  private var hasRoom: Bool {
    connections.count < rules.connectionsMax
      || connections.values.contains { $0.waiting != nil && !$0.isClosed }
  }

  private mutating func acceptNew() {
    // Open connections are served in between.
    for _ in 0..<64 where hasRoom {
      // The backlog is empty, or a client has already left: `poll` reports the next one.
      guard let (descriptor, peer) = acceptConnection(listener) else { return }
      acceptedCount += 1
      let (number, reply) = (acceptedCount, reply)
      connections[number] = Connection(descriptor, rules) { reply(number, peer, $0, $1) }
      if connections.count > rules.connectionsMax, let oldest = longestWaiting() {
        connections.removeValue(forKey: oldest)?.close()
      }
    }
  }
}
