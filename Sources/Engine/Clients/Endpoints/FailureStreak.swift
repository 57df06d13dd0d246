/// Decides when an endpoint that gives no valid answer is asked no more.
///
/// Until its first valid answer it gets few requests at a time, and fewer than 20 in all.
struct FailureStreak: Sendable {
  /// Whether the endpoint has given this process a valid answer.
  private(set) var hasSucceeded = false
  /// Images or instructions in a row that have got no valid answer.
  private(set) var failures = 0
  /// The number of all requests, including retries, rejections and checks.
  var requests = 0

  /// Whether the remaining requests are kept for other images, and not spent on retries.
  var skipsRetries: Bool { !hasSucceeded && requests >= 10 }

  mutating func succeeded() {
    hasSucceeded = true
    failures = 0
  }

  /// - Returns: whether to stop.
  mutating func failed() -> Bool {
    failures += 1
    return hasSucceeded ? failures >= 20 : failures >= 6 && skipsRetries
  }
}
