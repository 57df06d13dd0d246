import ComdSharedRules

extension RunSettings {
  /// The value of the option `maxTeacherRequests` that stands for `none`.
  public static let noRequestLimit = Int.max

  /// The limit that a task plans with. The largest possible one stands in if there is none.
  public var plannedRequestLimit: Int {
    method.maxTeacherRequests ?? TaskSettings.maxTeacherRequestsRange.upperBound
  }

  /// The requests that are kept back from the limit: an endpoint is also sent checks, and is
  /// asked again after an invalid answer.
  public var spareTeacherRequests: Int {
    guard let limit = method.maxTeacherRequests, limit > 0, !endpoints.isEmpty, !hasHumanTeacher
    else { return 0 }
    return Self.spareRequests(of: limit)
  }

  /// How many of an endpoint's requests are kept for checks and retries.
  package static func spareRequests(of requests: Int) -> Int { max(8, requests / 25) }

  /// The fraction of a phase's jobs that may be quarantined. A task allows half, because its
  /// verdict accounts for the images that the teacher has not answered.
  public var toleratedFailureShare: Double { max(reading.badRecords, task == nil ? 0 : 0.5) }
}
