/// Limits and timeouts of one socket and its two queues.
public struct SocketLimits: Hashable, Sendable {
  /// A larger frame makes the receiver close the connection.
  public var frameBytesMax = 8 << 20
  /// Messages that libzmq queues for one connection, each way.
  public var highWaterMark = 1000
  /// Received messages that the program has not taken yet. At the limit the socket is not read, and
  /// TCP slows the senders down.
  public var inboxMessagesMax = 10_000
  public var inboxBytesMax = 256 << 20
  /// Messages to send that libzmq has not accepted yet; at the limit `send` throws `.full`.
  public var outboxMessagesMax = 100_000
  public var outboxBytesMax = 256 << 20
  /// The same limit for each connection, so that one slow peer cannot fill the outbox.
  public var outboxMessagesPerPeerMax = 20_000
  /// How long `close` waits for queued messages to be sent.
  public var linger = Duration.seconds(2)
  /// A TCP connection is closed when the other side has acknowledged no data, or its process has
  /// read none while data waits, for this long: its machine or the network has failed.
  public var silenceMax = Duration.seconds(10)
  public var reconnectMin = Duration.milliseconds(100)
  public var reconnectMax = Duration.milliseconds(500)
  public var handshakeTimeout = Duration.seconds(10)

  /// Many small messages.
  public static let control = SocketLimits()
  /// Blob chunks of a few MiB. The limit per peer is low, so that slow peers leave space in the
  /// outbox for others.
  public static let bulk = SocketLimits(
    highWaterMark: 16, inboxMessagesMax: 256, outboxMessagesMax: 1024, outboxBytesMax: 1 << 30,
    outboxMessagesPerPeerMax: 4)
  /// Like `bulk`, between workers. Broken connections are detected sooner, because other workers
  /// have the same blob, and refused ones are retried sooner, because the other worker may not have
  /// this one on its list yet.
  public static let sharing = SocketLimits(
    highWaterMark: 16, inboxMessagesMax: 256, outboxMessagesMax: 1024, outboxBytesMax: 1 << 30,
    outboxMessagesPerPeerMax: 4, linger: .zero, silenceMax: .seconds(5),
    reconnectMax: .milliseconds(200))
  /// Parts of vectors between the members of a mesh. Refused connections are retried soon, because
  /// the other member may not have this one on its list yet. A broken connection loses the messages
  /// in transit, and the coordinator reports lost members anyway, so longer silences are tolerated.
  public static let mesh = SocketLimits(
    frameBytesMax: 4 << 20, highWaterMark: 16, linger: .zero, silenceMax: .seconds(30),
    reconnectMin: .milliseconds(20), reconnectMax: .milliseconds(200))
}

extension Duration {
  /// For libzmq's options; at least 1.
  var milliseconds: Int32 {
    let (seconds, attoseconds) = components
    let milliseconds = seconds * 1000 + attoseconds / 1_000_000_000_000_000
    return Int32(clamping: max(1, milliseconds))
  }
}
