import ComdPlatform
import Foundation

/// A connection to a local server, over which a test can send arbitrary bytes.
public actor RawConnection {
  private let executor = ThreadExecutor(label: "connection")
  public nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }
  private let descriptor: Int32
  private var received: [UInt8] = []
  /// The timeout for server replies, in milliseconds.
  private static let waitMax: Int32 = 60_000

  /// - Throws: if no server is listening on the port.
  public init(port: UInt16) throws {
    let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
    let isConnected = withUnsafePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
      }
    }
    self.descriptor = descriptor
    guard isConnected else { throw POSIXError(.ECONNREFUSED) }
  }

  deinit { close(descriptor) }

  /// - Returns: whether all bytes were sent.
  @discardableResult
  public func send(_ bytes: some Sequence<UInt8> & Sendable) -> Bool {
    var rest = Array(bytes)[...]
    while !rest.isEmpty {
      var ready = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
      if poll(&ready, 1, Self.waitMax) != 1 { return false }
      let count = rest.withUnsafeBytes {
        Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
      }
      if count < 0 { return false }
      rest = rest.dropFirst(count)
    }
    return true
  }

  @discardableResult
  public func send(_ text: String) -> Bool { send(Array(text.utf8)) }

  /// Closes the sending side, but keeps reading.
  public func finishSending() { shutdown(descriptor, Int32(SHUT_WR)) }

  /// Reads up to and including `text`, or to the end of the stream if it does not occur.
  public func read(through text: String? = nil) -> String {
    repeat {
      if let text, let found = received.firstRange(of: Array(text.utf8)) {
        return take(found.upperBound)
      }
    } while receive()
    return take(received.count)
  }

  /// The next reply, whose body is delimited by Content-Length; nil if there is none.
  public func reply() -> (status: Int, body: String)? {
    let lines = read(through: "\r\n\r\n").split(separator: "\r\n")
    guard let words = lines.first?.split(separator: " "), words.count > 1,
      let status = Int(words[1])
    else { return nil }
    let length = lines.first { $0.hasPrefix("Content-Length: ") }.flatMap { Int($0.dropFirst(16)) }
    while received.count < length ?? 0 { if !receive() { return nil } }
    return (status, take(length ?? 0))
  }

  private func take(_ count: Int) -> String {
    defer { received.removeFirst(count) }
    return String(decoding: received[..<count], as: UTF8.self)
  }

  /// - Returns: whether any bytes were received.
  private func receive() -> Bool {
    var chunk = [UInt8](repeating: 0, count: 1 << 16)
    var ready = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    guard poll(&ready, 1, Self.waitMax) == 1 else { return false }
    let count = recv(descriptor, &chunk, chunk.count, 0)
    received += chunk[..<max(0, count)]
    return count > 0
  }
}

/// Sends one request over a new connection and returns the reply.
public func exchange(_ request: String, port: UInt16) async throws -> (status: Int, body: String)? {
  let connection = try RawConnection(port: port)
  await connection.send(request)
  return await connection.reply()
}
