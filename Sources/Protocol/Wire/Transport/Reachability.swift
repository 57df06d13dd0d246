import Glibc

/// Why a host is unreachable, with the system's error message.
public struct Unreachable: Error, Hashable, Sendable, CustomStringConvertible {
  public var description: String
}

/// One of a host's addresses: a `sockaddr` of either family.
struct SocketAddress {
  var family: Int32
  var bytes: [UInt8]
  var isIPv6: Bool { family == AF_INET6 }
}

/// A host's addresses, the best first. A machine that has only IPv4 addresses itself gets no
/// others, and likewise with IPv6. Asks the system's resolver, which may take seconds.
func addresses(of endpoint: TCPEndpoint) throws(Unreachable) -> [SocketAddress] {
  var hints = unsafe addrinfo()
  unsafe hints.ai_family = AF_UNSPEC
  unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
  unsafe hints.ai_flags = AI_ADDRCONFIG
  var found: UnsafeMutablePointer<addrinfo>?
  let code = unsafe getaddrinfo(endpoint.host, "\(endpoint.port)", &hints, &found)
  guard code == 0 else {
    throw Unreachable(description: unsafe String(cString: gai_strerror(code)))
  }
  defer { unsafe freeaddrinfo(found) }
  var addresses: [SocketAddress] = []
  var next = unsafe found
  while let entry = unsafe next?.pointee {
    let bytes = unsafe UnsafeRawBufferPointer(start: entry.ai_addr, count: Int(entry.ai_addrlen))
    addresses.append(unsafe SocketAddress(family: entry.ai_family, bytes: Array(bytes)))
    unsafe next = entry.ai_next
  }
  return addresses
}

/// Tries to connect to all endpoints concurrently over TCP, and closes the connections again.
///
/// Blocks during the DNS lookups, and then for up to `patience`.
/// - Returns: for each endpoint, why the connection failed; nil if it succeeded.
public func unreachable(
  among endpoints: [String], patience: Duration = .seconds(2)
) -> [Unreachable?] {
  var results = endpoints.map { _ in Unreachable?.none }
  var attempts: [(place: Int, attempt: Attempt)] = []
  for (place, endpoint) in endpoints.enumerated() {
    do throws(Unreachable) {
      guard let target = TCPEndpoint(endpoint) else {
        throw Unreachable(description: "not an endpoint like tcp://host:7700")
      }
      guard let address = try addresses(of: target).first else {
        throw Unreachable(description: "the host has no address")
      }
      attempts.append((place, try Attempt(to: address)))
    } catch {
      results[place] = error
    }
  }
  let end = ContinuousClock.now + patience
  for (place, attempt) in attempts {
    results[place] = attempt.result(within: end - ContinuousClock.now, of: patience)
  }
  return results
}

/// A TCP connection that is being made.
private struct Attempt {
  private let descriptor: Int32

  init(to address: SocketAddress) throws(Unreachable) {
    let type = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
    descriptor = socket(address.family, type, 0)
    guard descriptor >= 0 else { throw Unreachable(errno) }
    let result = unsafe address.bytes.withUnsafeBytes { bytes in
      unsafe connect(
        descriptor, bytes.baseAddress?.assumingMemoryBound(to: sockaddr.self),
        socklen_t(bytes.count))
    }
    if result == 0 || errno == EINPROGRESS { return }
    let reason = Unreachable(errno)
    close(descriptor)
    throw reason
  }

  /// Waits for the connection and closes it.
  func result(within left: Duration, of patience: Duration) -> Unreachable? {
    defer { close(descriptor) }
    var waiting = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
    guard unsafe Glibc.poll(&waiting, 1, left.milliseconds) > 0 else {
      return Unreachable(description: "no response within \(patience)")
    }
    var failure: Int32 = 0
    var size = socklen_t(MemoryLayout<Int32>.size)
    _ = unsafe getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &failure, &size)
    return failure == 0 ? nil : Unreachable(failure)
  }
}

extension Unreachable {
  fileprivate init(_ code: Int32) {
    description = unsafe String(cString: strerror(code))
  }
}
