public import Foundation

public struct HTTPResponse: Sendable {
  public enum Body: Sendable {
    case whole(Data)
    /// Each part is sent as soon as it is available. An error closes the connection, so that the
    /// client cannot mistake a truncated body for a complete one.
    case stream(AsyncThrowingStream<[UInt8], any Error>)
  }

  public var status: Int
  public var fields: [String: String]
  public var body: Body

  public init(status: Int = 200, fields: [String: String], body: Body) {
    self.status = status
    self.fields = fields
    self.body = body
  }

  init(_ problem: HTTPProblem) {
    self.init(
      status: problem.status, fields: ["Content-Type": "text/plain; charset=utf-8"],
      body: .whole(Data("comd: \(problem.message)\n".utf8)))
    if status == 405 { fields["Allow"] = "GET, POST" }
  }

  /// The status line and the headers, and the body unless it is streamed.
  func beginning(to head: RequestHead?) -> [UInt8] {
    var lines = ["HTTP/1.1 \(status) \(status < 400 ? "OK" : "Error")"]
    lines += fields.sorted { $0.key < $1.key }.map { "\($0): \($1)" }
    if head?.isKeptOpen != true { lines.append("Connection: close") }
    switch body {
    case .whole(let data):
      lines += ["Content-Length: \(data.count)", "", ""]
      return Array(lines.joined(separator: "\r\n").utf8) + data
    case .stream:
      // HTTP/1.0 has no chunks: there the end of the connection is the end of the body.
      if head?.isOldVersion != true { lines.append("Transfer-Encoding: chunked") }
      return Array((lines + ["", ""]).joined(separator: "\r\n").utf8)
    }
  }

  /// Passes the bytes of the response to `send` as they become available.
  ///
  /// - Returns: false if a stream failed or was cancelled.
  func write(to head: RequestHead, _ send: ([UInt8]) -> Void) async -> Bool {
    send(beginning(to: head))
    guard case .stream(let parts) = body else { return true }
    do {
      for try await part in parts where !part.isEmpty { send(Self.chunk(part, to: head)) }
      // A stream ends without an error when its task is cancelled.
      try Task.checkCancellation()
    } catch {
      return false
    }
    send(Self.chunk([], to: head))
    return true
  }

  /// Encodes a part of a stream as a chunk; an empty chunk ends the stream.
  private static func chunk(_ part: [UInt8], to head: RequestHead) -> [UInt8] {
    if head.isOldVersion { return part }
    return Array("\(String(part.count, radix: 16))\r\n".utf8) + part + Array("\r\n".utf8)
  }
}
