import CComdZeroMQ
import Glibc

/// A libzmq context: its I/O threads and the names of its inproc endpoints.
@safe final class Context {
  let handle: UnsafeMutableRawPointer

  /// - Parameter threads: I/O threads, among which libzmq divides the connections.
  init(threads: Int32 = 1) throws(TransportError) {
    guard let handle = unsafe zmq_ctx_new() else {
      throw .system(call: "zmq_ctx_new", reason: lastReason())
    }
    unsafe self.handle = handle
    _ = unsafe zmq_ctx_set(handle, ZMQ_IO_THREADS, threads)
  }

  /// Waits for at most the sockets' linger time. All sockets must be closed.
  func terminate() {
    // Retry if interrupted by a signal.
    while unsafe zmq_ctx_term(handle) != 0 && zmq_errno() == EINTR {}
  }
}

/// Something that `poll` waits for.
enum Awaited {
  case wakeUp(WakeUp)
  case socket(Socket, readable: Bool, writable: Bool = false)
}

/// Blocks until one of them is ready or the timeout expires; nil waits forever.
func poll(_ awaited: [Awaited], milliseconds: Int?) {
  var items = unsafe awaited.map { item in
    switch item {
    case .wakeUp(let wakeUp):
      unsafe zmq_pollitem_t(
        socket: nil, fd: wakeUp.descriptor, events: Int16(ZMQ_POLLIN), revents: 0)
    case .socket(let socket, let readable, let writable):
      unsafe zmq_pollitem_t(
        socket: socket.handle, fd: 0,
        events: Int16((readable ? ZMQ_POLLIN : 0) | (writable ? ZMQ_POLLOUT : 0)), revents: 0)
    }
  }
  _ = unsafe zmq_poll(&items, Int32(items.count), milliseconds ?? -1)
}

/// The result of an attempt to send.
enum SendOutcome { case sent, wouldBlock, failed }

/// A libzmq socket. It belongs to one thread at a time.
@safe final class Socket {
  let handle: UnsafeMutableRawPointer
  /// Frames up to this size are copied into arrays: cheaper than keeping libzmq's message object.
  private static let smallBytes = 4096
  /// Messages with more frames are dropped; none of ours has as many.
  private static let framesMax = 64

  init(_ context: Context, type: Int32) throws(TransportError) {
    guard let handle = unsafe zmq_socket(context.handle, type) else {
      throw .system(call: "zmq_socket", reason: lastReason())
    }
    unsafe self.handle = handle
  }

  func close() { _ = unsafe zmq_close(handle) }

  func set(_ option: Int32, _ value: Int32) throws(TransportError) {
    try unsafe set(option, to: [value], bytes: MemoryLayout<Int32>.size)
  }

  func set(_ option: Int32, _ text: String) throws(TransportError) {
    try unsafe set(option, to: text, bytes: text.utf8.count)
  }

  private func set(_ option: Int32, to value: UnsafeRawPointer, bytes: Int) throws(TransportError) {
    guard unsafe zmq_setsockopt(handle, option, value, bytes) == 0 else {
      throw .system(call: "zmq_setsockopt \(option)", reason: lastReason())
    }
  }

  func apply(_ limits: SocketLimits) throws(TransportError) {
    try unsafe set(ZMQ_MAXMSGSIZE, to: [Int64(limits.frameBytesMax)], bytes: 8)
    try set(ZMQ_SNDHWM, Int32(clamping: limits.highWaterMark))
    try set(ZMQ_RCVHWM, Int32(clamping: limits.highWaterMark))
    try set(ZMQ_LINGER, limits.linger.milliseconds)
    try notice(silence: limits.silenceMax.milliseconds)
    try set(ZMQ_HANDSHAKE_IVL, limits.handshakeTimeout.milliseconds)
    try set(ZMQ_RECONNECT_IVL, limits.reconnectMin.milliseconds)
    try set(ZMQ_RECONNECT_IVL_MAX, limits.reconnectMax.milliseconds)
    try set(ZMQ_BACKLOG, 1024)
  }

  /// Makes the system probe idle TCP connections and close those that are silent for this long.
  ///
  /// libzmq's own heartbeats are not used: in 4.3.4, the first heartbeat after a connection has
  /// ended aborts the process if messages of that connection are still unread (libzmq issue 4841).
  private func notice(silence milliseconds: Int32) throws(TransportError) {
    let probeSeconds = max(1, milliseconds / 4000)
    try set(ZMQ_TCP_KEEPALIVE, 1)
    try set(ZMQ_TCP_KEEPALIVE_IDLE, probeSeconds)
    try set(ZMQ_TCP_KEEPALIVE_INTVL, probeSeconds)
    try set(ZMQ_TCP_MAXRT, milliseconds)
  }

