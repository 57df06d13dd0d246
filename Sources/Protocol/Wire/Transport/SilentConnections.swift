import CComdOpenFiles
import CComdZeroMQ
import Glibc

/// A server's connections that have not sent anything yet.
///
/// Anyone who can reach the port can open many connections and leave them idle. When accepted
/// connections use most of their descriptor budget, the older half of the silent ones is closed.
/// This always leaves room for a new peer, which authenticates and sends hello within milliseconds.
struct SilentConnections {
  /// Sockets, with numbers that rise in the order in which they were accepted.
  private var since: [Int32: Int] = [:]
  private var accepted = 0

  mutating func accepted(_ descriptor: Int32) {
    accepted += 1
    since[descriptor] = accepted
    guard descriptor >= co_connections_end() / 4 * 3 else { return }
    let oldest = since.sorted { $0.value < $1.value }.prefix((since.count + 1) / 2)
    for (descriptor, _) in oldest {
      // libzmq closes the socket. If another connection has the descriptor by now, that one ends,
      // and its peer reconnects by itself.
      _ = shutdown(descriptor, Int32(SHUT_RDWR))
      since[descriptor] = nil
    }
  }

  /// - Parameter event: a libzmq monitor event; its value is the socket.
  mutating func take(_ event: (kind: Int32, value: Int32)) {
    if event.kind == ZMQ_EVENT_ACCEPTED { accepted(event.value) } else { remove(event.value) }
  }

  mutating func heard(_ message: UnsafeMutablePointer<zmq_msg_t>) {
    if !since.isEmpty { remove(unsafe zmq_msg_get(message, ZMQ_SRCFD)) }
  }

  /// Call when this socket has received data or was closed.
  mutating func remove(_ descriptor: Int32) { since[descriptor] = nil }
}
