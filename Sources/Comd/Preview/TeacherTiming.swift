import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore

/// The new requests that the teacher was sent, and their time. Answers from the ledger are not
/// counted.
struct TeacherTiming: Sendable {
  var requests: Int
  var seconds: Double

  var secondsPerRequest: Double? { requests > 0 ? seconds / Double(requests) : nil }
}

struct Timed<Value: Sendable>: Sendable {
  var value: Value
  var timing: TeacherTiming
}

extension LedgerBackend {
  nonisolated func timing<Value: Sendable>(_ body: () async throws -> Value) async throws
    -> Timed<Value>
  {
    let missesBefore = await misses
    let start = ContinuousClock.now
    let value = try await body()
    let requests = await misses - missesBefore
    let seconds: Double = (ContinuousClock.now - start) / Duration.seconds(1)
    return Timed(value: value, timing: TeacherTiming(requests: requests, seconds: seconds))
  }
}

extension Budget {
  /// Calls `body` with the teacher, which is loaded into this process unless it is an endpoint.
  func withTeacher<Value: Sendable>(
    of settings: RunSettings, _ reporter: Reporter,
    _ body: @escaping @Sendable (LedgerBackend) async throws -> Value
  ) async throws -> Value {
    let local = settings.models.teacher
    let client = try settings.endpoints[.teacher].map {
      try self.client(of: $0) { reporter.warning($0) }
    }
    let teacher = backend(
      try client
        ?? loadBackend(
          local.path, local.precision, on: InferenceOptions().compute(), settings.device, reporter),
      as: .teacher)
    // Without requests, the endpoint need not be up.
    guard let client, settings.method.maxTeacherRequests != 0 else {
      return try await body(teacher)
    }
    return try await teacher.watching(client, reporter) { try await body(teacher) }
  }
}
