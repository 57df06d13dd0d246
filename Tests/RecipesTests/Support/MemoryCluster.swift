import ComdBlobStore
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdPlatform
import ComdStore
import ComdWire

/// How the workers of a `MemoryCluster` behave.
struct Workers: Sendable {
  /// Nil quarantines the job.
  var reply: @Sendable (Job) -> GenerationResult? = \.plausibleResult
  /// The number of unfinished jobs that a recipe may have.
  var window = 64
  /// Decides which jobs end next, and how many at once. Nil ends them one by one, in order.
  var seed: UInt64? = 1
  var fault: Fault?
  /// How many jobs of other roles than the student are computed in all starts. Further ones are
  /// declined.
  var limit: Int?
}

/// A faulty worker, which gives a wrong result for the first job that it is meant for.
struct Fault: Sendable {
  enum Detection: Sendable {
    /// In the call that would have returned its result.
    case atOnce
    /// When the recipe has read that, and next trains or finishes.
    case late
  }

  var detection: Detection
  var affects: @Sendable (Job, RunPhase) -> Bool
}

/// What has happened in all starts of a run.
final class History: Sendable {
  struct Events {
    /// The phases that have begun, without those that were only resumed.
    var phases: [RunPhase] = []
    var jobs: [Job] = []
    /// The jobs that a sound worker has computed or failed at, in order, each with its phase.
    var computed: [(job: Job, phase: RunPhase)] = []
    /// The jobs that a faulty worker has answered.
    var falsified: [Job] = []
    /// For each job, how many had been computed when it was created.
    var computedBefore: [JobID: Int] = [:]
    var mostUnfinished = 0
    /// The requests that a recipe has promised to submit, each with the phase of that promise.
    var prefetched: [(request: LabeledRequest, phase: RunPhase)] = []
    var plans: [TrainingPlan] = []
    var outlooks: [JobOutlook] = []
    var warnings: [String] = []
    /// The faulty worker that has not been found yet.
    var suspect: WorkerID?
  }

  private let state = Mutex(Events())

  var events: Events { state.withLock { $0 } }

  @discardableResult
  func update<Value: Sendable>(_ change: (inout Events) -> Value) -> Value {
    state.withLock { change(&$0) }
  }
}

