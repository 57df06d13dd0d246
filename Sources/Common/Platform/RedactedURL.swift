import ComdBasics
import Foundation

/// A URL split into what may be shown and what may be a secret.
///
/// Services put keys into the user information, the path and the query. The URL need not be valid
/// or have a scheme, because error messages quote those that are not.
public struct RedactedURL: Sendable, CustomStringConvertible {
  /// The URL without user information, query and fragment, and with `KEY` in place of each path
  /// component that may be a key.
  public private(set) var description: String
  /// Everything that `description` omits, except the names of query parameters.
  public private(set) var secrets: [String] = []
  /// The secrets that cannot be ordinary words or a model's name, so that a model's answer contains
  /// one only if the server has leaked it.
  public private(set) var credentials: [String] = []
  /// `USER:PASSWORD` for basic authentication, percent-decoded; nil if the URL has no user.
  public private(set) var login: String?
  /// The URL without `login`. It may contain other secrets.
  public private(set) var withoutLogin: String

  private static let scheme = SharedRegex(/[A-Za-z][A-Za-z0-9+.-]*:\/\//)
  private static let hostAndPort = SharedRegex(/(\[[0-9A-Fa-f:.]+\]|[^:]*)(:[0-9]*)?/)

  public init(_ url: String) {
    let scheme = url.prefixMatch(of: Self.scheme)?.output ?? ""
    let rest = url.dropFirst(scheme.count)
    let authority = rest.prefix { !"/?#".contains($0) }
    let host = authority.split(separator: "@", omittingEmptySubsequences: false).last ?? ""
    let tail = rest.dropFirst(authority.count)
    guard host.wholeMatch(of: Self.hostAndPort) != nil else {
      // Probably a password with an unescaped `/`, `?` or `#`: its end is unknown.
      description = "\(scheme)…"
      withoutLogin = url
      add(rest, isCredential: true)
      return
    }
    description = "\(scheme)\(host)"
    withoutLogin = "\(scheme)\(host)\(tail)"
    if host.count < authority.count {
      let information = authority.dropLast(host.count + 1)
      let parts = information.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
      let user = parts[0]
      let password = parts.count > 1 ? parts[1] : ""
      login = decoded(user) + ":" + decoded(password)
      add(user, isCredential: password.isEmpty)
      add(password, isCredential: true)
    }
    let path = tail.prefix { !"?#".contains($0) }
    for component in path.split(separator: "/", omittingEmptySubsequences: false).dropFirst() {
      let mayBeKey =
        component.count >= 16 || isMixed(component, count: 10)
        || component.dropFirst().contains("@")
      description += mayBeKey ? "/KEY" : "/\(component)"
      if mayBeKey { add(component, isCredential: false) }
    }
    for parameter in tail.dropFirst(path.count).split(whereSeparator: { "?&#".contains($0) }) {
      let parts = parameter.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      add(parts[parts.count - 1], isCredential: suggestsSecret(parts[0]))
    }
  }

  private mutating func add(_ secret: Substring, isCredential: Bool) {
    if secret.isEmpty { return }
    let forms = Set([String(secret), decoded(secret)]).sorted()
    let words = secret.split { !$0.isLetter && !$0.isNumber }
    secrets += forms
    if isCredential || words.contains(where: { $0.count > 20 || isMixed($0, count: 8) }) {
      credentials += forms
    }
  }
}

private func decoded(_ text: Substring) -> String { text.removingPercentEncoding ?? String(text) }

/// Whether the text has letters and digits, and at least `count` characters.
private func isMixed(_ text: Substring, count: Int) -> Bool {
  text.count >= count && text.contains(where: \.isNumber) && text.contains(where: \.isLetter)
}

/// Whether a variable, flag or parameter with this name probably holds a secret: `OPENAI_API_KEY`,
/// `--hf-token` and `PGPASSWORD`, but not `TOKENIZERS_PARALLELISM`.
public func suggestsSecret(_ name: some StringProtocol) -> Bool {
  name.uppercased().split { $0 == "_" || $0 == "-" }.contains { part in
    ["KEY", "KEYS", "TOKEN", "SECRET", "PASSWORD", "PASSWD", "CREDENTIALS"].contains {
      part.hasSuffix($0)
    }
  }
}

/// Appends a route such as `/models` to a base URL's path, before its query.
public func appending(route: String, to url: String) -> String {
  var base = url.prefix { !"?#".contains($0) }
  let query = url.dropFirst(base.count).prefix { $0 != "#" }
  while base.last == "/" { base.removeLast() }
  return "\(base)\(base.hasSuffix(route) ? "" : route)\(query)"
}
