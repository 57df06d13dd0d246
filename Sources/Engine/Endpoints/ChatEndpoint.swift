import Locations

/// A model served by an OpenAI-compatible endpoint.
public struct ChatEndpoint: Hashable, Sendable {
  /// Like `http://gpu-box:8000/v1/chat/completions`. It may contain secrets; see `RedactedURL`.
  public var url: String
  /// The served model name.
  public var model: String
  /// The API key, sent as a bearer token. It must never be written to a file or a log.
  public var key: String?
  /// Extra fields of each request body, as a JSON object; null removes a default field.
  public var options: String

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

extension ChatClient {
  /// Returns when the endpoint is found to be away. `answer` itself waits for as long as it takes,
  /// so a caller that cannot wait races the two.
  public func outage() async throws -> EndpointAway {
    // After an outage, the probe that shows whether it is over needs time.
    if trouble != nil { try await Task.sleep(for: .seconds(5)) }
    var (seen, since) = (answers, ContinuousClock.now)
    while true {
      if let trouble { return EndpointAway(trouble.replacing("; retrying", with: "")) }
      if answers != seen { (seen, since) = (answers, .now) }
      if .now - since > .seconds(60) {
        return EndpointAway("\(address) has not responded for a minute")
      }
      try await Task.sleep(for: .milliseconds(200))
    }
  }
}
