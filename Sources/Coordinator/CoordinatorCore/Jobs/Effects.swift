import ComdMessages

/// The effects of one event.
struct Effects {
  var list: [Effect] = []
  /// Jobs that ended, in that order.
  var settled: [EndedJob] = []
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
