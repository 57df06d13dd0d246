import ClusterFixtures
import Comd
import ComdClients
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdStore
import ComdWire
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdSharedSteps

/// A cluster whose teacher is an endpoint that costs 7 per answer.
private func cluster(_ server: ScriptedServer, concurrency: Int = 1) throws -> TinyCluster {
  let cluster = try TinyCluster()
  let text = try String(contentsOfFile: cluster.config, encoding: .utf8)
    .replacing(
      "{ path: teacher, chat_template: plain, precision: f32 }",
      with: """
        { endpoint: "\(server.url)", model: m, max_concurrency: \(concurrency), \
        price: { input: 1e6, output: 0 } }
        """
    )
    .replacing(", captions: captions.json", with: "")
    .split(separator: "\n").filter { !$0.hasPrefix("pretrain:") && !$0.hasPrefix("evaluate:") }
  try Data(text.joined(separator: "\n").utf8).write(to: URL(filePath: cluster.config))
  return cluster
}

/// A coordinator without workers.
private func run(_ cluster: TinyCluster, budget: Double) async throws {
  var settings = try RunSettings.load(file: cluster.config)
  settings.budget = budget
  // Replay needs a worker, to check the student before the teacher is asked.
  settings.method.replays = false
  let folder = cluster.folder + "/run"
  let ring = try KeyRing.make(
    folder: folder + "/keys", workers: [], control: "tcp://127.0.0.1:1",
    bulk: "tcp://127.0.0.1:1")
  var log = Logger(label: "coordinator")
  log.logLevel = .critical
  let coordinator = CoordinatorService(
    settings: settings, runFolder: folder, keysFolder: ring.folder, log: log
  ) { [settings, log] in
    try DistillationProgram(settings, recipe: settings.recipe, in: $0, log: log)
  }
  _ = try await coordinator.run(onListening: { _, _ in })
}

@Suite("A run whose teacher is an endpoint", .timeLimit(.minutes(20)))
struct ServedTeacherTests {
  @Test("stops at the budget, and resumes with a higher one without repeating requests")
  func budget() async throws {
    let server = try ScriptedServer { _, _ in .json(completion("3")) }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    for _ in 0..<2 {
      await #expect(throws: Budget.End.self) { try await run(cluster, budget: 50) }
      #expect(server.requests.count == 7, "each costs 7, the probes too")
      guard case .failed(let reason) = state(cluster) else {
        Issue.record("\(state(cluster))")
        return
      }
      #expect(reason.contains("budget"))
    }
    let further = Task { try await run(cluster, budget: 1000) }
    while server.questions.count < 12 { try await Task.sleep(for: .milliseconds(20)) }
    further.cancel()
    _ = try await further.value
    #expect(Set(server.questions).count == 12 && server.questions.count == 12)
    #expect(state(cluster) == .stopped)
  }

  @Test("retries its quarantined jobs when it resumes")
  func retried() async throws {
    // The first answer is followed by failures, of which the 11th aborts the run.
    let isRepaired = Mutex(false)
    let server = try ScriptedServer { number, body in
      let fails = number > 3 && !body.contains("Hello") && !isRepaired.withLock { $0 }
      return fails ? .json("{}", status: 400) : .json(completion("3"))
    }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    let error = await #expect(throws: Aborted.self) { try await run(cluster, budget: 1000) }
    #expect(error?.description.contains("11 of 12 jobs were quarantined") == true)

    isRepaired.withLock { $0 = true }
    let resumed = Task { try await run(cluster, budget: 1000) }
    let store = try RunStore(reading: cluster.folder + "/run")
    while try store.results(of: .teacherAnswers).count < 12 {
      try await Task.sleep(for: .milliseconds(20))
    }
    resumed.cancel()
    _ = try await resumed.value
    #expect(try store.events(ofKind: HistoryEvent.quarantine).isEmpty)
  }

  @Test("does not take its endpoint for broken if it resumes with the requests that always fail")
  func stillFailing() async throws {
    let answered = Mutex<String?>(nil)
    let isResumed = Mutex(false)
    let server = try ScriptedServer { _, body in
      if body.contains("Hello") { return .json(completion("3")) }
      let isFirst = answered.withLock { first in
        first = first ?? body
        return first == body
      }
      if isFirst { return .json(completion("3")) }
      return .json("{}", status: isResumed.withLock { $0 } ? 500 : 400)
    }
    defer { server.close() }
    let cluster = try cluster(server, concurrency: 8)
    defer { cluster.remove() }
    await #expect(throws: Aborted.self) { try await run(cluster, budget: 1000) }
    isResumed.withLock { $0 = true }
    let error = await #expect(throws: Aborted.self) { try await run(cluster, budget: 1000) }
    #expect(error?.description.contains("raise `data.max_invalid_fraction`") == true)
  }

