public import ComdFormats
import ComdPlatform
import Foundation

/// A model served by an OpenAI-compatible endpoint.
public struct ChatEndpoint: Hashable, Sendable {
  /// The URL of the route, such as `http://gpu-box:8000/v1/chat/completions`. It may contain
  /// secrets, so messages show it through `RedactedURL`.
  public var url: String
  /// The served model name.
  public var model: String
  /// The API key, sent as a bearer token. It must never be written to a file or a log.
  public var key: String?
  /// Extra fields of each request body, as a JSON object; null removes a default field.
  public var options: String
  /// Larger images are reduced to this longer side, in pixels.
  public var imageSide = Int.max
  /// How images of 16 bits, or with an alpha channel, are converted for the endpoint.
  public var pixelMapping = PixelMapping.standard

  /// - Parameter url: with or without `/chat/completions`.
  public init(url: String, model: String, key: String? = nil, options: String = "{}") {
    self.url = appending(route: "/chat/completions", to: url)
    self.model = model
    self.key = key
    self.options = options
  }
}

/// The endpoint has no connection, fails, or does not respond. It may be back later.
public struct EndpointAway: Error, CustomStringConvertible {
  public var description: String
  public init(_ description: String) { self.description = description }
}

/// Every request to an endpoint fails, and waiting will not change that.
public struct EndpointFailing: Error, CustomStringConvertible {
  public var description: String
}

extension ChatClient {
  /// Returns when the endpoint is found to be away. `answer` itself waits for as long as it takes,
  /// so a caller that cannot wait races the two.
  public func outage() async throws -> EndpointAway {
    // After an outage, the check that shows whether it is over needs time.
    if trouble != nil { try await Task.sleep(for: .seconds(5)) }
    var seen = answers
    var since = ContinuousClock.now
    while true {
      if let failure { throw failure }
      if let troubleCause { return EndpointAway(troubleCause) }
      if answers != seen {
        seen = answers
        since = .now
      }
      if .now - since > .seconds(60) {
        return EndpointAway("\(address) has not responded for a minute")
      }
      try await Task.sleep(for: .milliseconds(200))
    }
  }
}

extension ChatClient {
  public struct Options: Sendable {
    /// The maximum number of concurrent requests.
    public var requestsMax = 512
    /// The maximum number of requests, in total, that repeat an invalid answer.
    public var retriesMax = Int.max
    /// Whether `answer` throws `EndpointFailing` when no request gets a valid answer.
    public var stopsEarly = false
    /// Whether the endpoint has answered an earlier process, so that rejections at the start may be
    /// those of the images that were left over.
    public var hasAnswered = false
    /// What `onRefusal` has received in earlier processes, so that it is not sent again.
    public var refused: Set<String> = []
    /// Receives each parameter or request format that the server refuses.
    public var onRefusal: @Sendable (String) -> Void = { _ in }
    /// Whether the client stops when a reply names another model than earlier ones.
    public var requiresOneModel = false
    /// What `onReportedModel` has received in an earlier process.
    public var reportedModel: String?
    /// Receives the model that the first reply names.
    public var onReportedModel: @Sendable (String) -> Void = { _ in }
    /// Receives, once each, what the user should know about the endpoint.
    public var onNotice: @Sendable (String) -> Void = { _ in }
    /// Replaces `RequestPatience.timeoutAlone`, which a test cannot wait for.
    var patienceAlone: Duration?

    public init() {}
  }
}

extension ChatClient {
  func read(_ failure: HTTPFailure) async -> ChatReply {
    switch failure.kind {
    case .away: return .away("no connection: \(failure)")
    case .cut where answers == 0 && address.hasPrefix("http:"):
      guard await isEncrypted() else { fallthrough }
      return .denied("the server requires HTTPS: use https:// in `endpoint`")
    case .cut, .late: return .trouble("incomplete response: \(failure)")
    case .unreadable where answers > 0: return .trouble("invalid response: \(failure)")
    // The endpoint worked before, so this is transient: a DNS failure or a dropped connection.
    case .wrong where answers > 0: return .away("no connection: \(failure)")
    case .wrong, .unreadable: return .denied("\(failure)")
    case .untrustedCertificate:
      return .denied("\(failure); set SSL_CERT_FILE to the certificate of a CA that you trust")
    }
  }

  /// Whether the server uses TLS although the URL is plain HTTP.
  private func isEncrypted() async -> Bool {
    do {
      _ = try await post("https" + address.dropFirst(4), key: nil, Data(), within: .seconds(2))
      return true
    } catch {
      return (error as? HTTPFailure)?.kind == .untrustedCertificate
    }
  }
}
