import ComdMessages
import ComdWire
import Logging

/// What workers need to fetch blobs from each other.
struct BlobPeering: Sendable {
  var name: String
  /// The endpoint at which other workers fetch from this one; see `TCPEndpoint.host`.
  var endpoint: String
  /// The endpoint at which this worker reaches the coordinator now.
  var coordinator: @Sendable () -> String
  var keys: CurveKeyPair
  /// Workers that may fetch from this one.
  var guests: AllowList
}

/// Connections to the bulk sockets of other workers, opened when they are needed.
struct MemberLinks {
  struct Link: Sendable {
    var source: BlobSource
    var client: MessageClient
    var isConnected = false
    var usedAt: Moment
  }

  /// Connections that are not needed are closed after this time.
  private static let idleMax = Duration.seconds(10)

  private let peering: BlobPeering
  private let log: Logger
  private var links: [String: Link] = [:]

  init(_ peering: BlobPeering, log: Logger) {
    self.peering = peering
    self.log = log
  }

  var isEmpty: Bool { links.isEmpty }

  func isConnected(_ name: String) -> Bool { links[name]?.isConnected == true }

  /// Connects to a worker unless there is a connection already.
  /// - Returns: the new connection, whose events the caller must follow, and the old one that it
  ///   replaces, which the caller must close.
  mutating func connect(to source: BlobSource, at now: Moment) -> (new: Link?, old: Link?) {
    if links[source.name]?.source == source { return (nil, nil) }
    do {
      let link = Link(
        source: source,
        client: try MessageClient(
          endpoint: reachable(source.endpoint, coordinator: peering.coordinator()),
          security: .curve(peering.keys, serverKey: source.publicKey), limits: .sharing),
        usedAt: now)
      return (link, links.updateValue(link, forKey: source.name))
    } catch {
      // The other worker has announced an invalid endpoint.
      log.warning("\(source.name) cannot be reached: \(error)")
      return (nil, nil)
    }
  }

  /// Updates the status of a connection; false if another one has replaced it.
  mutating func note(_ link: Link, isConnected: Bool) -> Bool {
    guard links[link.source.name]?.client === link.client else { return false }
    links[link.source.name]?.isConnected = isConnected
    return true
  }

  /// False if there is no connection.
  mutating func send(_ request: BulkRequest, to name: String, at now: Moment) -> Bool {
    guard let link = links[name], link.isConnected else { return false }
    links[name]?.usedAt = now
    return (try? link.client.send([Frame(encode(request))])) != nil
  }

  /// Removes connections that are idle and not needed, and returns them for the caller to close.
  mutating func takeIdle(at now: Moment, except needed: Set<String>) -> [Link] {
    let idle = links.values.filter {
      now - $0.usedAt >= Self.idleMax && !needed.contains($0.source.name)
    }
    for link in idle { links[link.source.name] = nil }
    return idle
  }

  mutating func takeAll() -> [Link] {
    defer { links = [:] }
    return Array(links.values)
  }
}
