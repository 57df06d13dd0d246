public import ComdDomain

/// Schedules requests that belong to no run. Leases, retries and the loss of workers are handled as
/// in a run, but nothing is stored, and nothing is kept about a request that has ended.
public struct PredictionScheduler: Sendable {
  public enum Event: Hashable, Sendable {
    /// A new request, with a number of the caller's choice and the digest of its canonical bytes.
    case submitted(Int, GenerationRequest, address: Digest)
    /// The others are as in `CoordinatorCore.Event`.
    case received(WorkerMessage, from: WorkerID)
    case disconnected(WorkerID)
    case tick
    case command(Command)
  }

  public enum Effect: Hashable, Sendable {
    case send(WorkerID, CoordinatorMessage)
    case note(Note)
    /// The request with this number has ended.
    case ended(Int, JobOutcome)
    /// No worker can use a model, so its requests will not end.
    case fail(Trouble)
  }

  private static let predictions = JobArray("predictions", role: .student)

  private(set) var scheduler: Scheduler

  /// - Parameter firstJob: above the numbers of all jobs that workers may hold from an earlier
  ///   coordinator.
  public init(firstJob: Int64, at now: Moment) {
    // An image that cannot be decoded should not be tried six times.
    var limits = Limits()
    limits.failuresMax = 2
    // Two batches: a worker computes one while the next is on its way.
    limits.heldJobsMax = 64
    scheduler = Scheduler(
      name: "predict",
      registry: WorkerRegistry(revoked: [], kernelSet: nil, protocolVersion: protocolVersion),
      board: JobBoard(created: firstJob - 1, limits: limits, timing: Timing()), absent: [], at: now)
    scheduler.knowsAllJobs = true
    scheduler.board.open.keepsHomes = false
  }

  /// The number of requests that keeps the connected workers busy.
  public var demand: Int { 4 * scheduler.board.limits.heldJobsMax * scheduler.registry.names.count }

  /// Handles an event. Returns its effects, in the order in which to perform them.
  ///
  /// - Parameter isFollowed: another event follows at once, so that workers can be sent their next
  ///   jobs in one message.
  public mutating func handle(_ event: Event, at moment: Moment, isFollowed: Bool = false)
    -> [Effect]
  {
    var effects = Effects()
    let now = scheduler.advance(to: moment, &effects)
    switch event {
    case .submitted(let number, let request, let address):
      let job = Job(
        id: scheduler.board.nextID(), label: Self.predictions[number], address: address,
        request: .generation(request))
      scheduler.board.add([job], lookUp: false, &effects)
      scheduler.offerJobsToAll()
    case .received(let message, let worker):
      _ = scheduler.receive(message, from: worker, at: now, &effects)
    case .disconnected(let worker): scheduler.disconnected(worker, at: now, &effects)
    case .tick: scheduler.tick(hasBacklog: false, at: now, &effects)
    case .command(let command): scheduler.perform(command, &effects)
    }
    var ends = effects.settled.compactMap { end($0) }
    if let (model, failures) = scheduler.unusableModel(at: now) {
      ends.append(.fail(.model(model, failures)))
    }
    scheduler.releaseDrainedWorkers(isRunOver: false, &effects) { _ in false }
    if !isFollowed { scheduler.dispatch(at: now, &effects) }
    return effects.list.compactMap { effect -> Effect? in
      switch effect {
      case .send(let worker, let message): .send(worker, message)
      // The caller learns of a failure from the outcome.
      case .persist, .request, .note(.quarantined), .note(.failed): nil
      case .note(let note): .note(note)
      }
    } + ends
  }

  /// A quarantined job is taken off the board, and ends with its last failure.
  private mutating func end(_ job: EndedJob) -> Effect? {
    var outcome = job.outcome
    if outcome == nil, let entry = scheduler.board.entries.removeValue(forKey: job.id) {
      scheduler.board.byAddress[entry.job.address] = nil
      if case .quarantined(let reason) = entry.state {
        outcome = .failure(entry.failure ?? .machineFault("\(reason)"))
      }
    }
    return outcome.map { .ended(job.label.index, $0) }
  }
}
