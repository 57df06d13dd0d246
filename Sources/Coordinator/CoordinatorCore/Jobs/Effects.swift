import Domain

/// A job that has ended. `text` is its result; nil if it was quarantined.
struct SettledJob: Hashable, Sendable {
  var purpose: JobKind
  var text: String?
  /// The text was truncated at the token limit.
  var isTruncated = false
}

extension SettledJob {
  init(_ purpose: JobKind, _ result: GenerationResult) {
    self.init(purpose: purpose, text: result.text, isTruncated: result.stop.isTruncated)
  }
}

/// The effects of one event.
struct Effects {
  var list: [Effect] = []
  /// Jobs that ended, in that order.
  var settled: [SettledJob] = []
  /// Workers whose results were contradicted by other workers.
  var wrong: [FaultyWorker] = []

  mutating func persist(_ change: Change) { list.append(.persist(change)) }
  mutating func send(_ worker: WorkerID, _ message: CoordinatorMessage) {
    list.append(.send(worker, message))
  }
  mutating func note(_ note: Note) { list.append(.note(note)) }
}
