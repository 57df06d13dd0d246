import CComdOpenFiles
import Glibc
import Testing

@testable import ComdWire

@Suite("Unsolicited connections")
struct OpenFilesTests {
  @Test("are accepted by our replacement function, also in libzmq")
  func interposed() throws {
    let library = try #require(unsafe dlopen("libc.so.6", RTLD_NOW))
    for name in ["accept", "accept4"] {
      let used = try #require(unsafe dlsym(nil, name))
      #expect(unsafe used != dlsym(library, name), "\(name)")
    }
  }

  @Test("leave a quarter of all file descriptors to the process itself")
  func reserve() {
    var limit = rlimit()
    unsafe getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    #expect(co_connections_end() <= Int(limit.rlim_cur) * 3 / 4)
    #expect(co_connections_end() >= 512)
  }

  @Test("are closed when many are open and idle, the older half first")
  func silent() throws {
    var (ours, theirs): ([Int32], [Int32]) = ([], [])
    defer { for socket in ours + theirs { close(socket) } }
    for _ in 0..<6 {
      var pair: [Int32] = [0, 0]
      try #require(unsafe socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &pair) == 0)
      ours.append(pair[0])
      theirs.append(pair[1])
    }
    var connections = SilentConnections()
    for socket in ours.dropLast() { connections.accepted(socket) }
    connections.remove(ours[0])
    #expect(theirs.allSatisfy { !isClosed($0) })
    // A descriptor this high indicates how many are in use.
    let high = fcntl(ours[5], F_DUPFD, co_connections_end() - 1)
    try #require(high >= 0)
    ours.append(high)
    connections.accepted(high)
    #expect(theirs.map(isClosed) == [false, true, true, true, false, false])
  }

  private func isClosed(_ socket: Int32) -> Bool {
    var byte: UInt8 = 0
    return unsafe recv(socket, &byte, 1, Int32(MSG_DONTWAIT)) == 0
  }
}