  private func state(_ cluster: TinyCluster) -> OfflineState {
    OfflineState(RunFolder(path: cluster.folder + "/run"))
  }

  @Test("expects the judge's first requests to cost as much as the teacher's most expensive one")
  func firstRequestsOfRole() async throws {
    struct Unused: Backend {
      let capacity = 1
      func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
        throw CancellationError()
      }
    }
    let server = try ScriptedServer { _, _ in .json("{}") }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    var settings = try RunSettings.load(file: cluster.config)
    settings.budget = 30
    let budget = Budget(settings.services, store: try RunStore(folder: cluster.folder + "/run"))
    try await budget.backend(Unused(), as: .teacher).counting {
      try await requestMeter?.reserve()
      requestMeter?.settle(TokenUsage(requests: 1, promptTokens: 7))
    }

    await #expect(throws: Budget.End.self) {
      try await budget.backend(Unused(), as: .judge).counting {
        for _ in 0..<20 { try await requestMeter?.reserve() }
      }
    }
    #expect(try budget.ledger.totals()[.judge]?.usage.requests == 3)
  }

  @Test("refuses a judge that has the teacher's model name at another URL")
  func sameName() throws {
    let server = try ScriptedServer { _, _ in .json(completion("yes")) }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    var settings = try RunSettings.load(file: cluster.config)
    let budget = Budget(settings.services, store: try RunStore(folder: cluster.folder + "/run"))
    func services() throws -> ModelServices {
      try ModelServices(settings.services, budget: budget, log: Logger(label: "test")) { _ in [] }
    }
    settings.endpoints[.judge] = settings.endpoints[.teacher]
    _ = try services()
    settings.endpoints[.judge]?.url += "/other"
    #expect { try services() } throws: { "\($0)".hasPrefix("models.judge: it has another URL") }
  }

  @Test("starts even if the teacher spends the probe's one token on reasoning")
  func thinking() async throws {
    let server = try ScriptedServer { _, _ in .json(completion("<think>", finish: "length")) }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    let settings = try RunSettings.load(file: cluster.config)
    let budget = Budget(settings.services, store: try RunStore(folder: cluster.folder + "/run"))
    let services = try ModelServices(settings.services, budget: budget, log: Logger(label: "test"))
    { _ in []
    }
    try await services.check(settings.services, Logger(label: "test"))
    #expect(server.requests.count == 1)
  }

  @Test(
    "aborts at startup if the endpoint rejects all requests, and names the address",
    arguments: [
      ScriptedServer.Response.json("<html>Chat</html>"), .json("{}", status: 401),
      .json(#"{"detail": "Not Found"}"#, status: 404),
      .json(#"{"error": "no model m"}"#, status: 400),
    ])
  func hopeless(reply: ScriptedServer.Response) async throws {
    let server = try ScriptedServer { _, _ in reply }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    await #expect {
      try await run(cluster, budget: 1000)
    } throws: { error in
      "\(error)".contains("http://127.0.0.1:\(server.port)/v1/chat/completions: ")
    }
    #expect(server.requests.count == 2)
  }

  @Test("aborts at startup if the run has images and the endpoint rejects them")
  func blind() async throws {
    let server = try ScriptedServer { _, body in
      body.contains("image_url")
        ? .json(#"{"error": {"message": "no mmproj"}}"#, status: 500) : .json(completion("3"))
    }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    await #expect {
      try await run(cluster, budget: 1000)
    } throws: { error in
      "\(error)".contains("with an image") && "\(error)".contains("no mmproj")
    }
    #expect(server.questions.isEmpty)
  }

  @Test("aborts at startup if there is a budget and the endpoint reports no usage")
  func uncounted() async throws {
    let server = try ScriptedServer { _, _ in
      .json(#"{"choices": [{"message": {"content": "3"}}]}"#)
    }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    await #expect(throws: Budget.End.self) { try await run(cluster, budget: 30) }
    #expect(server.questions.isEmpty)
  }

  @Test("stops at its budget, pricing replies without usage like the most expensive one")
  func someUncounted() async throws {
    let server = try ScriptedServer { number, _ in
      .json(number < 4 ? completion("3") : #"{"choices": [{"message": {"content": "3"}}]}"#)
    }
    defer { server.close() }
    let cluster = try cluster(server)
    defer { cluster.remove() }
    await #expect(throws: Budget.End.self) { try await run(cluster, budget: 50) }
    #expect(server.requests.count == 7)
  }
}
