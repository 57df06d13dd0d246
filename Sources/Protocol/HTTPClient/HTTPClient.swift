import CCurl
package import Foundation
import Locks

/// A server's reply to a request.
package struct HTTPReply: Sendable {
  /// The final URL, after redirects.
  package var address: String
  package var status: Int
  /// The header `Retry-After`.
  package var retryAfter: String?
  /// The target of a redirect that was not followed.
  package var location: String?
  package var data: Data

  package init(
    address: String, status: Int, retryAfter: String? = nil, location: String? = nil, data: Data
  ) {
    (self.address, self.status, self.data) = (address, status, data)
    (self.retryAfter, self.location) = (retryAfter, location)
  }
}

/// Why a request got no reply, with libcurl's message.
package struct HTTPFailure: Error, CustomStringConvertible {
  package enum Kind { case away, cut, late, unreadable, wrong }
  package var kind: Kind
  package var description: String
  /// Whether the server's TLS certificate is not trusted.
  package var isDistrust: Bool { kind == .wrong && description.contains("certificate") }
}

private let redirectionsMax = 5
private let replyBytesMax = 16 << 20

/// The CA certificates from the files that these standard environment variables name.
private let trustedAuthorities: Data = {
  let names = ["SSL_CERT_FILE", "CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE"]
  let files = Set(names.compactMap { ProcessInfo.processInfo.environment[$0] }).sorted()
  return Data(files.compactMap { FileManager.default.contents(atPath: $0) }.joined(separator: [10]))
}()

/// Posts JSON to a server. Each request has its own thread and connection: their cost is negligible
/// next to a model's latency.
///
/// - Parameters:
///   - key: the API key, sent as a bearer token. It is redacted from the reply; see `KeyFilter`.
///   - limit: the timeout for the whole reply.
/// - Throws: `HTTPFailure`, or `CancellationError` as soon as the task is cancelled.
package func post(
  _ address: String, key: String?, _ body: Data, within limit: Duration
) async throws -> HTTPReply {
  var address = address
  var redirections = 0
  while true {
    let exchange = Exchange(address, key: key, body, within: limit)
    let reply = try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { continuation in
        exchange.begin(continuation)
        Thread.detachNewThread { exchange.perform() }
      }
    } onCancel: {
      exchange.cancel()
    }
    guard let next = reply.location, mayFollow(next, from: address),
      redirections < redirectionsMax
    else { return reply }
    address = next
    redirections += 1
  }
}

/// Whether a redirect leads to the same server, or to HTTPS on the same host. Following any other
/// redirect would let a server reach hosts that only this machine can (SSRF).
package func mayFollow(_ next: String, from address: String) -> Bool {
  guard let old = URL(string: address), let new = URL(string: next),
    new.host?.lowercased() == old.host?.lowercased()
  else { return false }
  return new.scheme == "https" || (new.scheme == old.scheme && new.port == old.port)
}

@safe private final class Exchange: Sendable {
  private let address: String
  private let key: String?
  private let body: Data
  private let limit: Duration
  private let continuation = Mutex<CheckedContinuation<HTTPReply, any Error>?>(nil)
  /// Polled by libcurl.
  private nonisolated(unsafe) let isCancelled: UnsafeMutablePointer<Int32>

  init(_ address: String, key: String?, _ body: Data, within limit: Duration) {
    (self.address, self.key, self.body, self.limit) = (address, key, body, limit)
    unsafe isCancelled = .allocate(capacity: 1)
    unsafe isCancelled.initialize(to: 0)
  }

  deinit { unsafe isCancelled.deallocate() }

  func begin(_ new: CheckedContinuation<HTTPReply, any Error>) {
    continuation.withLock { $0 = new }
    if Task.isCancelled { cancel() }
  }

  func cancel() {
    unsafe comd_http_cancel(isCancelled)
    end(.failure(CancellationError()))
  }

  private func end(_ result: Result<HTTPReply, any Error>) {
    let waiting = continuation.withLock { continuation in
      defer { continuation = nil }
      return continuation
    }
    waiting?.resume(with: result)
  }

