public import Foundation

/// Why a request is rejected.
struct HTTPProblem: Error {
  var status: Int
  var message: String

  init(_ status: Int, _ message: String) { (self.status, self.message) = (status, message) }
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
  enum Body { case sized(Int), chunked }

  private static let linesMax = 100

  let method: HTTPRequest.Method
  let path: String
  let query: String
  /// HTTP/1.0.
  let isOldVersion: Bool
  /// Headers by lowercase name.
  let fields: [String: String]

  subscript(field: String) -> String? { fields[field] }

  /// Whether another request may follow.
  var isKeptOpen: Bool {
    !isOldVersion && self["connection"]?.lowercased().contains("close") != true
  }

  /// Accepts only unambiguous requests, since a proxy might parse an ambiguous one differently.
  ///
  /// - Parameter bytes: up to and including the empty line.
  init(_ bytes: ArraySlice<UInt8>) throws(HTTPProblem) {
    var lines: [ArraySlice<UInt8>] = []
    for line in bytes.dropLast().split(separator: lineFeed, omittingEmptySubsequences: false) {
      let text = line.dropLast()
      let isText = text.allSatisfy { $0 >= space && $0 != 0x7f || $0 == tab }
      guard line.last == carriageReturn, isText else {
        throw HTTPProblem(400, "the headers contain control characters or lines without CRLF")
      }
      lines.append(text)
    }
    guard lines.count <= Self.linesMax else {
      throw HTTPProblem(431, "the request headers exceed \(Self.linesMax) lines")
    }
    let words = (lines.first ?? []).split(separator: space, omittingEmptySubsequences: false)
      .map { String(decoding: $0, as: UTF8.self) }
    guard words.count == 3, words[1].hasPrefix("/"),
      words[1].utf8.allSatisfy({ 0x21...0x7e ~= $0 })
    else { throw HTTPProblem(400, "expected a request line like `GET /path HTTP/1.1`") }
    guard ["HTTP/1.1", "HTTP/1.0"].contains(words[2]) else {
      throw HTTPProblem(505, "unsupported HTTP version; use HTTP/1.1")
    }
    isOldVersion = words[2] == "HTTP/1.0"
    let target = words[1].split(separator: "?", maxSplits: 1, omittingEmptySubsequences: false)
    (path, query) = (String(target[0]), target.count > 1 ? String(target[1]) : "")

    var fields: [String: String] = [:]
    for line in lines.dropFirst().dropLast() {
      let colon = line.firstIndex(of: UInt8(ascii: ":")) ?? line.startIndex
      let name = String(decoding: line[..<colon], as: UTF8.self).lowercased()
      guard !name.isEmpty, name.utf8.allSatisfy(isTokenCharacter) else {
        throw HTTPProblem(400, "malformed header; expected `Name: value`")
      }
      // Trim no other characters: a proxy does not treat Unicode spaces as whitespace.
      let start = line[(colon + 1)...].drop { $0 == space || $0 == tab }
      let end = start.lastIndex { $0 != space && $0 != tab }
      let value = String(
        decoding: start[..<(end.map { $0 + 1 } ?? start.startIndex)], as: UTF8.self)
      // A repeated single-value header now contains a comma, so it matches no valid value.
      fields[name] = fields[name].map { "\($0), \(value)" } ?? value
    }
    self.fields = fields
    guard let host = fields["host"], host.utf8.allSatisfy(isHostCharacter) else {
      throw HTTPProblem(400, "exactly one Host header is required")
    }
    guard let method = HTTPRequest.Method(rawValue: words[0]) else {
      throw HTTPProblem(405, "only GET and POST are supported")
    }
    self.method = method
  }

  /// How the length of the body is determined.
  func body(bytesMax: Int) throws(HTTPProblem) -> Body {
    switch (self["content-length"], self["transfer-encoding"]) {
    case (nil, nil): return .sized(0)
    case (nil, "chunked"), (nil, "Chunked"): return .chunked
    case (let length?, nil) where !length.isEmpty && length.utf8.allSatisfy(isDigit):
      guard let length = Int(length), length <= bytesMax else { throw .bodyTooLarge(bytesMax) }
      return .sized(length)
    case _:
      throw HTTPProblem(400, "expected one Content-Length header or `chunked` encoding")
    }
  }
}

extension HTTPProblem {
  static func bodyTooLarge(_ bytesMax: Int) -> HTTPProblem {
    HTTPProblem(413, "the request body exceeds \(bytesMax) bytes")
  }
}

let lineFeed = UInt8(ascii: "\n")
let carriageReturn = UInt8(ascii: "\r")
private let tab = UInt8(ascii: "\t")
private let space = UInt8(ascii: " ")

private func isDigit(_ byte: UInt8) -> Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")) ~= byte }

func isLetter(_ byte: UInt8) -> Bool {
  (UInt8(ascii: "a")...UInt8(ascii: "z")) ~= byte | 32
}

private func isTokenCharacter(_ byte: UInt8) -> Bool {
  isDigit(byte) || isLetter(byte) || "!#$%&'*+-.^_`|~".utf8.contains(byte)
}

private func isHostCharacter(_ byte: UInt8) -> Bool {
  isDigit(byte) || isLetter(byte) || ".-_:[]%".utf8.contains(byte)
}
