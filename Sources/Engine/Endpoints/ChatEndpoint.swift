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
