package import ComdCoordinatorCore
package import ComdMessages
import ComdStore

/// Sends requests to a cluster a window at a time, and returns their replies as they arrive.
///
/// A request whose job is already stored is not sent again: its stored outcome is returned, or the
/// running job is awaited. A request that a limit declines has no reply.
package final class RequestStream {
  package struct Reply {
    package var label: JobLabel
    /// Nil if the job was quarantined.
    package var result: GenerationResult?
  }

  /// How many more requests the recipe expects to add. The status counts them as waiting.
  package var dependent = 0

  /// The limit that has declined requests; nil if none has.
  package private(set) var limit: ReachedLimit?
  /// How many requests were declined or quarantined.
  private(set) var missing = 0

  private let context: RunContext
  private let usesRepliesAtOnce: Bool
  private let toleratesFailures: Bool
  private let maxMissing: Int
  private let lists: [Requests]
  /// For each list, the positions of the requests that are not built yet.
  private var unsent: [ArraySlice<Int>]
  /// Requests from `add`. They are sent at once, whether or not the window has room.
  private var added: [LabeledRequest] = []
  /// The addresses of the requests whose jobs are unfinished.
  private var awaited: [JobLabel: Digest] = [:]
  private var replies: ArraySlice<Reply> = []
  /// How many requests of each list have no reply yet, by the name of its array.
  private var unanswered: [String: Int] = [:]
  /// Nil until the cluster has been asked for it.
  private var window: Int?
  private let stage: Stage
  private let start = ContinuousClock.now
  /// For each index, how many requests from `add` have no reply yet.
  private var followUps: [Int: Int] = [:]
  /// Requests run concurrently, so the first replies show the latency and not the throughput.
  private static let repliesForThroughput = 16

  /// - Parameters:
  ///   - stage: its total also counts the requests that ended before a restart.
  ///   - usesRepliesAtOnce: false if the recipe reads no result until all requests have ended.
  ///   - maxMissing: see `RunContext.ask`.
  init(
    _ lists: [Requests], as stage: Stage, in context: RunContext, usesRepliesAtOnce: Bool,
    toleratesFailures: Bool, maxMissing: Int
  ) {
    self.stage = stage
    self.lists = lists
    self.context = context
    self.usesRepliesAtOnce = usesRepliesAtOnce
    self.toleratesFailures = toleratesFailures
    self.maxMissing = maxMissing
    unsent = lists.map { $0.positions[...] }
    for list in lists where !list.isEmpty {
      unanswered[list.array.name, default: 0] += list.positions.count
    }
  }

  /// Adds a request, whose reply `next` will return like the others. The progress bar counts it as
  /// a part of the list's request with the same index.
  package func add(_ label: JobLabel, _ request: GenerationRequest) {
    added.append(LabeledRequest(label, request))
    followUps[label.index, default: 0] += 1
  }

  /// Returns another reply; nil when every request has had its own.
  ///
  /// - Throws: as `Cluster` does; `Budget.End.limit` after the last reply, if too many are missing
  ///   at a limit.
  package func next() async throws -> Reply? {
    do {
      while replies.isEmpty {
        showProgress()
        try Task.checkCancellation()
        try await submit()
        if !replies.isEmpty { break }
        if !awaited.isEmpty {
          receive(try await context.cluster.endedJobs())
        } else if unsentCount == 0 {
          if let limit, missing > maxMissing { throw Budget.End.limit(limit) }
          return nil
        }
      }
    } catch RunFailure.tooManyQuarantined(let summary, let jobs, let allowed) {
      throw RunFailure.tooManyQuarantined(summary.naming(lists), jobs: jobs, allowed: allowed)
    }
    let reply = replies.removeFirst()
    countAsEnded(reply.label, hasResult: reply.result != nil)
    return reply
  }

  private func countAsEnded(_ label: JobLabel, hasResult: Bool) {
    if !hasResult { missing += 1 }
    if let count = unanswered[label.array.name] {
      unanswered[label.array.name] = count > 1 ? count - 1 : nil
    } else if let count = followUps[label.index] {
      followUps[label.index] = count > 1 ? count - 1 : nil
    }
  }

  private func showProgress() {
    let asked = lists.map(\.positions.count).reduce(0, +)
    if asked == 0 { return }
    let open = min(asked, unanswered.values.reduce(0, +) + followUps.count)
    let answered = asked - open
    let asksStudent = lists.contains { !$0.isEmpty && $0.array.role == .student }
    context.progress.update { figures in
      figures.stage = stage
      figures.stage?.done = stage.total - open
      if asksStudent || answered < Self.repliesForThroughput { return }
      figures.secondsPerRequest = (.now - start) / .seconds(answered)
    }
  }

  private var unsentCount: Int { unsent.reduce(0) { $0 + $1.count } }

  /// Sends the added requests and as many others as the window has room for.
  private func submit() async throws {
    let requests = try added + takeUnsent(room)
    added = []
    let new = try withoutStoredJobs(requests)
    for request in new { awaited[request.label] = request.address }
    let haveAllEnded = awaited.isEmpty && unsentCount == 0
    var outlook = JobOutlook(
      unsubmitted: unsentCount, dependent: dependent, toleratesFailures: toleratesFailures,
      activeArrays: Set(unanswered.keys), usesResults: usesRepliesAtOnce || haveAllEnded)
    outlook.optional = context.optionalJobs.count
    window = try await context.cluster.submit(new, outlook: outlook)
  }

  /// The window is refilled a quarter at a time, because each submission is a transaction.
  private var room: Int {
    guard let window else { return 0 }
    let free = window - awaited.count - added.count
    return free >= min(unsentCount, (window + 3) / 4) ? free : 0
  }

  private func takeUnsent(_ count: Int) throws -> [LabeledRequest] {
    var requests: [LabeledRequest] = []
    for (place, list) in lists.enumerated() {
      while requests.count < count, let position = unsent[place].popFirst() {
        requests.append(try list.labeledRequest(at: position))
      }
    }
    return requests
  }

  /// Takes the outcomes that the store has, and returns the requests that need a new job.
  private func withoutStoredJobs(_ requests: [LabeledRequest]) throws -> [LabeledRequest] {
    if requests.isEmpty { return [] }
    var new: [LabeledRequest] = []
    var outdated: [JobID] = []
    let stored = try context.store.jobs(labeled: requests.map(\.label))
    for (request, job) in zip(requests, stored) {
      guard let job else {
        new.append(request)
        continue
      }
      switch (job.state, isSameRequest: job.address == request.address) {
      case (.unfinished, isSameRequest: true): awaited[request.label] = request.address
      case (.done(let result), isSameRequest: true):
        replies.append(Reply(label: request.label, result: result))
      case (.quarantined, isSameRequest: true): replies.append(Reply(label: request.label))
      case (_, isSameRequest: false):
        outdated.append(job.id)
        new.append(request)
      }
    }
    try context.store.discard(outdated)
    try context.store.adoptCarriedAnswers(for: new.map { ($0.address, $0.request) })
    return new
  }

  /// A job from before a restart may end before its request is built. It is ignored here, and
  /// `withoutStoredJobs` finds it later.
  private func receive(_ jobs: [EndedJob]) {
    replies = []
    for job in jobs where awaited[job.label] == job.address {
      awaited[job.label] = nil
      if let reached = job.limit {
        limit = reached
        countAsEnded(job.label, hasResult: false)
        continue
      }
      var reply = Reply(label: job.label)
      if case .success(let result) = job.outcome { reply.result = result }
      replies.append(reply)
    }
  }
}
