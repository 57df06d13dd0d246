import ComdPlatform
import Foundation

/// A local OpenAI-compatible server with scripted responses, valid or invalid.
public final class ScriptedServer: Sendable {
  public enum Response: Sendable {
    case json(String, status: Int = 200, headers: [String] = [])
    /// Sends this string as the entire reply, then closes the connection.
    case raw(String)
    /// A reply with this body, which may be binary.
    case data([UInt8], headers: [String])
    /// Closes the connection after this many bytes of the body.
    case part(Int, of: [UInt8], status: Int)
    /// Closes the connection without a reply.
    case cut
    /// An infinite body.
    case endless
    indirect case late(Duration, Response)
  }

  public typealias Script = @Sendable (_ number: Int, _ body: String) -> Response

  public let port: UInt16
  public var url: String { "http://127.0.0.1:\(port)/v1" }
  private let listener: Int32
  private let script: Script
  private struct State {
    var requests: [String] = []
    var connections: Set<Int32> = []
    var atOnce = 0
    var mostAtOnce = 0
    var isClosed = false
  }
  private let state = Mutex(State())

  /// Returns copies, because ThreadSanitizer cannot track the release of shared storage.
  public var requests: [String] { state.withLock { $0.requests.map { $0 } } }
  /// The requests, without the client's checks.
  public var questions: [String] { requests.filter { !$0.contains("Hello") } }
  public var mostAtOnce: Int { state.withLock { $0.mostAtOnce } }

  /// - Parameter port: 0 picks a free port.
  public init(port wanted: UInt16 = 0, _ script: @escaping Script) throws {
    self.script = script
    let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var yes: Int32 = 1
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = wanted.bigEndian
    address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
    var size = socklen_t(MemoryLayout<sockaddr_in>.size)
    let isBound = withUnsafeMutablePointer(to: &address) { pointer in
      pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        bind(listener, $0, size) == 0 && listen(listener, 512) == 0
          && getsockname(listener, $0, &size) == 0
      }
    }
    guard isBound else { throw CocoaError(.fileWriteUnknown) }
    self.listener = listener
    port = UInt16(bigEndian: address.sin_port)
    Thread.detachNewThread { [self] in
      while true {
        let connection = accept(listener, nil, nil)
        if connection < 0 {
          return state.withLock { state in
            state.isClosed = true
            _ = Glibc.close(listener)
          }
        }
        Thread.detachNewThread { self.serve(connection) }
      }
    }
  }

  public func close() {
    state.withLock { state in
      // The accepting thread then closes the listener, and its descriptor may be reused.
      if !state.isClosed { shutdown(listener, Int32(SHUT_RDWR)) }
      state.isClosed = true
      for connection in state.connections { shutdown(connection, Int32(SHUT_RDWR)) }
    }
  }

  private func serve(_ connection: Int32) {
    state.withLock { _ = $0.connections.insert(connection) }
    defer {
      state.withLock { _ = $0.connections.remove(connection) }
      _ = Glibc.close(connection)
    }
    var bytes: [UInt8] = []
    while let body = readRequest(connection, &bytes) {
      let number = state.withLock { state in
        state.requests.append(body)
        state.atOnce += 1
        state.mostAtOnce = max(state.mostAtOnce, state.atOnce)
        return state.requests.count
      }
      let continues = answer(script(number, body), connection)
      state.withLock { $0.atOnce -= 1 }
      if !continues { return }
    }
  }

  /// The next request's body, or the head of a GET in lower case; nil once the connection ends.
  private func readRequest(_ connection: Int32, _ bytes: inout [UInt8]) -> String? {
    var chunk = [UInt8](repeating: 0, count: 65_536)
    while true {
      if let end = bytes.firstRange(of: Array("\r\n\r\n".utf8)) {
        let head = String(decoding: bytes[..<end.lowerBound], as: UTF8.self).lowercased()
        let length = head.split(separator: "\r\n").first { $0.hasPrefix("content-length:") }
          .flatMap { Int($0.dropFirst(15).trimmingCharacters(in: .whitespaces)) }
        let last = end.upperBound + (length ?? 0)
        if bytes.count >= last {
          defer { bytes.removeFirst(last) }
          if head.hasPrefix("get ") { return head }
          return String(decoding: bytes[end.upperBound..<last], as: UTF8.self)
        }
      }
      let count = read(connection, &chunk, chunk.count)
      if count <= 0 { return nil }
      bytes += chunk[..<count]
    }
  }

  /// - Returns: whether the connection stays open.
  private func answer(_ response: Response, _ connection: Int32) -> Bool {
    switch response {
    case .json(let body, let status, let headers):
      let lines =
        ["HTTP/1.1 \(status) Status", "Content-Type: application/json"] + headers
        + ["Content-Length: \(body.utf8.count)", "", body]
      return write(lines.joined(separator: "\r\n"), connection)
    case .raw(let text):
      _ = write(text, connection)
      return false
    case .data(let body, let headers):
      let lines = ["HTTP/1.1 200 OK"] + headers + ["Content-Length: \(body.count)", "", ""]
      return write(Array(lines.joined(separator: "\r\n").utf8) + body, connection)
    case .part(let count, let body, let status):
      let head = "HTTP/1.1 \(status) Status\r\nContent-Length: \(body.count)\r\n\r\n"
      _ = write(Array(head.utf8) + body.prefix(count), connection)
      return false
    case .cut: return false
    case .endless:
      let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n"
      guard write(head, connection) else { return false }
      let spaces = String(repeating: " ", count: 1 << 20)
      while write(spaces, connection) {}
      return false
    case .late(let time, let later):
      poll(nil, 0, Int32(time / .milliseconds(1)))
      return answer(later, connection)
    }
  }

  private func write(_ text: String, _ connection: Int32) -> Bool {
    write(Array(text.utf8), connection)
  }

  private func write(_ bytes: [UInt8], _ connection: Int32) -> Bool {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes {
        send(connection, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
      }
      if count <= 0 { return false }
      rest = rest.dropFirst(count)
    }
    return true
  }
}

/// A chat completion response.
public func completion(_ text: String, finish: String = "stop", further: String = "") -> String {
  """
  {"choices": [{"message": {"role": "assistant", "content": "\(text)"}, \
  "finish_reason": "\(finish)"\(further)}], "usage": {"prompt_tokens": 7, "completion_tokens": 2}}
  """
}
