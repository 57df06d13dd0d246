public import Foundation
import NIOHTTP1

/// Why a request is rejected.
struct HTTPProblem: Error {
  var status: Int
  var message: String

  init(_ status: Int, _ message: String) {
    self.status = status
    self.message = message
  }
}

public struct HTTPRequest: Sendable {
  public enum Method: String, Sendable {
    case get = "GET"
    case post = "POST"
  }

  let head: RequestHead
  public let body: Data
  public let sender: HTTPSender

  public var method: Method { head.method }
  /// The raw path, not percent-decoded: a path with escapes (`%2e`) matches no route.
  public var path: String { head.path }

  /// The value of a header, by its lowercase name. Repeated headers are joined with commas.
  public subscript(field: String) -> String? { head[field] }

  /// The value of a query parameter; nil if it is missing or empty.
  public func query(_ name: String) -> String? {
    for member in head.query.split(separator: "&") {
      let parts = member.split(separator: "=", maxSplits: 1).map {
        $0.replacing("+", with: " ").removingPercentEncoding ?? ""
      }
      if parts.count == 2, parts[0] == name, !parts[1].isEmpty { return parts[1] }
    }
    return nil
  }
}

/// The request line and the headers.
struct RequestHead {
  let method: HTTPRequest.Method
  let path: String
  let query: String
  /// HTTP/1.0.
  let isOldVersion: Bool
  /// Headers by lowercase name.
  let fields: [String: String]

  subscript(field: String) -> String? { fields[field] }

  /// Whether another request may follow. The parser stops after a request for an upgrade.
  var isKeptOpen: Bool {
    !isOldVersion && self["upgrade"] == nil
      && self["connection"]?.lowercased().contains("close") != true
  }

  /// Accepts only unambiguous requests, since a proxy might parse an ambiguous one differently.
  /// The parser has already rejected malformed lines and conflicting lengths.
  init(_ head: HTTPRequestHead, bodyBytesMax: Int) throws(HTTPProblem) {
    guard head.uri.utf8.first == UInt8(ascii: "/"), head.uri.utf8.allSatisfy({ 0x21...0x7e ~= $0 })
    else { throw HTTPProblem(400, "expected a request line like `GET /path HTTP/1.1`") }
    guard [.http1_1, .http1_0].contains(head.version) else { throw .unsupportedVersion }
    isOldVersion = head.version == .http1_0
    let target = head.uri.split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
    path = String(target[0])
    query = target.count > 1 ? String(target[1]) : ""
    // A repeated single-value header now contains a comma, so it matches no valid value.
    fields = Dictionary(
      head.headers.map { ($0.name.lowercased(), $0.value.trimmingCharacters(in: [" ", "\t"])) }
    ) { "\($0), \($1)" }
    guard let host = fields["host"], host.utf8.allSatisfy(hostCharacters.contains) else {
      throw HTTPProblem(400, "exactly one Host header is required")
    }
    guard ["chunked", "Chunked", nil].contains(fields["transfer-encoding"]) else {
      throw HTTPProblem(400, "expected one Content-Length header or `chunked` encoding")
    }
    guard let method = HTTPRequest.Method(rawValue: head.method.rawValue) else {
      throw HTTPProblem(405, "only GET and POST are supported")
    }
    self.method = method
    if let length = fields["content-length"], Int(length) ?? .max > bodyBytesMax {
      throw .bodyTooLarge(bodyBytesMax)
    }
  }
}

extension HTTPProblem {
  static let unsupportedVersion = HTTPProblem(505, "unsupported HTTP version; use HTTP/1.1")

  static func bodyTooLarge(_ bytesMax: Int) -> HTTPProblem {
    HTTPProblem(413, "the request body exceeds \(bytesMax) bytes")
  }
}

private let hostCharacters = Set(
  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]%".utf8)
