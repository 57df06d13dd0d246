import Foundation

/// Sends systemd a notification such as "READY=1"; does nothing if systemd did not start this
/// process.
///
/// - Source: sd_notify(3): a datagram to the socket named by NOTIFY_SOCKET.
func notifySystemd(_ state: String) {
  guard let name = ProcessInfo.processInfo.environment["NOTIFY_SOCKET"] else { return }
  var address = sockaddr_un()
  address.sun_family = sa_family_t(AF_UNIX)
  // An abstract socket name starts with "@" in the variable, but with a zero byte in the address.
  var path = Array(name.utf8)
  if path.first == UInt8(ascii: "@") { path[0] = 0 }
  let capacity = MemoryLayout.size(ofValue: address.sun_path)
  guard !path.isEmpty, path.count < capacity else { return }
  withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
  let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
  guard descriptor >= 0 else { return }
  defer { close(descriptor) }
  let length = socklen_t(MemoryLayout.size(ofValue: address) - capacity + path.count)
  _ = withUnsafePointer(to: &address) {
    $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
      sendto(descriptor, state, state.utf8.count, 0, address, length)
    }
  }
}
