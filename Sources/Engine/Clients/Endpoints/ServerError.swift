import Foundation

/// What an error response says, wherever its provider puts that.
///
/// Other members of the body are ignored, because they may quote the user's input.
struct ServerError {
  /// The HTTP status. For an error that comes with status 200, it is the one that the body names.
  var status: Int
  /// The codes and types of the error and of those within it, in lower case.
  var codes: Set<String> = []
  /// The server's message, followed by that of the provider behind it.
  var message: String
  var retryAfter: Duration?

  /// A router's error may contain that of a gateway, which contains that of a provider.
  private static let depthMax = 3
  private static let messageScalarsMax = 2_000

  /// - Returns: nil if the response reports no error.
  init?(_ reply: HTTPReply) {
    let body = Self.object(in: reply.data)
    status = reply.status
    if status == 200 {
      guard let error = body?["error"], !(error is NSNull) else { return nil }
      let code = (error as? [String: Any])?["code"]
      let named = code as? Int ?? (code as? String).flatMap { Int($0) }
      status = named.flatMap { (400..<600).contains($0) ? $0 : nil } ?? 200
    }
    retryAfter = reply.retryAfter.flatMap(readRetryAfter)
    message = ""
    let messages = body.map { read($0, depth: 1) } ?? []
    let whole = messages.isEmpty ? beginning(of: reply.data) : messages.joined(separator: ": ")
    message = String(whole.unicodeScalars.prefix(Self.messageScalarsMax))
  }

  /// Collects the codes of an error, and returns its messages, the outermost first.
  private mutating func read(_ body: [String: Any], depth: Int) -> [String] {
    let error = body["error"] as? [String: Any] ?? body
    let metadata = error["metadata"] as? [String: Any] ?? [:]
    let details = error["details"] as? [[String: Any]] ?? []
    for object in [error, metadata] + details {
      for key in ["code", "type", "reason", "limit_source"] {
        if let code = object[key] as? String { codes.insert(code.lowercased()) }
      }
    }
    if metadata["flagged_input"] != nil { codes.insert("flagged_input") }

    var messages: [String] = []
    let own: Any? = error["message"] ?? body["error"] ?? body["detail"]
    for case let text as String in [own, metadata["raw"]] {
      let inner = depth < Self.depthMax ? Self.object(in: Data(text.utf8)) : nil
      let innerMessages = inner.map { read($0, depth: depth + 1) } ?? []
      messages += innerMessages.isEmpty ? [text] : innerMessages
    }
    if let inner = metadata["raw"] as? [String: Any], depth < Self.depthMax {
      messages += read(inner, depth: depth + 1)
    }
    if let name = error["param"] as? String, let first = messages.first, !first.contains(name) {
      messages[0] = "\(name): \(first)"
    }
    return messages
  }

  private static func object(in data: Data) -> [String: Any]? {
    let document = try? JSONSerialization.jsonObject(with: data)
    // Some servers wrap it in an array.
    return ((document as? [Any])?.first ?? document) as? [String: Any]
  }
}

/// Reads the header `Retry-After`, which has seconds, or a date as in `Fri, 31 Dec 1999 23:59:59
/// GMT`.
func readRetryAfter(_ text: String) -> Duration? {
  if let seconds = Double(text), seconds >= 0 { return .seconds(min(seconds, 3600)) }
  // `DateFormatter` is avoided because it leaks memory on some invalid dates.
  let format = Date.ParseStrategy(
    format: """
      \(weekday: .abbreviated), \(day: .twoDigits) \(month: .abbreviated) \(year: .defaultDigits) \
      \(hour: .twoDigits(clock: .twentyFourHour, hourCycle: .zeroBased)):\(minute: .twoDigits):\
      \(second: .twoDigits) GMT
      """, locale: Locale(identifier: "en_US_POSIX"), timeZone: .gmt)
  guard text.utf8.count == 29, let date = try? format.parse(text) else { return nil }
  return .seconds(min(max(date.timeIntervalSinceNow, 0), 3600))
}

/// The beginning of a body, for a message.
func beginning(of data: Data) -> String {
  if data.isEmpty { return "an empty reply" }
  let text = String(decoding: data.prefix(200), as: UTF8.self)
  if text.unicodeScalars.contains(where: { $0.value < 9 }) {
    return "\(data.count) bytes of binary data"
  }
  return "`\(text.split(whereSeparator: \.isWhitespace).joined(separator: " ").prefix(120))`"
}