  /// Sends events to the PAIR socket `monitor`: by default, of accepted and ended connections.
  func monitorConnections(
    with monitor: Socket, kinds: Int32 = ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_ACCEPTED
  ) throws(TransportError) {
    let endpoint = "inproc://monitor"
    guard unsafe zmq_socket_monitor(handle, endpoint, kinds) == 0 else {
      throw .system(call: "zmq_socket_monitor", reason: lastReason())
    }
    try monitor.set(ZMQ_LINGER, 0)
    try monitor.connect(endpoint)
  }

  /// The next event of a monitored socket; nil when there is none.
  ///
  /// libzmq sends the kind (16 bits) and a value (32 bits, here the TCP socket), then the endpoint.
  func receiveEvent() -> (kind: Int32, value: Int32)? {
    while let frames = receive() {
      guard let head = frames.first?.bytes, head.count >= 6 else { continue }
      let value = head[2..<6].reversed().reduce(0 as UInt32) { $0 << 8 | UInt32($1) }
      return (Int32(head[0]) | Int32(head[1]) << 8, Int32(bitPattern: value))
    }
    return nil
  }

  func bind(_ endpoint: String) throws(TransportError) {
    if let address = TCPEndpoint(endpoint), address.host == "*" || address.host.contains(":") {
      // With this option, `*` listens for IPv4, too.
      try set(ZMQ_IPV6, 1)
    }
    // A port of 0 is spelt `*` in libzmq.
    let spelt = endpoint.hasSuffix(":0") ? endpoint.dropLast() + "*" : endpoint[...]
    guard unsafe zmq_bind(handle, String(spelt)) == 0 else {
      throw .bind(endpoint: endpoint, reason: lastReason())
    }
  }

  /// Connects, and reconnects whenever the connection breaks. May take seconds, if the system's
  /// resolver does.
  func connect(_ endpoint: String) throws(TransportError) {
    if let target = TCPEndpoint(endpoint) {
      // libzmq uses either IPv4 or IPv6; it does not choose by the addresses that the name has.
      let address = try? addresses(of: target).first
      try set(ZMQ_IPV6, address?.isIPv6 == true ? 1 : 0)
    }
    guard unsafe zmq_connect(handle, endpoint) == 0 else {
      throw .connect(endpoint: endpoint, reason: lastReason())
    }
  }

  /// Disconnects from the endpoint; does nothing when libzmq has done so already.
  func disconnect(_ endpoint: String) { _ = unsafe zmq_disconnect(handle, endpoint) }

  /// The bound endpoint, with the port that the system chose.
  var boundEndpoint: String {
    var text = [CChar](repeating: 0, count: 256)
    var size = text.count
    _ = unsafe zmq_getsockopt(handle, ZMQ_LAST_ENDPOINT, &text, &size)
    return string(text)
  }

  /// Sends one message atomically, without blocking.
  func send(_ frames: [Frame]) -> SendOutcome {
    for (index, frame) in frames.enumerated() {
      var message = zmq_msg_t()
      guard unsafe frame.prepare(&message) else { return .failed }
      let flags = ZMQ_DONTWAIT | (index < frames.count - 1 ? ZMQ_SNDMORE : 0)
      var result: Int32
      repeat {
        result = unsafe zmq_msg_send(&message, handle, flags)
      } while result < 0
        && zmq_errno() == EINTR
      if result >= 0 { continue }
      let reason = zmq_errno()
      _ = unsafe zmq_msg_close(&message)
      return reason == EAGAIN ? .wouldBlock : .failed
    }
    return .sent
  }

  /// One message with all its frames, or nil when none waits.
  func receive() -> [Frame]? { unsafe receive(inspecting: { _ in }) }

  /// Like `receive()`.
  /// - Parameter inspect: called with every frame's message before it is taken over.
  func receive(inspecting inspect: (UnsafeMutablePointer<zmq_msg_t>) -> Void) -> [Frame]? {
    var frames: [Frame] = []
    while true {
      var message = zmq_msg_t()
      _ = unsafe zmq_msg_init(&message)
      defer { _ = unsafe zmq_msg_close(&message) }
      var result: Int32
      repeat {
        result = unsafe zmq_msg_recv(&message, handle, ZMQ_DONTWAIT)
      } while result < 0
        && zmq_errno() == EINTR
      guard result >= 0 else { return nil }
      unsafe inspect(&message)
      let more = unsafe zmq_msg_more(&message) != 0
      if frames.count <= Socket.framesMax { frames.append(unsafe Socket.frame(&message)) }
      if !more { return frames.count <= Socket.framesMax ? frames : [] }
    }
  }

  private static func frame(_ message: UnsafeMutablePointer<zmq_msg_t>) -> Frame {
    let size = unsafe zmq_msg_size(message)
    guard size <= smallBytes, let data = unsafe zmq_msg_data(message) else {
      return unsafe Frame(taking: message)
    }
    return unsafe Frame(Array(UnsafeRawBufferPointer(start: data, count: size)))
  }
}
