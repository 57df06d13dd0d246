import ComdBlobStore
public import ComdFormats
public import ComdMessages
import ComdPlatform
import Foundation

/// A model served by an OpenAI-compatible endpoint, or the person who takes its place.
public struct EndpointSettings: Hashable, Sendable {
  /// Like `http://gpu-box:8000/v1`, or `env:NAME` or `file:PATH` for a URL that is a secret.
  /// Messages and reports use `shownURL`.
  public var url: String
  /// The model name that the endpoint expects.
  public var model: String
  public var key: KeySource?
  /// Extra fields for each request body, as a JSON object with sorted keys.
  public var options = "{}"
  public var price: TokenPrice?
  /// The maximum number of concurrent requests.
  public var requestsMax = 512
  /// Larger images are reduced to this longer side, in pixels; nil sends them as they are.
  public var imageSide: Int? = 1_024
  /// That of the task, which is set when the models are resolved.
  public var pixelMapping = PixelMapping.standard

  public init(url: String, model: String, key: KeySource? = nil) {
    self.url = url
    self.model = model
    self.key = key
  }

  /// A person, who answers in the browser. Like an endpoint, they are asked by the coordinator and
  /// not by a worker.
  public static let human = EndpointSettings(url: "human", model: "a person")

  public var isHuman: Bool { url == Self.human.url }

  /// The URL without secrets, or its source if that cannot be read.
  public var shownURL: String {
    let whole = try? Self.readURL(url)
    return whole.map { RedactedURL($0).description } ?? KeySource(written: url)?.description ?? ""
  }

  /// The URL and the API key for requests.
  ///
  /// - Throws: `KeyError` if one cannot be read, or if both authenticate the request.
  public func readCredentials() throws(KeyError) -> (url: String, key: String?) {
    let whole = try Self.readURL(url)
    if key != nil, RedactedURL(whole).login != nil {
      throw KeyError(
        description: "the URL has a user name, and an API key is set too: remove one of the two")
    }
    return (whole, try key?.read())
  }

  /// The URL that a value of `endpoint` stands for.
  ///
  /// - Throws: `KeyError` if it cannot be read or is invalid.
  public static func readURL(_ written: String) throws(KeyError) -> String {
    let source = KeySource(written: written)
    let url = try source?.read("URL") ?? written
    guard isHTTP(url) else {
      throw KeyError(
        description: "\(source?.description ?? RedactedURL(url).description): expected a URL like "
          + "http://HOST:8000/v1, with special characters in a password percent-encoded")
    }
    return url
  }

  /// Whether the name of a model is a URL, or says where to find one.
  package static func isEndpoint(_ name: String) -> Bool {
    name.contains("://") || KeySource(written: name) != nil
  }

  package static func isHTTP(_ text: String) -> Bool {
    let url = URL(string: text)
    return ["http", "https"].contains(url?.scheme) && url?.host?.isEmpty == false
  }
}

/// Where an API key is read from when a run starts. The settings never contain the key itself.
public enum KeySource: Hashable, Sendable, CustomStringConvertible {
  case environment(String)
  case file(String)

  /// Reads `env:NAME` or `file:PATH`.
  public init?(written text: String) {
    let kind = text.prefix { $0 != ":" }
    let name = text.drop { $0 != ":" }.dropFirst()
    if name.isEmpty { return nil }
    switch kind {
    case "env": self = .environment(String(name))
    case "file": self = .file(String(name))
    default: return nil
    }
  }

  /// For messages. An unconventional name may be the key itself, as in `env:$NAME`.
  public var description: String {
    switch self {
    case .environment(let name) where name.wholeMatch(of: /[A-Z_][A-Z0-9_]*|[a-z_]+/) != nil:
      "the environment variable \(name)"
    case .environment: "the environment variable that is named after `env:`"
    case .file(let path): path
    }
  }

  /// - Parameter what: the secret's name in messages.
  /// - Throws: `KeyError` if the secret is missing or invalid.
  public func read(_ what: String = "API key") throws(KeyError) -> String {
    let found: String?
    switch self {
    case .environment(let name): found = ProcessInfo.processInfo.environment[name]
    case .file(let path):
      let keyBytesMax = 64 << 10
      let data =
        (try? FileHandle(forReadingAtPath: path)?.read(upToCount: keyBytesMax + 1)) ?? Data()
      guard data.count <= keyBytesMax else {
        throw KeyError(description: "\(self) exceeds the limit of 64 KiB: is it the right file?")
      }
      found = String(data: data, encoding: .utf8)
    }
    let key = found?.trimmingCharacters(in: .whitespacesAndNewlines) ?? ""
    if key.isEmpty { throw KeyError(description: "\(self) has no \(what)") }
    // The key goes into an HTTP header.
    guard key.utf8.allSatisfy({ (0x20..<0x7f).contains($0) }) else {
      throw KeyError(description: "\(self) must contain only the \(what), on one line in ASCII")
    }
    return key
  }
}

public struct KeyError: Error, CustomStringConvertible {
  public var description: String
}

/// The price per million tokens, in any currency.
public struct TokenPrice: Hashable, Sendable {
  public var input: Double
  public var output: Double

  public init(input: Double, output: Double) {
    self.input = input
    self.output = output
  }

  public func cost(promptTokens: Int, replyTokens: Int) -> Double {
    (Double(promptTokens) * input + Double(replyTokens) * output) / 1e6
  }

  /// The cost of these requests, with an estimate for those that reported no usage; nil if none
  /// did.
  public func cost(of usage: TokenUsage) -> Double? {
    if usage.isUnknown { return nil }
    let most = cost(promptTokens: usage.promptTokensMost, replyTokens: usage.replyTokensMost)
    return cost(promptTokens: usage.promptTokens, replyTokens: usage.replyTokens)
      + Double(usage.uncounted) * most
  }
}

extension EndpointSettings {
  /// Identifies the model in result addresses. Independent of the endpoint's URL.
  public var digest: Digest {
    var text = "comd-endpoint-2\n\(model)\n\(options)\n\(imageSide ?? 0)"
    // The standard mapping adds nothing, so that answers from earlier versions are still found.
    if pixelMapping != .standard {
      text += "\n\(pixelMapping.range)\n\(pixelMapping.alpha.rawValue)"
    }
    return Digest(hashing: text.utf8)
  }
}
