import ComdSharedRules

/// How many more images the teacher may be asked about.
///
/// What an endpoint's limits leave is an estimate that changes with every request, and it decides
/// which images are chosen and drawn. It is therefore made once, stored, and counted down until the
/// user changes a limit. The ledger enforces the limits themselves, whatever the allowance says.
struct CertificationAllowance: Codable, Equatable, Sendable {
  /// The limits from which it was estimated.
  let limits: SpendingLimits
  private var requests: UInt32
  /// How many replies of the teacher were known when `requests` was last updated.
  private var replies: UInt32

  init(_ requests: Int, for limits: SpendingLimits, _ answers: KnownAnswers) {
    self.limits = limits
    self.requests = UInt32(clamping: requests)
    replies = UInt32(clamping: answers.teacher.count)
  }

  var requestsLeft: Int { Int(requests) }

  /// Counts the replies since the last update, which may be those of an interrupted round or of a
  /// review. A reply that the user has deleted was paid for, so it gives no request back.
  mutating func subtractNewReplies(_ answers: KnownAnswers) {
    let newReplies = max(0, answers.teacher.count - Int(replies))
    requests = UInt32(clamping: requestsLeft - newReplies)
    replies = UInt32(clamping: answers.teacher.count)
  }
}
