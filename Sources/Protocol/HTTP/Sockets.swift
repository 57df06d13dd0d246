import Foundation

// The system calls that a server needs. All are non-blocking.

/// `POLLRDHUP`: the peer has closed its side of the connection.
let pollPeerLeft: Int32 = 0x2000

/// - Parameter host: an IP address of this machine.
func openListener(_ host: String, _ port: UInt16) throws(HTTPServer.ListenError) -> Int32 {
  func failure(_ reason: String) -> HTTPServer.ListenError {
    .init(description: "cannot listen on \(host), port \(port): \(reason)")
  }
  var wanted = unsafe addrinfo()
  unsafe wanted.ai_flags = AI_NUMERICHOST
  unsafe wanted.ai_socktype = Int32(SOCK_STREAM.rawValue)
  var found: UnsafeMutablePointer<addrinfo>?
  guard unsafe getaddrinfo(host, "\(port)", &wanted, &found) == 0,
    let address = unsafe found?.pointee
  else { throw failure("not an IP address") }
  defer { unsafe freeaddrinfo(found) }
  let listener = unsafe socket(address.ai_family, address.ai_socktype, 0)
  prepare(listener)
  var yes: Int32 = 1
  unsafe setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
  let listens =
    unsafe bind(listener, address.ai_addr, address.ai_addrlen) == 0
    && listen(listener, SOMAXCONN) == 0
  if listens { return listener }
  let reason = unsafe String(cString: strerror(errno))
  close(listener)
  throw failure(reason)
}

/// Makes the descriptor non-blocking and close-on-exec.
private func prepare(_ descriptor: Int32) {
  _ = fcntl(descriptor, F_SETFL, O_NONBLOCK)
  _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
}

func portNumber(of listener: Int32) -> UInt16 {
  var address = sockaddr_in6()
  var size = socklen_t(MemoryLayout<sockaddr_in6>.size)
  unsafe withUnsafeMutablePointer(to: &address) { pointer in
    unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
      _ = unsafe getsockname(listener, $0, &size)
    }
  }
  // The port is at the same offset in an IPv4 address.
  return UInt16(bigEndian: address.sin6_port)
}

/// - Returns: a connection with the address of the other end; nil if there is none.
func acceptConnection(_ listener: Int32) -> (descriptor: Int32, peer: String)? {
  var address = sockaddr_storage()
  var size = socklen_t(MemoryLayout<sockaddr_storage>.size)
  var name = [CChar](repeating: 0, count: Int(NI_MAXHOST))
  let descriptor = unsafe withUnsafeMutablePointer(to: &address) { pointer in
    unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
      let descriptor = unsafe accept(listener, address, &size)
      if descriptor >= 0 {
        unsafe getnameinfo(address, size, &name, socklen_t(name.count), nil, 0, NI_NUMERICHOST)
      }
      return descriptor
    }
  }
  if descriptor < 0 { return nil }
  prepare(descriptor)
  // Streamed events are small and must be sent without delay.
  var yes: Int32 = 1
  unsafe setsockopt(
    descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &yes, socklen_t(MemoryLayout<Int32>.size))
  let bytes = name.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
  return (descriptor, String(decoding: bytes, as: UTF8.self))
}
