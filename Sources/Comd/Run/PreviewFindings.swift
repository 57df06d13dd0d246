import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDomain
import ComdInference
import ComdSettings
import ComdStore
import ComdTasks
import Foundation

// What the previews of a task and of a run with instructions share.

/// What `--preview --json` prints.
struct PreviewFindings: Encodable {
  struct Answer: Encodable {
    var image: String
    /// Absent for a task.
    var instruction: String?
    /// Absent if the reply is invalid; `problem` then says why.
    var answer: String?
    /// True if calibration has put the answer in the place of the teacher's own.
    var corrected: Bool?
    var confidence: Double?
    var label: String?
    /// The zero-shot answer of the class names, where `secondOpinion` counts it as a disagreement.
    var classNames: String?
    var problem: String?
    var promptTokens: Int?
  }

  /// An endpoint may report any usage. This limit keeps the sum of two counts within `Int`.
  private static let tokensMax: Double = 1e18

  var answers: [Answer]
  /// For `comd label`, this and the other forecasts for the teacher are for all images.
  var teacherRequests: Int
  /// Absent if all answers were stored already.
  var teacherSeconds: Double?
  var teacherTokens: Int?
  var teacherCost: Double?
  var studentSeconds: Double?
  var secondOpinion: SecondOpinion?

  /// Extrapolates the teacher's time, tokens and cost from the preview's requests to the run's.
  mutating func extrapolate(_ timing: TeacherTiming, _ ledger: Ledger, _ settings: RunSettings)
    throws
  {
    guard timing.requests > 0 else { return }
    teacherSeconds = timing.seconds * Double(teacherRequests) / Double(timing.requests)
    guard let total = try ledger.totals()[.teacher], total.usage.promptTokens > 0 else { return }

    let ledgerAnswers = Double(max(1, total.answers))
    let ledgerPromptMean = Double(total.usage.promptTokens) / ledgerAnswers
    let ledgerReplyMean = Double(total.usage.replyTokens) / ledgerAnswers
    let promptLengths = answers.compactMap(\.promptTokens)
    let previewPromptMean = Double(promptLengths.reduce(0, +)) / Double(max(1, promptLengths.count))
    // The ledger includes the small calibration images, which can make its mean too low.
    let promptTokens = tokensOfRun(perRequest: max(ledgerPromptMean, previewPromptMean))
    let replyTokens = tokensOfRun(perRequest: ledgerReplyMean)
    teacherTokens = promptTokens + replyTokens
    teacherCost = settings.endpoints[.teacher]?.price?
      .cost(promptTokens: promptTokens, replyTokens: replyTokens)
  }

  /// The forecast for the teacher, and that for the student if there is one.
  func sentences(_ settings: RunSettings, hasFixedSize: Bool = true) -> [String] {
    var lines = [teacherSentence(hasFixedSize: hasFixedSize)]
    if !hasFixedSize {
      lines.append("The run usually takes far fewer requests, and soon estimates how many.")
    } else if let teacherCost, let budget = settings.budget, teacherCost > budget {
      lines.append("That is over the budget: raise it, or lower --max-teacher-requests.")
    }
    if let studentSeconds {
      let work = !hasFixedSize ? "Training and running" : "Training"
      lines.append("\(work) the student takes roughly \(clock(studentSeconds)) on this machine.")
    }
    return lines
  }

  private func teacherSentence(hasFixedSize: Bool) -> String {
    var text =
      !hasFixedSize
      ? "Asking the teacher about every image would need \(teacherRequests) requests"
      : "The run sends the teacher up to \(teacherRequests) requests"
    if let teacherSeconds { text += ", which take about \(clock(teacherSeconds))" }
    guard let teacherTokens else { return text + "." }
    text += ". They use about \(grouped(teacherTokens)) tokens"
    guard let teacherCost else { return text + ". To estimate their cost, pass --teacher-price." }
    return text + String(format: ", and cost about %.2f.", teacherCost)
  }

  private func tokensOfRun(perRequest meanTokens: Double) -> Int {
    Int(min(Self.tokensMax, meanTokens * Double(teacherRequests)))
  }
}

/// The new requests that the teacher was sent, and their time. Answers from the ledger are not
/// counted.
struct TeacherTiming: Sendable {
  var requests: Int
  var seconds: Double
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
        ?? LocalBackend(loading: local.path, local.precision, on: InferenceOptions().compute()),
      as: .teacher)
    // Without requests, the endpoint need not be up.
    guard let client, settings.teacherRequestLimit != 0 else { return try await body(teacher) }
    return try await teacher.watching(client, reporter) { try await body(teacher) }
  }
}
