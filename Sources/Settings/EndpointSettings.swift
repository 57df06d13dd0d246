import Foundation

/// A model served by an OpenAI-compatible endpoint.
public struct EndpointSettings: Hashable, Sendable {
  /// Like `http://gpu-box:8000/v1`.
  public var url: String
  /// The model name that the endpoint expects.
  public var model: String
  public var key: KeySource?
  /// Extra fields for each request body, as a JSON object with sorted keys.
  public var options = "{}"
  public var price: TokenPrice?
  /// The maximum number of concurrent requests.
  public var requestsMax = 512
}

/// Where an API key is read from when a run starts. The settings never contain the key itself.
public enum KeySource: Hashable, Sendable {
  case environment(String)
  case file(String)

  /// Reads `env:NAME` or `file:PATH`.
  public init?(written text: String) {
    let (kind, name) = (text.prefix { $0 != ":" }, text.drop { $0 != ":" }.dropFirst())
    guard !name.isEmpty, kind == "env" || kind == "file" else { return nil }
    self = kind == "env" ? .environment(String(name)) : .file(String(name))
  }

  /// - Throws: `KeyError` if the API key is missing or invalid.
  public func read() throws(KeyError) -> String {
    let found: String?
    switch self {
    case .environment(let name): found = ProcessInfo.processInfo.environment[name]
    case .file(let path): found = try? String(contentsOfFile: path, encoding: .utf8)
    }
    let key = found?.trimmingCharacters(in: .whitespacesAndNewlines) ?? ""
    if key.isEmpty { throw KeyError(source: self, what: "has no API key") }
    // The key goes into an HTTP header.
    guard key.utf8.allSatisfy({ (0x20..<0x7f).contains($0) }) else {
      throw KeyError(source: self, what: "must contain only the API key, on one line in ASCII")
    }
    return key
  }
}

extension ClusterSettings {
  /// The environment variables that hold API keys.
  public var keyVariables: Set<String> {
    Set(
      endpoints.values.compactMap { endpoint in
        if case .environment(let name) = endpoint.key { name } else { nil }
      })
  }
}

public struct KeyError: Error, CustomStringConvertible {
  var source: KeySource
  var what: String
  public var description: String {
    switch source {
    case .environment(let name): "the environment variable \(name) \(what)"
    case .file(let path): "\(path) \(what)"
    }
  }
}

/// The price per million tokens, in any currency.
public struct TokenPrice: Hashable, Sendable {
  public var input: Double
  public var output: Double

  public func cost(promptTokens: Int, replyTokens: Int) -> Double {
    (Double(promptTokens) * input + Double(replyTokens) * output) / 1e6
  }
}
