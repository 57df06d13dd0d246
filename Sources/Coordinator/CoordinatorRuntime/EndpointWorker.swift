import ComdClients
import ComdCoordinatorCore
import ComdMessages
import ComdPlatform
import ComdStore
import ComdWire
import Logging

/// Takes jobs like any other worker and sends them to an OpenAI-compatible endpoint, or to a human
/// teacher. Runs in the coordinator's process, so that no worker needs the API key.
actor EndpointWorker {
  private let id: WorkerID
  private let service: ModelServices.Service
  private let loop: ClusterLoop
  private let image: @Sendable (Digest) throws -> [UInt8]
  private let log: Logger
  private let heartbeatEvery: Duration

  private var questions: [JobID: Task<Void, Never>] = [:]
  /// Requests from `Cluster.prefetch` that are under way, by address.
  private var prefetches: [Digest: Task<Void, Never>] = [:]
  /// The ledger stores no failures, so these wait here for their jobs, and are not paid for twice.
  private var failedPrefetches: [Digest: Reply] = [:]
  /// The number of prefetched replies, and of those that have failed or were truncated.
  private var prefetched = (replies: 0, unusable: 0)
  /// Results not yet reported to the loop.
  private var ended: [JobReport] = []
  /// Jobs that a limit does not allow, and that are not yet reported to the loop.
  private var declined: [(job: JobID, limit: ReachedLimit)] = []
  /// Why the run cannot go on: the cost is unknown, every request fails, or the ledger does.
  private var failure: (any Error)?
  private let endings = Signal()
  /// Results reported to the loop but not acknowledged. The loop drops results while it rereads its
  /// inputs after detecting a faulty worker.
  private var unacknowledged: [JobAttempt: JobReport] = [:]
  private var sequence: UInt64 = 0
  private var trouble: String?

  /// - Parameter image: reads an image of the run.
  init(
    _ service: ModelServices.Service, image: @escaping @Sendable (Digest) throws -> [UInt8],
    loop: ClusterLoop, heartbeatEvery: Duration, log: Logger
  ) {
    id = WorkerID(name: service.role.rawValue, incarnation: .random(in: 1...UInt64.max))
    self.service = service
    self.image = image
    self.loop = loop
    self.heartbeatEvery = heartbeatEvery
    self.log = log
  }

  /// Works until the run is over or the task is cancelled.
  ///
  /// - Throws: `Budget.End.uncounted` or `EndpointFailing`.
  func run() async throws {
    let (messages, inbox) = AsyncStream.makeStream(of: CoordinatorMessage.self)
    await loop.connect(id) { inbox.yield($0) }
    var end = Result<Void, any Error> {}
    do {
      try await race(
        beat, report,
        { for await message in messages where try await self.handle(message) { return } })
    } catch {
      end = .failure(error)
    }
    // The answers to requests in flight still go into the ledger.
    let open = Array(questions.values) + prefetches.values
    for question in open { question.cancel() }
    for question in open { await question.value }
    try end.get()
  }

  /// - Returns: whether the run is over.
  private func handle(_ message: CoordinatorMessage) async throws -> Bool {
    switch message {
    case .helloWanted: try await sayHello()
    case .assign(let assignments):
      let answered = answered
      for assignment in assignments
      where questions[assignment.job] == nil && !answered.contains(assignment.job) {
        let role = await loop.role(of: assignment.job) ?? .teacher
        questions[assignment.job] = Task { await self.ask(assignment, as: role) }
      }
    case .cancel(let jobs):
      for job in jobs { questions.removeValue(forKey: job)?.cancel() }
    case .refused(let refusal): log.error("\(id.name) was refused: \(refusal)")
    case .drain:
      try await loop.handle(.received(.goodbye, from: id))
      return true
    case .acknowledge(let attempts):
      for attempt in attempts { unacknowledged[attempt] = nil }
    case .welcome, .prepareTraining, .testLinks, .openStep, .commitStep, .export, .endTraining:
      break
    }
    return false
  }

  private func ask(_ assignment: Assignment, as role: ModelRole) async {
    guard let request = assignment.request.generation, let backend = service.backends[role]
    else { return }
    do {
      let reply =
        if let failed = failedPrefetches.removeValue(forKey: assignment.address) { failed } else {
          try await backend.answer(request, images: request.prompt.images(from: image))
        }
      guard questions.removeValue(forKey: assignment.job) != nil else { return }
      ended.append(JobReport(assignment, reply.outcome))
    } catch Budget.End.limit(let limit) {
      guard questions.removeValue(forKey: assignment.job) != nil else { return }
      declined.append((assignment.job, limit))
    } catch let failing as EndpointFailing where role.isDispensable {
      // Only the job fails, so the recipe decides what follows.
      guard questions.removeValue(forKey: assignment.job) != nil else { return }
      ended.append(JobReport(assignment, .failure(.requestRefused("\(failing)"))))
    } catch is CancellationError {
      return
    } catch {
      failure = failure ?? error
    }
    endings.raise()
  }

  /// Fills the endpoint's free slots with requests that the recipe is going to submit. If many of
  /// their replies are unusable, the rest is left to their phases, which tell the user.
  private func startPrefetches() async {
    guard service.client != nil, prefetched.unusable < 10 + prefetched.replies / 10 else { return }
    let free = await service.capacity - questions.count - prefetches.count
    guard free > 0 else { return }
    for request in await loop.takePrefetches(free, for: service.model) {
      prefetches[request.address] = Task { await self.prefetch(request) }
    }
  }

  /// An error is not handled here, because the request's job will meet it again.
  private func prefetch(_ labeled: LabeledRequest) async {
    let request = labeled.request
    let reply = try? await service.backends[labeled.label.array.role]?.answer(
      request, images: request.prompt.images(from: image))
    prefetches[labeled.address] = nil
    prefetched.replies += 1
    if case .success(let result) = reply?.outcome {
      if result.stop.isTruncated { prefetched.unusable += 1 }
    } else {
      prefetched.unusable += 1
      failedPrefetches[labeled.address] = reply
    }
    endings.raise()
  }

  /// Jobs whose results may still have to be reported.
  private var answered: Set<JobID> {
    Set(ended.map(\.job) + declined.map(\.job) + unacknowledged.keys.map(\.job))
  }

  /// Reports results as they arrive, batching those that arrive together.
  private func report() async throws {
    while !Task.isCancelled {
      await endings.wait()
      if let failure { throw failure }
      if let limit = declined.last?.limit {
        let jobs = declined.map(\.job)
        declined = []
        try await loop.handle(.declined(jobs, limit))
      }
      let taken = ended
      ended = []
      for report in taken { unacknowledged[report.jobAttempt] = report }
      if !taken.isEmpty { try await loop.handle(.received(.reports(taken), from: id)) }
      await startPrefetches()
    }
  }

  private func beat() async throws {
    try await sayHello()
    while !Task.isCancelled {
      sequence += 1
      let holding = answered.union(questions.keys).sorted()
      let free = await service.capacity - holding.count
      try await loop.handle(
        .received(
          .heartbeat(
            Heartbeat(
              sequence: sequence, holding: holding, credit: max(0, free), busyMilliseconds: 0,
              training: nil, trainingStatus: nil)), from: id))
      let reports = unacknowledged.sorted { $0.key < $1.key }.map(\.value)
      if !reports.isEmpty { try await loop.handle(.received(.reports(reports), from: id)) }
      endings.raise()
      let now = await service.client?.trouble
      if now != trouble { await loop.setTrouble(now, of: id.name) }
      trouble = now
      try await Task.sleep(for: heartbeatEvery)
    }
  }

  private func sayHello() async throws {
    // Nobody connects to it, but a hello needs an address and a key.
    let hello = WorkerHello(
      protocolVersion: protocolVersion, worker: id, threads: 1, memoryBytes: 0, kernelSet: "none",
      peerEndpoint: "tcp://*:0", peerPublicKey: try CurveKeyPair.generate().publicKey, models: [],
      served: [service.model])
    try await loop.handle(.received(.hello(hello), from: id))
  }
}
