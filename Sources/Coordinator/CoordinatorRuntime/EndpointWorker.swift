import CoordinatorCore
import Domain
import Endpoints
import Executors
import Foundation
import Logging
import Transport

/// Takes jobs like any other worker and sends them to an OpenAI-compatible endpoint. Runs in the
/// coordinator's process, so that no worker needs the API key.
actor EndpointWorker {
  private let id: WorkerID
  private let model: Digest
  private let client: ChatClient
  private let loop: ClusterLoop
  private let ledger: TokenLedger
  private let log: Logger
  private let heartbeatEvery: Duration

  private var questions: [JobID: Task<Void, Never>] = [:]
  /// Results not yet reported to the loop.
  private var ended: [(report: JobReport, role: ModelRole, usage: TokenUsage)] = []
  private let endings = Signal()
  /// Results reported to the loop but not acknowledged. The loop drops results while it rereads its
  /// inputs after detecting a faulty worker.
  private var unacknowledged: [JobAttempt: JobReport] = [:]
  private var sequence: UInt64 = 0
  /// Set when the budget is spent and jobs remain: in-flight requests finish, then the run ends.
  private var budgetEnd: TokenLedger.BudgetEnd?
  private var trouble: String?
  private var hasLoggedLogprobs = false

  /// - Parameter name: of the worker, in logs and reports.
  init(
    name: String, model: Digest, client: ChatClient, loop: ClusterLoop, ledger: TokenLedger,
    heartbeatEvery: Duration, log: Logger
  ) {
    id = WorkerID(name: name, incarnation: .random(in: 1...UInt64.max))
    self.model = model
    self.client = client
    self.loop = loop
    self.ledger = ledger
    self.heartbeatEvery = heartbeatEvery
    self.log = log
  }

  /// Works until the run is over or the task is cancelled.
  ///
  /// - Throws: `TokenLedger.BudgetEnd` when the budget is spent.
  func run() async throws {
    let (messages, inbox) = AsyncStream.makeStream(of: CoordinatorMessage.self)
    await loop.connect(id) { inbox.yield($0) }
    defer { for question in questions.values { question.cancel() } }
    try await race(
      beat, report,
      { for await message in messages where try await self.handle(message) { return } })
  }

  /// - Returns: whether the run is over.
  private func handle(_ message: CoordinatorMessage) async throws -> Bool {
    switch message {
    case .helloWanted: try await sayHello()
    case .assign(let assignments):
      budgetEnd = ledger.end
      try stopAtBudget()
      if budgetEnd != nil { break }
      let answered = answered
      for assignment in assignments
      where questions[assignment.job] == nil && !answered.contains(assignment.job) {
        let role = await loop.role(of: assignment.job) ?? .teacher
        questions[assignment.job] = Task { await self.ask(assignment, as: role) }
      }
    case .cancel(let jobs):
      for job in jobs { questions.removeValue(forKey: job)?.cancel() }
    case .refused(let refusal): log.error("\(id.name) was refused: \(refusal)")
    case .drain: return true
    case .acknowledge(let attempts):
      for attempt in attempts { unacknowledged[attempt] = nil }
      try stopAtBudget()
    case .welcome, .prepareTraining, .testLinks, .openStep, .commitStep, .export, .endTraining:
      break
    }
    return false
  }

  private func ask(_ assignment: Assignment, as role: ModelRole) async {
    guard let request = assignment.request.generation,
      let (outcome, usage) = try? await client.answer(request)
    else { return }
    guard questions.removeValue(forKey: assignment.job) != nil else { return }
    ended.append((JobReport(assignment, outcome), role, usage))
    endings.raise()
  }

  /// Jobs whose results may still have to be reported.
  private var answered: Set<JobID> {
    Set(ended.map(\.report.job) + unacknowledged.keys.map(\.job))
  }

  /// Reports results as they arrive, batching those that arrive together.
  private func report() async throws {
    while !Task.isCancelled {
      await endings.wait()
      let taken = ended
      ended = []
      if taken.isEmpty { continue }
      for (report, _, _) in taken { unacknowledged[report.jobAttempt] = report }
      try ledger.add(taken.map { ($0.role, $0.usage) })
      try await loop.handle(.received(.reports(taken.map(\.report)), from: id))
      try stopAtBudget()
    }
  }

  private func stopAtBudget() throws {
    if let budgetEnd, questions.isEmpty, ended.isEmpty, unacknowledged.isEmpty { throw budgetEnd }
  }

  private func beat() async throws {
    try await sayHello()
    while !Task.isCancelled {
      sequence += 1
      let holding = answered.union(questions.keys).sorted()
      // Once the budget is spent, one more job shows that the run cannot finish within it.
      let most = ledger.end == nil ? await client.capacity : 1
      let free = most - holding.count
      try await loop.handle(
        .received(
          .heartbeat(
            Heartbeat(
              sequence: sequence, holding: holding, credit: max(0, free), busyMilliseconds: 0,
              training: nil, trainingStatus: nil)), from: id))
      let reports = unacknowledged.sorted { $0.key < $1.key }.map(\.value)
      if !reports.isEmpty { try await loop.handle(.received(.reports(reports), from: id)) }
      let now = await client.trouble
      if now != trouble { await loop.setTrouble(now, of: id.name) }
      trouble = now
      if !hasLoggedLogprobs, let reason = await client.logprobsRefusal {
        hasLoggedLogprobs = true
        log.warning("\(id.name) is asked without logprobs from now on: \(reason)")
      }
      try await Task.sleep(for: heartbeatEvery)
    }
  }

  private func sayHello() async throws {
    // Nobody connects to it, but a hello needs an address and a key.
    let hello = WorkerHello(
      protocolVersion: protocolVersion, worker: id, threads: 1, memoryBytes: 0, kernelSet: "none",
      peerEndpoint: "tcp://*:0", peerPublicKey: try CurveKeyPair.generate().publicKey, models: [],
      served: [model])
    try await loop.handle(.received(.hello(hello), from: id))
  }
}
