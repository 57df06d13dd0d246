import Foundation

/// A model behind a server that speaks OpenAI's chat protocol.
public struct EndpointSettings: Hashable, Sendable {
  /// Like `http://gpu-box:8000/v1`.
  public var url: String
  /// The model's name there.
  public var model: String
  public var key: KeySource?
  /// Further members of each request, as a JSON object with sorted keys.
  public var options = "{}"
  public var price: TokenPrice?
  /// Requests at the same time.
  public var requestsMax = 512
}

/// Where the key for a server is read from when a run starts. The key itself is in no settings.
public enum KeySource: Hashable, Sendable {
  case environment(String)
  case file(String)

  /// Reads `env:NAME` or `file:PATH`.
  public init?(written text: String) {
    let (kind, name) = (text.prefix { $0 != ":" }, text.drop { $0 != ":" }.dropFirst())
    guard !name.isEmpty, kind == "env" || kind == "file" else { return nil }
    self = kind == "env" ? .environment(String(name)) : .file(String(name))
  }

  /// - Throws: `KeyError` if there is none.
  public func read() throws(KeyError) -> String {
    let found: String?
    switch self {
    case .environment(let name): found = ProcessInfo.processInfo.environment[name]
    case .file(let path): found = try? String(contentsOfFile: path, encoding: .utf8)
    }
    let key = found?.trimmingCharacters(in: .whitespacesAndNewlines) ?? ""
    if key.isEmpty { throw KeyError(source: self, what: "has no key") }
    // It becomes a line of a request's head.
    guard key.utf8.allSatisfy({ (0x20..<0x7f).contains($0) }) else {
      throw KeyError(source: self, what: "has more than a key: one line of letters and digits")
    }
    return key
  }
}

extension ClusterSettings {
  /// The environment variables that have keys.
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

/// In any currency, for a million tokens.
public struct TokenPrice: Hashable, Sendable {
  public var input: Double
  public var output: Double

  public func cost(promptTokens: Int, replyTokens: Int) -> Double {
    (Double(promptTokens) * input + Double(replyTokens) * output) / 1e6
  }
}
