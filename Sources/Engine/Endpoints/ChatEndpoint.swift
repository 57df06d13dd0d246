/// A model served by an OpenAI-compatible endpoint.
public struct ChatEndpoint: Hashable, Sendable {
  /// Like `http://gpu-box:8000/v1`.
  public var url: String
  /// The served model name.
  public var model: String
  /// The API key, sent as a bearer token. It must never be written to a file or a log.
  public var key: String?
  /// Extra fields of each request body, as a JSON object; null removes a default field.
  public var options: String

  public init(url: String, model: String, key: String? = nil, options: String = "{}") {
    // Accept the full URL of the route, too.
    let path = "/chat/completions"
    let whole = String(url.reversed().drop { $0 == "/" }.reversed())
    self.url = whole.hasSuffix(path) ? String(whole.dropLast(path.count)) : whole
    self.model = model
    self.key = key
    self.options = options
  }
}
