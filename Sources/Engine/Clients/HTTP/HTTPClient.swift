import CComdCurl
import ComdPlatform
package import Foundation

/// A server's reply to a request.
package struct HTTPReply: Sendable {
  /// The final URL, after redirects, without secrets.
  package var address: String
  package var status: Int
  /// The header `Retry-After`.
  package var retryAfter: String?
  /// The header `RateLimit`.
  package var rateLimit: String?
  /// The target of a redirect that was not followed, without secrets.
  package var location: String?
  package var data: Data
}

/// Why a request got no reply, with libcurl's message.
package struct HTTPFailure: Error, CustomStringConvertible {
  package enum Kind { case away, cut, late, unreadable, wrong, untrustedCertificate }
  package var kind: Kind
  package var description: String
}

private let redirectionsMax = 5
private let replyBytesMax = 16 << 20

/// The CA certificates from the files that these standard environment variables name.
private let trustedAuthorities: Data = {
  let names = ["SSL_CERT_FILE", "CURL_CA_BUNDLE", "REQUESTS_CA_BUNDLE"]
  let files = Set(names.compactMap { ProcessInfo.processInfo.environment[$0] }).sorted()
  return Data(files.compactMap { FileManager.default.contents(atPath: $0) }.joined(separator: [10]))
}()

/// libcurl quotes a proxy's URL in some errors, and a proxy may quote its password.
private let proxySecrets = ProcessInfo.processInfo.environment
  .filter { ["http_proxy", "https_proxy", "all_proxy"].contains($0.key.lowercased()) }
  .values.map { (url: $0, redacted: RedactedURL($0)) }.filter { !$0.redacted.secrets.isEmpty }

/// A request's URL and credentials. A login in the URL becomes basic authentication, and takes the
/// place of the key.
private struct Destination {
  var url: String
  let key: String?
  private let redacted: RedactedURL

  init(_ address: String, key: String?) {
    redacted = RedactedURL(address)
    url = redacted.withoutLogin
    self.key = redacted.login.map { "Basic " + Data($0.utf8).base64EncodedString() } ?? key
  }

  /// The filter for a reply's body. What only might be a secret is not removed from a successful
  /// reply: that would alter answers.
  ///
  /// - Parameter route: a part of the URL that is known to have no secret.
  func filter(status: Int, route: String = "") -> KeyFilter {
    let urls = [redacted] + proxySecrets.map(\.redacted)
    let secrets = urls.flatMap { status == 200 ? $0.credentials : $0.secrets }
    let harmless = route.isEmpty ? [] : RedactedURL("http://host" + route).secrets
    return KeyFilter(key, others: secrets.filter { !harmless.contains($0) })
  }

  func shown(_ url: String) -> String {
    KeyFilter(key).cleaned((url == redacted.withoutLogin ? redacted : RedactedURL(url)).description)
  }

  func failure(_ ending: comd_http_end, _ message: String) -> HTTPFailure {
    let kind: HTTPFailure.Kind =
      switch ending {
      case COMD_HTTP_CUT: .cut
      case COMD_HTTP_LATE: .late
      case COMD_HTTP_UNREADABLE: .unreadable
      case COMD_HTTP_WRONG: .wrong
      case COMD_HTTP_UNTRUSTED: .untrustedCertificate
      default: .away
      }
    let text = proxySecrets.reduce(message) { $0.replacing($1.url, with: $1.redacted.description) }
    return HTTPFailure(kind: kind, description: filter(status: 0).cleaned(text))
  }
}

/// Posts JSON to a server. Each request has its own thread and connection: their cost is negligible
/// next to a model's latency.
///
/// - Parameters:
///   - key: the API key, sent as a bearer token. It and the URL's secrets are redacted from the
///     reply; see `KeyFilter`.
///   - limit: the timeout for the whole reply.
/// - Throws: `HTTPFailure`, or `CancellationError` as soon as the task is cancelled.
package func post(
  _ address: String, key: String?, _ body: Data, within limit: Duration
) async throws -> HTTPReply {
  var destination = Destination(address, key: key)
  var redirections = 0
  while true {
    let exchange = Exchange()
    var reply = try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { continuation in
        exchange.begin(continuation)
        Thread.detachNewThread { [destination] in
          exchange.post(body, to: destination, within: limit)
        }
      }
    } onCancel: {
      exchange.cancel()
    }
    guard let next = reply.location, mayFollow(next, from: destination.url),
      redirections < redirectionsMax
    else {
      reply.location = reply.location.map {
        destination.filter(status: 0).cleaned(destination.shown($0))
      }
      return reply
    }
    destination.url = next
    redirections += 1
  }
}

/// Whether a redirect leads to the same server, or to its host's HTTPS port. Any other would send
/// the API key to another server, or reach hosts that only this machine can (SSRF).
package func mayFollow(_ next: String, from address: String) -> Bool {
  guard let old = URL(string: address), let new = URL(string: next),
    new.host?.lowercased() == old.host?.lowercased()
  else { return false }
  if new.scheme == "https", new.port ?? 443 == 443 { return true }
  return new.port == old.port && (new.scheme == old.scheme || new.scheme == "https")
}

/// One POST, whose caller need not wait for libcurl to notice a cancellation.
private final class Exchange: Sendable {
  /// Nil once the caller has a result, or is cancelled.
  private let continuation = Mutex<CheckedContinuation<HTTPReply, any Error>?>(nil)

  func begin(_ new: CheckedContinuation<HTTPReply, any Error>) {
    continuation.withLock { $0 = new }
    if Task.isCancelled { cancel() }
  }