  /// Blocks until there is a reply.
  func perform() {
    var reply = unsafe comd_http_reply()
    let ending = unsafe withRequest(address, key: key, body, within: limit) {
      unsafe comd_http_post(&$0, isCancelled, &reply)
    }
    defer { unsafe comd_http_free(&reply) }
    // The only place where text from a server enters the program.
    let filter = KeyFilter(key)
    let words = filter.cleaned(unsafe text(&reply.error))
    switch ending {
    case COMD_HTTP_REPLY:
      let data = unsafe reply.data.map { unsafe Data(bytes: $0, count: reply.count) } ?? Data()
      let retryAfter = unsafe text(&reply.retry_after)
      let location = filter.cleaned(unsafe text(&reply.location))
      end(
        .success(
          HTTPReply(
            address: filter.cleaned(address), status: unsafe reply.status,
            retryAfter: retryAfter.isEmpty ? nil : retryAfter,
            location: location.isEmpty ? nil : location, data: filter.cleaned(data))))
    case COMD_HTTP_CUT: end(.failure(HTTPFailure(kind: .cut, description: words)))
    case COMD_HTTP_LATE: end(.failure(HTTPFailure(kind: .late, description: words)))
    case COMD_HTTP_UNREADABLE:
      end(.failure(HTTPFailure(kind: .unreadable, description: words)))
    case COMD_HTTP_WRONG: end(.failure(HTTPFailure(kind: .wrong, description: words)))
    default: end(.failure(HTTPFailure(kind: .away, description: words)))
    }
  }
}

/// - Parameter limit: the timeout; zero for none.
private func withRequest(
  _ address: String, key: String?, _ body: Data, within limit: Duration,
  _ send: (inout comd_http_request) -> comd_http_end
) -> comd_http_end {
  let authorization =
    key.map { "Authorization: " + ($0.hasPrefix("Basic ") ? $0 : "Bearer \($0)") } ?? ""
  return unsafe address.withCString { url in
    unsafe authorization.withCString { authorization in
      unsafe body.withUnsafeBytes { bytes in
        unsafe trustedAuthorities.withUnsafeBytes { trusted in
          var request = unsafe comd_http_request(
            url: url, authorization: authorization, body: bytes.baseAddress, count: bytes.count,
            trusted: trusted.baseAddress, trusted_count: trusted.count,
            bytes_max: replyBytesMax, seconds_max: Int(limit.components.seconds))
          return unsafe send(&request)
        }
      }
    }
  }
}

/// Downloads a small document; blocks for at most a minute. The key is redacted; see `KeyFilter`.
package func httpGet(_ address: String, key: String?) throws -> (status: Int, data: Data) {
  var data = Data()
  let status = try httpGet(address, key: key, from: 0, within: .seconds(60)) { _, chunk in
    data += chunk
    return data.count <= replyBytesMax
  }
  return (status, KeyFilter(key).cleaned(data))
}

/// Downloads a file in chunks; blocks as long as bytes keep arriving.
///
/// - Parameters:
///   - offset: the first byte to download. The server has honored it if the status is 206.
///   - receive: return false to abort the request with an error.
/// - Returns: the status.
package func httpGet(
  _ address: String, key: String?, from offset: Int, within limit: Duration = .zero,
  receive: @escaping (_ status: Int, _ chunk: Data) -> Bool
) throws -> Int {
  var reply = unsafe comd_http_reply()
  var receive = receive
  let sink: comd_http_sink = { context, status, bytes, count in
    guard let context = unsafe context, let bytes = unsafe bytes else { return true }
    return unsafe context.load(as: ((Int, Data) -> Bool).self)(
      status, Data(bytes: bytes, count: count))
  }
  let ending = unsafe withUnsafeMutablePointer(to: &receive) { context in
    unsafe withRequest(address, key: key, Data(), within: limit) {
      unsafe comd_http_get(&$0, offset, sink, context, &reply)
    }
  }
  if ending == COMD_HTTP_REPLY { return unsafe reply.status }
  throw HTTPFailure(kind: .away, description: KeyFilter(key).cleaned(unsafe text(&reply.error)))
}

/// The string in a NUL-terminated character array.
private func text<Characters>(_ characters: inout Characters) -> String {
  unsafe withUnsafeBytes(of: &characters) { bytes in
    unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
  }
}