/// A cluster without workers, sockets or models. It commits the same changes to a real store as
/// `RunMachine` does, and like that is replaced after a restart or an exclusion.
actor MemoryCluster: Cluster {
  private static let soundWorker = WorkerID(name: "sound", incarnation: 1)
  private static let toleratedFailures = 10

  private let store: RunStore
  private let workers: Workers
  private let history: History
  /// Nil once the recipe has entered a phase.
  private var restored: RestoredRun?
  private var phase: RunPhase
  private var created: Int64
  private var unfinished: [Job] = []
  private var quarantined: [Job] = []
  private var ended = 0
  private var outlook = JobOutlook(toleratesFailures: true)

  init(_ store: RunStore, _ workers: Workers, _ history: History) throws {
    self.store = store
    self.workers = workers
    self.history = history
    let restored = try store.restore()
    self.restored = restored
    phase = restored.phase
    created = restored.jobsCreated
  }

  func enter(_ next: RunPhase, keepsJobs: Bool) throws {
    if next == .finished { try excludeSuspect() }
    if let stored = restored.take() {
      unfinished = stored.jobs.filter { $0.state != .quarantined }.map(\.job)
      quarantined = stored.jobs.filter { $0.state == .quarantined }.map(\.job)
      ended = stored.jobsDone + quarantined.count
    }
    if next == phase, keepsJobs { return }
    let discarded = unfinished.map { Change.discarded($0.id) }
    phase = next
    unfinished = []
    quarantined = []
    ended = 0
    history.update { $0.phases.append(next) }
    try store.commit(discarded + [.phase(next, firstJob: JobID(created + 1))])
  }

  func submit(_ requests: [LabeledRequest], outlook: JobOutlook) throws -> Int {
    precondition(restored == nil, "a recipe enters a phase before it submits requests")
    self.outlook = outlook
    let jobs = requests.map { request in
      created += 1
      return Job(
        id: JobID(created), label: request.label, address: request.address,
        request: .generation(request.request))
    }
    unfinished += jobs
    history.update { [count = unfinished.count] events in
      events.jobs += jobs
      events.outlooks.append(outlook)
      events.mostUnfinished = max(events.mostUnfinished, count)
      for job in jobs { events.computedBefore[job.id] = events.computed.count }
    }
    var changes: [Change] = jobs.isEmpty ? [] : [.jobsCreated(jobs)]
    if outlook.usesResults { changes.append(.resultsUsed(throughJob: JobID(created))) }
    try store.commit(changes)
    return workers.window
  }

  func prefetch(_ requests: [LabeledRequest]) {
    history.update { [phase] in $0.prefetched += requests.map { ($0, phase) } }
  }

  func endedJobs() throws -> [EndedJob] {
    guard !unfinished.isEmpty else { throw Deadlock(phase: phase) }
    var changes: [Change] = []
    var outcomes: [Digest: JobOutcome] = [:]
    let jobs: [EndedJob] = try takeNextJobs().map { job in
      if outcomes[job.address] == nil, let limit = try reachedLimit(of: job) {
        changes.append(.discarded(job.id))
        return EndedJob(job, nil, declinedAt: limit)
      }
      let outcome = try end(job, reusing: outcomes[job.address], &changes)
      outcomes[job.address] = outcome
      return EndedJob(job, outcome)
    }
    ended += jobs.count
    try store.commit(changes)
    if workers.fault?.detection == .atOnce { try excludeSuspect() }
    if quarantined.count > Self.toleratedFailures, !outlook.toleratesFailures {
      let total = ended + unfinished.count + outlook.unsubmitted
      throw RunFailure.tooManyQuarantined(summary(), jobs: total, allowed: Self.toleratedFailures)
    }
    return jobs
  }

  /// The student is a digest of the plan, so it differs whenever its training data does.
  func train(_ plan: TrainingPlan) throws -> TrainingExport {
    precondition(restored == nil, "a recipe enters a phase before it trains")
    let begun = try store.trainings().first { $0.plan.training == plan.training }
    if let export = begun?.export { return export }
    if begun == nil {
      history.update { $0.plans.append(plan) }
      try store.commit([.trainingPlanned(plan)])
    }
    try excludeSuspect()
    let student = try storeStudent(of: plan)
    let export = TrainingExport(training: plan.training, model: student, weights: student)
    try store.commit([.trainingFinished(export)])
    return export
  }

  func summary() -> PhaseSummary {
    let first = quarantined.sorted { $0.id < $1.id }.prefix(10).map {
      QuarantinedJob(job: $0.id, label: $0.label, reason: .failures(1, nil))
    }
    return PhaseSummary(
      phase: phase, ended: ended, quarantined: quarantined.count, firstQuarantined: first)
  }

  func show(_ message: RecipeMessage) {
    if case .warning(let text) = message { history.update { $0.warnings.append(text) } }
  }

  /// A faulty worker has been excluded, so this cluster has to be replaced.
  struct Replaced: Error {}

  /// The recipe waits although no job is unfinished.
  struct Deadlock: Error {
    var phase: RunPhase
  }

  /// Nil if the job may be computed, or need not be.
  private func reachedLimit(of job: Job) throws -> ReachedLimit? {
    guard let limit = workers.limit, job.role != .student,
      try store.ledger.known([job.address]).isEmpty
    else { return nil }
    let sent = history.events.computed.count { $0.job.role != .student }
    return sent < limit ? nil : .requests(sent: sent, limit: limit)
  }

  private func takeNextJobs() -> [Job] {
    guard let seed = workers.seed else { return [unfinished.removeFirst()] }
    var random = SeededRandom(seed: seed << 40 + UInt64(created) << 20 + UInt64(ended))
    let order = random.shuffled(unfinished)
    let count = 1 + random.below(workers.window)
    unfinished = Array(order.dropFirst(count))
    return Array(order.prefix(count))
  }

  /// - Returns: nil if the job is quarantined.
  private func end(_ job: Job, reusing uncommitted: JobOutcome?, _ changes: inout [Change]) throws
    -> JobOutcome?
  {
    let stored = try store.ledger.results(for: [job.address])[job.address]
    if let known = uncommitted ?? stored.map(JobOutcome.success) {
      changes.append(.reused(job.id, address: job.address))
      return known
    }
    if !quarantined.contains(where: { $0.address == job.address }) {
      let (worker, outcome) = compute(job)
      let report = JobReport(job: job.id, attempt: 1, address: job.address, outcome: outcome)
      changes.append(.leased(job.id, attempt: 1, to: worker))
      changes.append(
        report.isSuccess ? .accepted(report, from: worker) : .failed(report, from: worker))
      if report.isSuccess { return outcome }
    }
    changes.append(.quarantined(job.id))
    quarantined.append(job)
    return nil
  }

  private func compute(_ job: Job) -> (WorkerID, JobOutcome) {
    let isAffected = workers.fault?.affects(job, phase) == true
    let result = workers.reply(job)
    return history.update { [phase] events in
      if isAffected, events.falsified.isEmpty {
        let faulty = WorkerID(name: "faulty", incarnation: 1)
        events.suspect = faulty
        events.falsified.append(job)
        return (faulty, .success(job.wrongResult))
      }
      events.computed.append((job, phase))
      return (Self.soundWorker, result.map(JobOutcome.success) ?? .failure(.requestRefused("no")))
    }
  }

  private func storeStudent(of plan: TrainingPlan) throws -> Digest {
    let weights = plan.model.bytes + plan.dataset.bytes + encode(plan.arguments)
    let file = ModelManifest.File(
      path: "model.safetensors", size: Int64(weights.count), sha256: try store.blobs.put(weights))
    return try store.blobs.put(ModelManifest(files: [file]).canonicalBytes)
  }

  private func excludeSuspect() throws {
    guard let suspect = history.update({ $0.suspect.take() }) else { return }
    try store.commit([.distrusted(worker: suspect.name)])
    throw Replaced()
  }
}
