import Domain

/// A job that has ended. One that was quarantined has neither `text` nor `student`.
struct SettledJob: Hashable, Sendable {
  var purpose: JobKind
  var text: String?
  /// The text was truncated at the token limit.
  var isTruncated = false
  var scores: JudgeScores?
  /// See `GenerationResult.margin`; only of an answer to a candidate.
  var margin: Float?
  /// The result of a fine-tuning job.
  var student: Digest?
  /// The whole outcome, or the job's id if it was quarantined; neither after a restart.
  var outcome: JobOutcome?
  var quarantined: JobID?
}

extension SettledJob {
  init(_ purpose: JobKind, _ outcome: JobOutcome) {
    self.init(purpose: purpose, outcome: outcome)
    if purpose.isFineTuning {
      student = outcome.student
    } else if case .success(let result) = outcome {
      (text, isTruncated, scores) = (result.text, result.stop.isTruncated, result.scores)
      if case .candidate = purpose { margin = result.margin }
    }
  }

  init(_ job: EndedJob) {
    self.init(
      purpose: job.purpose, text: job.text, isTruncated: job.isTruncated, scores: job.scores,
      margin: job.margin,
      student: job.purpose.isFineTuning ? Digest(hex: job.text) : nil)
  }
}

/// The effects of one event.
struct Effects {
  var list: [Effect] = []
  /// Jobs that ended, in that order.
  var settled: [SettledJob] = []
  /// Workers whose results were contradicted by other workers.
  var wrong: [FaultyWorker] = []
  /// Workers that have left or were replaced, in that order.
  var departed: [WorkerID] = []

  mutating func persist(_ change: Change) { list.append(.persist(change)) }
  mutating func send(_ worker: WorkerID, _ message: CoordinatorMessage) {
    list.append(.send(worker, message))
  }
  mutating func request(_ request: Request) { list.append(.request(request)) }
  mutating func note(_ note: Note) { list.append(.note(note)) }
}
