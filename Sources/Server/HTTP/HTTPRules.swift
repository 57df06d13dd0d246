import CComdOpenFiles
import Glibc

/// The limits and access rules of both HTTP servers, the dashboard and `comd serve`. All of their
/// rules are in this file. A request that violates one gets an error status and a message, and only
/// its own connection is closed.
///
/// Idle connections are bounded too: at `connectionsMax` or `bytesMax`, the connection that has
/// kept the server waiting longest is closed. Idle clients therefore cannot lock others out.
struct HTTPRules {
  /// Maximum size of a request body.
  var bodyBytesMax: Int
  /// Maximum size of the request line and all headers.
  var headBytesMax = 16 << 10
  /// Maximum number of headers.
  var headersMax = 100
  /// Maximum number of requests that wait behind the one being answered on their connection.
  var pipelinedMax = 64
  /// Maximum concurrent connections. It is below the process's limit on accepted descriptors, so
  /// that idle connections are evicted before that limit is reached.
  var connectionsMax = min(1000, Int(co_connections_end()) * 2 / 3)
  /// Maximum total size of unanswered requests and of replies that clients have not read yet.
  var bytesMax: Int
  /// Timeout for the remaining headers once a request has begun.
  var headTime = Duration.seconds(10)

  init(bodyBytesMax: Int) {
    self.bodyBytesMax = bodyBytesMax
    bytesMax = max(64 << 20, 16 * bodyBytesMax)
  }

  /// The timeout for each kind of input from a client.
  func patience(_ awaited: Awaited) -> Duration {
    switch awaited {
    // Longer than the keep-alive timeout of clients, so that they close first.
    case .request: .seconds(120)
    case .restOfHead: headTime
    case .restOfBody: .seconds(120)
    case .takingReply: .seconds(60)
    case .leaving: .seconds(10)
    }
  }

  enum Awaited { case request, restOfHead, restOfBody, takingReply, leaving }
}

/// The origin of a request, as far as its connection and headers show.
public enum HTTPSender: Sendable {
  /// A program on this machine, or a page served by this server.
  case thisMachine
  /// Another machine, or a proxy on behalf of one.
  case elsewhere
  /// A page of another website, in the browser of a user who can reach this server.
  case website

  /// - Parameters:
  ///   - peer: the address at the other end of the connection.
  ///   - isPrivate: whether the server listens at a loopback address.
  init(of head: RequestHead, peer: String, isPrivate: Bool) {
    let host = head["host"] ?? ""
    let isOwnName = isLoopback(host: host)
    // Browsers send the requesting page's origin. Only this server's own origin is allowed.
    if let origin = head["origin"], !isOwnName || origin != "http://\(host)" {
      self = .website
    } else if ["cross-site", "same-site"].contains(head["sec-fetch-site"]) {
      self = .website
    } else if isPrivate && !isOwnName {
      // A website can point its name at this machine and then read the replies (DNS rebinding).
      self = .website
    } else {
      let isProxied = head.isOldVersion || head.fields.keys.contains(where: isFromProxy)
      self = isLoopback(peer) && isOwnName && !isProxied ? .thisMachine : .elsewhere
    }
  }
}

/// Whether only proxies add this header. nginx adds none by default; up to version 1.28 it uses
/// HTTP/1.0.
private func isFromProxy(_ field: String) -> Bool {
  field.hasPrefix("x-forwarded")
    || ["forwarded", "via", "x-real-ip", "x-client-ip", "true-client-ip", "cf-connecting-ip"]
      .contains(field)
}

/// - Parameter host: with or without a port, as in a `Host` field.
private func isLoopback(host: String) -> Bool {
  let port = host.hasSuffix("]") ? nil : host.lastIndex(of: ":")
  let name = host[..<(port ?? host.endIndex)].lowercased()
  return name == "localhost" || name == "[::1]" || isLoopback(name)
}

/// - Parameter address: a numeric address, not a host name: a website may be called 127.example.
func isLoopback(_ address: String) -> Bool {
  if address == "::1" { return true }
  var bytes = in_addr()
  let ip4 = address.hasPrefix("::ffff:") ? String(address.dropFirst(7)) : address
  return unsafe inet_pton(AF_INET, ip4, &bytes) == 1 && ip4.hasPrefix("127.")
}
