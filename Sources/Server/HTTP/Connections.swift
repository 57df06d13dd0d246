import NIOCore

/// The connections of a server, and the limits that they share. Only its event loop touches it.
final class Connections {
  let rules: HTTPRules
  /// Whether the server listens at a loopback address.
  let isPrivate: Bool
  let handler: HTTPServer.Handler
  var listener: (any Channel)?
  private var all: [Connection] = []
  private var isCheckScheduled = false

  init(rules: HTTPRules, isPrivate: Bool, handler: @escaping HTTPServer.Handler) {
    self.rules = rules
    self.isPrivate = isPrivate
    self.handler = handler
  }

  func accept(_ channel: any Channel) throws {
    let connection = Connection(channel, of: self)
    try channel.pipeline.syncOperations.addHandlers([connection] + connection.reader.handlers())
    all.append(connection)
  }

  func closeAll() {
    listener = nil
    for connection in all { connection.close() }
    all = []
  }

  /// Has the limits checked after the events that are being handled.
  func noteChange() {
    guard !isCheckScheduled, let listener else { return }
    isCheckScheduled = true
    listener.eventLoop.assumeIsolated().execute { self.enforceLimits() }
  }

  private func enforceLimits() {
    defer { isCheckScheduled = false }
    while all.reduce(0, { $0 + $1.byteCount }) > rules.bytesMax,
      let oldest = longestWaiting(all.filter { $0.byteCount > 0 })
    {
      oldest.end(HTTPProblem(503, "too many large requests at once; try again"))
    }
    all.removeAll(where: \.isOver)
    while all.count > rules.connectionsMax, let oldest = longestWaiting(all) {
      oldest.close()
      all.removeAll(where: \.isOver)
    }
    // While all connections are being served, new ones wait in the listen backlog.
    let hasRoom = all.count < rules.connectionsMax || all.contains { $0.waiting != nil }
    try? listener?.syncOptions?.setOption(.autoRead, value: hasRoom)
  }

  /// The connection whose client has kept the server waiting longest.
  private func longestWaiting(_ connections: [Connection]) -> Connection? {
    connections.compactMap { connection in connection.waiting.map { (connection, $0.since) } }
      .min { $0.1 < $1.1 }?.0
  }
}
