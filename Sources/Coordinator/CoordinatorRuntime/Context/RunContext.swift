package import ComdCoordinatorCore
package import ComdMessages
package import ComdStore

/// Everything with which a recipe computes: phases, requests and training runs.
///
/// A recipe is an async function that resumes by running again from the top. That takes seconds,
/// because nothing is done twice:
/// - `phase` and `once` store what their body returns, and skip the body from then on;
/// - `ask` and `stream` send only the requests that have not ended yet;
/// - `train` continues from the last committed step.
///
/// In return, a recipe has to be deterministic. What it decides from the clock or the budget
/// belongs in `once`, and it must not depend on the order in which results arrive.
///
/// A recipe makes one call at a time.
package final class RunContext {
  package let store: RunStore
  package let progress: RecipeProgress
  let cluster: any Cluster
  /// The jobs of this phase from `occupyWorkers`.
  private(set) var optionalJobs: [JobLabel] = []

  package init(store: RunStore, cluster: any Cluster, progress: RecipeProgress = RecipeProgress()) {
    self.store = store
    self.cluster = cluster
    self.progress = progress
  }

  // MARK: Phases and facts

  /// Runs one phase, unless the run has finished it before.
  ///
  /// - Returns: what `body` returns, now or at that time. It is stored as a fact under the
  ///   phase's name, so it should be small: see `record`.
  package func phase<Value: Codable>(_ phase: RunPhase, _ body: () async throws -> Value)
    async throws -> Value
  {
    try await once(phase.name) {
      try await enter(phase)
      return try await body()
    }
  }

  /// Runs a phase that leaves only results and records, unless the run has finished it before.
  package func phase(_ phase: RunPhase, _ body: () async throws -> Void) async throws {
    let _: Bool = try await self.phase(phase) {
      try await body()
      return true
    }
  }

  /// Returns the fact that is stored under `name`, or else computes it and stores it as JSON.
  package func once<Value: Codable>(_ name: String, _ decide: () async throws -> Value) async throws
    -> Value
  {
    // The explicit wrapping distinguishes a stored nil from a fact that was never stored.
    if let stored: Value = try store.value(name) as Value? { return stored }
    let value = try await decide()
    try Task.checkCancellation()
    try store.setValue(name, value)
    return value
  }

  /// Announces a phase without storing its outcome. A resumed recipe must skip this call once the
  /// phase is over, as it does inside `once`: entering a phase that the run has left would discard
  /// the jobs of the present one.
  ///
  /// - Parameter keepsJobs: false if the phase's inputs have changed since it was interrupted.
  package func enter(_ phase: RunPhase, keepsJobs: Bool = true) async throws {
    progress.update { $0.stage = nil }
    optionalJobs = []
    try await cluster.enter(phase, keepsJobs: keepsJobs)
  }

  package func show(_ message: RecipeMessage) async { await cluster.show(message) }

  // MARK: Requests

  /// Has the workers answer all of these requests, and waits for that. Afterwards,
  /// `store.results(of:)` has the results by index; a request that was quarantined, or that a limit
  /// has declined, has none.
  ///
  /// - Parameters:
  ///   - stage: the title and the unit of the progress bar.
  ///   - toleratesFailures: whether any number of the requests may be quarantined.
  ///   - maxMissing: how many requests may be without a result if a limit is reached. The default
  ///     is none, or any number if failures are tolerated.
  ///   - followedBy: how many further requests the phase is expected to send.
  ///   - onResult: called with the index of each result that was not there before, in any order.
  ///     The result may still be replaced until this call returns.
  /// - Returns: the limit that has declined some of the requests; nil if none has.
  /// - Throws: `RunFailure` if too many requests are quarantined, or all of them.
  ///   `Budget.End.limit` if too many are missing at a limit.
  @discardableResult
  package func ask(
    _ lists: [Requests], as stage: Stage = Stage("Answering"), toleratesFailures: Bool = false,
    maxMissing: Int? = nil, followedBy dependent: Int = 0,
    onResult: (Int, GenerationResult) async -> Void = { _, _ in }
  ) async throws -> ReachedLimit? {
    var stage = stage
    stage.total = lists.map(\.positions.count).reduce(0, +)
    let stream = RequestStream(
      try lists.map(withoutEnded), as: stage, in: self, usesRepliesAtOnce: false,
      toleratesFailures: toleratesFailures, maxMissing: maxMissing ?? (toleratesFailures ? .max : 0)
    )
    stream.dependent = dependent
    while let reply = try await stream.next() {
      if let result = reply.result { await onResult(reply.label.index, result) }
    }
    if toleratesFailures { return stream.limit }
    try await requireAnyResult(of: lists)
    if let limit = stream.limit {
      let consequence = "continues without \(stream.missing) answers"
      await show(.warning("the run has reached \(limit.name), and \(consequence)"))
    }
    return stream.limit
  }

  @discardableResult
  package func ask(
    _ list: Requests, as stage: Stage = Stage("Answering"), toleratesFailures: Bool = false,
    maxMissing: Int? = nil, followedBy dependent: Int = 0,
    onResult: (Int, GenerationResult) async -> Void = { _, _ in }
  ) async throws -> ReachedLimit? {
    try await ask(
      [list], as: stage, toleratesFailures: toleratesFailures, maxMissing: maxMissing,
      followedBy: dependent, onResult: onResult)
  }

  /// Returns the replies to these requests as they arrive, so that a recipe can add requests that
  /// depend on them while the others are still running. Stored replies are returned, too.
  ///
  /// - Parameter toleratesFailures: whether any number of the requests may be quarantined, or be
  ///   declined by a limit.
  package func stream(
    _ list: Requests, as stage: Stage = Stage("Answering"), toleratesFailures: Bool = false
  ) -> RequestStream {
    var stage = stage
    stage.total = list.positions.count
    return RequestStream(
      [list], as: stage, in: self, usesRepliesAtOnce: true, toleratesFailures: toleratesFailures,
      maxMissing: toleratesFailures ? .max : 0)
  }

  // MARK: Overlapping phases

  /// Has an endpoint answer requests that a later call is certain to ask, whenever it would
  /// otherwise be idle. That call then finds them in the ledger, so this changes only its time.
  package func prefetch(_ list: Requests) async throws {
    let open = try withoutEnded(list)
    let requests = try open.positions.prefix(Self.overlappingMax).map(open.labeledRequest)
    try store.adoptCarriedAnswers(for: requests.map { ($0.address, $0.request) })
    await cluster.prefetch(requests)
  }

  /// Gives the workers requests whose results nobody reads, to fill their caches. The phase does
  /// not wait for them, and those that are unfinished at its end are discarded.
  package func occupyWorkers(with list: Requests) async throws {
    let ended = try store.endedIndices(of: list.array)
    let open = list.filter { !ended.contains($0) }
    let requests = try open.positions.prefix(Self.overlappingMax).map(open.labeledRequest)
    if requests.isEmpty { return }
    optionalJobs = requests.map(\.label)
    let new = try zip(requests, store.jobs(labeled: optionalJobs)).filter { $1 == nil }.map(\.0)
    _ = try await cluster.submit(new, outlook: JobOutlook(toleratesFailures: true))
  }

  /// The most requests that either call takes from its list, which bounds their memory.
  private static let overlappingMax = 4_096

  // MARK: Failures and resuming

  /// How the jobs of the current phase have ended, with the records that `lists` name for them.
  package func summary(naming lists: [Requests]) async -> PhaseSummary {
    await cluster.summary().naming(lists)
  }

  /// How many stored jobs of an array are compared with their requests when a phase resumes.
  private static let spotChecks = 200

  /// Skips the requests whose jobs have ended, without building them: there may be millions.
  ///
  /// That relies on an index always standing for the same request. A sample is checked, in case a
  /// recipe has been edited. If one differs, nothing is skipped, and the stream compares them all.
  private func withoutEnded(_ list: Requests) throws -> Requests {
    if list.isEmpty { return list }
    let ended = try store.endedIndices(of: list.array)
    let skipped = list.filter(ended.contains)
    let sample = try skipped.evenSample(Self.spotChecks).map { try list.labeledRequest(at: $0) }
    let stored = try store.jobs(labeled: sample.map(\.label))
    let isUnchanged = zip(sample, stored).allSatisfy { $0.address == $1?.address }
    return isUnchanged ? list.filter { !ended.contains($0) } : list
  }

  /// Throws if every job of the phase was quarantined, and these requests have no earlier result.
  private func requireAnyResult(of lists: [Requests]) async throws {
    let summary = await summary(naming: lists)
    guard summary.quarantined > 0 else { return }
    let optionalResults = try store.jobs(labeled: optionalJobs).count { job in
      if case .done = job?.state { true } else { false }
    }
    guard summary.quarantined + optionalResults >= summary.ended else { return }
    for list in lists {
      let quarantined = try store.quarantinedIndices(of: list.array)
      if !list.filter({ !quarantined.contains($0) }).isEmpty { return }
    }
    throw RunFailure.noUsableResults(summary)
  }

  // MARK: Training

  /// Trains a student on the cluster, or continues the training run with this id.
  ///
  /// - Parameter makePlan: builds the samples and the plan. It is only called if no plan is stored.
  /// - Returns: the digest of the trained student's manifest.
  package func train(_ id: TrainingID, makePlan: () throws -> TrainingPlan) async throws -> Digest {
    let begun = try store.trainings().first { $0.plan.training == id }
    let plan = try begun?.plan ?? makePlan()
    precondition(plan.training == id, "the plan is that of \(id)")
    progress.begin(Stage(id == .pretraining ? "Pretraining" : "Fine-tuning", unit: "steps"))
    return try await cluster.train(plan).model
  }
}
