import ComdMessages
import ComdPlatform
import Foundation

/// Sends requests to the Hub, with the access token and with retries.
final class HubConnection: Sendable {
  /// A token, and the variable or file that it is from.
  struct Token {
    var value: String
    var source: String
  }

  /// `huggingface_hub` retries as often, and its delays also double from 1 s to 8 s.
  static let retriesMax = 5
  /// The Hub's rate limits reset every 5 minutes. A longer `Retry-After` is shortened to this.
  private static let waitSecondsMax = 600

  private let endpoint: String
  private let token: Token?
  private let isTokenRejected = Mutex(false)
  /// The delay before the first retry.
  private let pause: Duration
  let onNotice: @Sendable (String) -> Void

  init(
    endpoint: String, token: Token?, pause: Duration,
    onNotice: @escaping @Sendable (String) -> Void
  ) {
    self.endpoint = endpoint
    self.token = token
    self.pause = pause
    self.onNotice = onNotice
  }

  /// The reason to report if the Hub has rejected the token.
  var rejection: HubError.Reason? {
    isTokenRejected.withLock { $0 } ? token.map { .tokenRejected(source: $0.source) } : nil
  }

  /// The reason to report if the Hub denies access to a model that it lists.
  var denial: HubError.Reason { rejection ?? .gated(hasToken: token != nil) }

  /// Makes one attempt. The Hub rejects a revoked token even for public models, so the request is
  /// then repeated without it.
  ///
  /// - Parameters:
  ///   - route: the path below the endpoint, with its query.
  ///   - request: sends a request to a URL with a token.
  func attempt(
    _ route: String, _ request: (_ url: String, _ token: String?) throws(HTTPFailure) -> HTTPReply
  ) -> Result<HTTPReply, HTTPFailure> {
    let base = endpoint.prefix { $0 != "?" }
    let query = endpoint.dropFirst(base.count + 1)
    let separator = route.contains("?") ? "&" : "?"
    let suffix = query.isEmpty ? "" : separator + String(query)
    let url = base.trimmingCharacters(in: ["/"]) + route + suffix
    // A login in the URL takes the token's place in the request.
    let token = rejection == nil && RedactedURL(url).login == nil ? token : nil
    do {
      let reply = try request(url, token?.value)
      guard reply.status == 401, let token else { return .success(reply) }
      isTokenRejected.withLock { $0 = true }
      onNotice("the Hub rejected the token in \(token.source); continuing without it")
      return .success(try request(url, nil))
    } catch {
      return .failure(error)
    }
  }

  /// Downloads a small document.
  ///
  /// - Parameter retries: how often a transient failure is retried.
  /// - Throws: `HubError` if the last attempt also had a transient failure, or no reply.
  func get(
    _ route: String, for name: HubName, within limit: Duration, retries: Int
  ) throws -> HTTPReply {
    var failures = 0
    while true {
      let result = attempt(route) { url, token throws(HTTPFailure) in
        try httpGet(url, key: token, route: route, within: limit)
      }
      if case .success(let reply) = result, !result.isTransient { return reply }
      failures += 1
      guard result.isTransient, failures <= retries else {
        throw HubError(name, .unreachable(result.summary))
      }
      wait(after: result, failures: failures, "\(name): \(result.summary)")
    }
  }

  /// Sleeps before a retry, for at least as long as the server has asked.
  ///
  /// - Parameter failures: the number of consecutive attempts without progress.
  func wait(after result: Result<HTTPReply, HTTPFailure>, failures: Int, _ trouble: String) {
    let reply = try? result.get()
    // As in `RateLimit: "api";r=0;t=55`: no requests remain, and the limit resets in 55 s.
    let reset = reply?.rateLimit?.firstMatch(of: /r\s*=\s*0\s*;\s*t\s*=\s*([0-9]+)/)
    let asked = reset.flatMap { Int($0.1) } ?? reply?.retryAfter.flatMap { Int($0) }
    let backoff = 1 << min(max(failures - 1, 0), 3)
    let seconds = asked.map { max(backoff, min($0, Self.waitSecondsMax) + 1) } ?? backoff
    onNotice("\(trouble); retrying in \(seconds) s")
    usleep(UInt32(pause * seconds / .microseconds(1)))
  }
}

extension Result<HTTPReply, HTTPFailure> {
  /// Whether the same request may succeed later.
  var isTransient: Bool {
    switch self {
    case .success(let reply): [408, 429].contains(reply.status) || reply.status >= 500
    case .failure(let failure): failure.kind != .untrustedCertificate
    }
  }

  var summary: String {
    switch self {
    case .success(let reply): "status \(reply.status)"
    case .failure(let failure): failure.description
    }
  }
}