  func cancel() { end(.failure(CancellationError())) }

  private func end(_ result: Result<HTTPReply, any Error>) {
    continuation.withLock { $0.take() }?.resume(with: result)
  }

  /// Blocks until there is a reply.
  func post(_ body: Data, to destination: Destination, within limit: Duration) {
    var data = Data()
    let receive = { (_: Int, chunk: Data) in
      data += chunk
      return self.continuation.withLock { $0 != nil }
    }
    var (reply, failure) = unsafe perform(destination, within: limit, receive: receive) {
      request, reply in
      unsafe body.withUnsafeBytes {
        unsafe comd_http_post(&request, $0.baseAddress, $0.count, replyBytesMax, &reply)
      }
    }
    if let failure { return end(.failure(failure)) }
    // The only place where text from an endpoint enters the program.
    reply.data = destination.filter(status: reply.status).cleaned(data)
    end(.success(reply))
  }
}

/// Makes one request in this thread.
///
/// - Parameters:
///   - limit: the timeout; zero for none.
///   - receive: gets the body in chunks; returning false aborts the request.
/// - Returns: the reply without its body, whose `location` may still have secrets; and why it is
///   incomplete, if it is.
private func perform(
  _ destination: Destination, within limit: Duration,
  receive: @escaping (_ status: Int, _ chunk: Data) -> Bool,
  _ send: (inout comd_http_request, inout comd_http_reply) -> comd_http_end
) -> (HTTPReply, HTTPFailure?) {
  let authorization =
    destination.key.map { "Authorization: " + ($0.hasPrefix("Basic ") ? $0 : "Bearer \($0)") } ?? ""
  var receive = receive
  let sink: comd_http_sink = { context, status, bytes, count in
    guard let context = unsafe context, let bytes = unsafe bytes else { return true }
    return unsafe context.load(as: ((Int, Data) -> Bool).self)(
      status, Data(bytes: bytes, count: count))
  }
  var reply = comd_http_reply()
  let ending = unsafe withUnsafeMutablePointer(to: &receive) { context in
    unsafe destination.url.withCString { url in
      unsafe authorization.withCString { authorization in
        unsafe trustedAuthorities.withUnsafeBytes { trusted in
          var request = unsafe comd_http_request(
            url: url, authorization: authorization, trusted: trusted.baseAddress,
            trusted_count: trusted.count, seconds_max: Int(limit.components.seconds), sink: sink,
            context: context)
          return unsafe send(&request, &reply)
        }
      }
    }
  }
  let head = HTTPReply(
    address: destination.shown(destination.url), status: reply.status,
    retryAfter: text(&reply.retry_after), rateLimit: text(&reply.rate_limit),
    location: text(&reply.location), data: Data())
  if ending == COMD_HTTP_REPLY { return (head, nil) }
  return (head, destination.failure(ending, text(&reply.error) ?? ""))
}

/// Downloads a small document; blocks. Secrets are redacted; see `KeyFilter`.
///
/// - Parameters:
///   - route: the end of the URL's path, with its query, if the caller has appended it. A commit or
///     a model's name in it looks like a key, but must not be removed from the reply.
///   - staysOnServer: follow only the redirects that `mayFollow` allows.
package func httpGet(
  _ address: String, key: String?, route: String = "", within limit: Duration = .seconds(60),
  staysOnServer: Bool = false
) throws(HTTPFailure) -> HTTPReply {
  var destination = Destination(address, key: key)
  var redirections = 0
  while true {
    var data = Data()
    var (reply, next) = try get(destination, from: 0, limit, limit, follows: !staysOnServer) {
      _, chunk in
      data += chunk
      return data.count <= replyBytesMax
    }
    guard mayFollow(next, from: destination.url), redirections < redirectionsMax else {
      reply.data = destination.filter(status: reply.status, route: route).cleaned(data)
      return reply
    }
    destination.url = next
    redirections = redirections + 1
  }
}

/// Downloads a file in chunks; blocks as long as bytes keep arriving.
///
/// - Parameters:
///   - offset: the first byte to download. The server has honored it if the status is 206.
///   - stall: how long the rate may stay below one kilobyte per second.
///   - receive: return false to abort the request, which is an error if the status is below 400.
/// - Returns: the reply without its body.
package func httpGet(
  _ address: String, key: String?, from offset: Int, stalledFor stall: Duration,
  receive: @escaping (_ status: Int, _ chunk: Data) -> Bool
) throws(HTTPFailure) -> HTTPReply {
  try get(Destination(address, key: key), from: offset, .zero, stall, follows: true, receive).reply
}

/// - Returns: also the target of a redirect that was not followed; empty if there is none.
private func get(
  _ destination: Destination, from offset: Int, _ limit: Duration, _ stall: Duration, follows: Bool,
  _ receive: @escaping (_ status: Int, _ chunk: Data) -> Bool
) throws(HTTPFailure) -> (reply: HTTPReply, location: String) {
  var (reply, failure) = unsafe perform(destination, within: limit, receive: receive) {
    unsafe comd_http_get(&$0, offset, Int(stall.components.seconds), follows, &$1)
  }
  if let failure, reply.status < 400 { throw failure }
  let location = reply.location.take() ?? ""
  return (reply, location)
}

/// The string in a NUL-terminated character array; nil if it is empty.
private func text<Characters>(_ characters: inout Characters) -> String? {
  let text = unsafe withUnsafeBytes(of: &characters) { bytes in
    unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
  }
  return text.isEmpty ? nil : text
}
