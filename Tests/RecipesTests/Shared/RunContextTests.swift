import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSharedSteps
import ComdStore
import TestSupport
import Testing

private let array = JobArray("questions", role: .teacher)
private let work = RunPhase("work")

private func request(_ text: String) -> GenerationRequest {
  GenerationRequest(
    model: digest(1), prompt: Prompt([.text(text)]),
    sampling: Sampling(temperature: 0, maxTokens: 1, seed: 0))
}

private func questions(_ count: Int, text: @escaping (Int) -> String = { "q\($0)" }) -> Requests {
  Requests(array, count: count, record: { "r\($0)" }, request: { request(text($0)) })
}

/// A store, on which each call of `start` is like a new process. Workers repeat the prompt.
private struct Bench {
  let folder: TemporaryFolder
  let store: RunStore
  let history = History()
  var workers = Workers(saying: \.text)

  var events: History.Events { history.events }

  init() throws {
    folder = try TemporaryFolder()
    store = try RunStore(folder: folder.path)
  }

  func start() async throws -> RunContext {
    let run = RunContext(store: store, cluster: try MemoryCluster(store, workers, history))
    try await run.enter(work)
    return run
  }

  func answers() throws -> [String] {
    try store.results(of: array).sorted { $0.key < $1.key }.map(\.value.text)
  }
}

@Suite("A recipe's context")
struct RunContextTests {
  private struct Interrupted: Error {}

  private func optional(_ count: Int) -> Requests {
    Requests(JobArray("optional", role: .student), count: count) { request("o\($0)") }
  }

  @Test("does not wait for optional jobs, and submits each once, also after a restart")
  func optionalJobs() async throws {
    var bench = try Bench()
    bench.workers.window = 1_000
    for _ in 0..<2 {
      let run = try await bench.start()
      try await run.occupyWorkers(with: optional(500))
    }
    #expect(bench.events.jobs.count == 500 && bench.events.computed.isEmpty)
  }

  @Test("fails if only optional jobs have results")
  func onlyOptionalResults() async throws {
    var bench = try Bench()
    bench.workers = Workers(reply: { $0.role == .student ? $0.plausibleResult : nil }, seed: nil)
    let run = try await bench.start()
    try await run.occupyWorkers(with: optional(5))
    await #expect(throws: RunFailure.self) { try await run.ask(questions(3)) }
    #expect(bench.events.outlooks.last?.optional == 5)
  }

  @Test("gives each list its own bar, which also counts what had ended before a restart")
  func stages() async throws {
    let bench = try Bench()
    try await bench.start().ask(questions(30))
    let run = try await bench.start()
    var shown: [Stage] = []
    try await run.ask(questions(200), as: Stage("Asking", unit: "images")) { _, _ in
      if let stage = run.progress.figures.stage { shown.append(stage) }
    }
    #expect(shown.first?.done == 30 && shown.allSatisfy { $0.total == 200 && $0.title == "Asking" })
    #expect(run.progress.figures.stage?.done == 200)
    #expect(run.progress.figures.secondsPerRequest != nil)
  }

  @Test("counts an item as done only when the requests that were added for it are")
  func followUps() async throws {
    let bench = try Bench()
    let run = try await bench.start()
    let checks = JobArray("checks", role: .judge)
    let stream = run.stream(questions(200))
    var checked = 0
    var shown = [0]
    while let reply = try await stream.next() {
      shown.append(try #require(run.progress.figures.stage?.done))
      #expect(shown[shown.count - 1] <= checked)
      if reply.label.array == checks {
        checked += 1
      } else {
        stream.add(checks[reply.label.index], request("check \(reply.label.index)"))
      }
    }
    #expect(shown == shown.sorted() && run.progress.figures.stage?.done == 200)
  }

  @Test("computes a fact once, even if it is nil")
  func once() async throws {
    let bench = try Bench()
    for later in [1, 2] {
      let run = try await bench.start()
      #expect(try await run.once("number") { later } == 1)
      #expect(try await run.once("nothing") { later == 1 ? nil : later } as Int? == nil)
    }
  }

  @Test("runs a phase again until it has finished, and then does not even enter it")
  func phase() async throws {
    let bench = try Bench()
    let run = try await bench.start()
    let first = RunPhase("first")
    await #expect(throws: Interrupted.self) { try await run.phase(first) { throw Interrupted() } }
    #expect(try await run.phase(first) { 1 } == 1)
    try await run.phase(RunPhase("second")) {}
    #expect(try await run.phase(first) { 2 } == 1)
    #expect(bench.events.phases.map(\.name) == ["work", "first", "second"])
  }

  @Test("stores no fact that a cancellation may have cut short")
  func cancelled() async throws {
    let bench = try Bench()
    let task = Task {
      try await bench.start().once("number") {
        withUnsafeCurrentTask { $0?.cancel() }
        return 1
      }
    }
    await #expect(throws: CancellationError.self) { try await task.value }
    #expect(try await bench.start().once("number") { 2 } == 2)
  }

  @Test("makes a training plan only once")
  func train() async throws {
    let bench = try Bench()
    let id = TrainingID(iteration: 1)
    let plan = TrainingPlan(
      training: id, model: digest(1), dataset: digest(2),
      arguments: TrainingArguments(learningRate: 1, trained: .all, seed: 0), stepsTotal: 1,
      checkpoint: nil)
    let export = TrainingExport(training: id, model: digest(3), weights: digest(4))
    try bench.store.commit([.trainingPlanned(plan), .trainingFinished(export)])
    for _ in 0..<2 {
      #expect(try await bench.start().train(id) { throw Interrupted() } == digest(3))
    }
  }

  @Test("builds and submits requests only as the window has room, a quarter of it at a time")
  func window() async throws {
    var bench = try Bench()
    bench.workers.window = 8
    bench.workers.seed = nil
    var built = 0
    var received = 0
    let requests = questions(100) { index in
      built += 1
      return "q\(index)"
    }
    try await bench.start().ask(requests, followedBy: 7) { _, _ in
      #expect(built <= received + 8)
      received += 1
    }
    #expect(built == 100 && received == 100 && bench.events.mostUnfinished == 8)
    #expect(Set(bench.events.computedBefore.values).count == 1 + 92 / 2)
    let outlooks = bench.events.outlooks
    #expect(
      outlooks.first == JobOutlook(unsubmitted: 100, dependent: 7, activeArrays: [array.name]))
    #expect(outlooks.last == JobOutlook(dependent: 7, usesResults: true))
    #expect(outlooks.count(where: \.usesResults) == 1)
  }

  @Test("sends only the missing requests after a restart, and awaits the unfinished ones")
  func resumed() async throws {
    var bench = try Bench()
    bench.workers.window = 8
    bench.workers.seed = nil
    let stream = try await bench.start().stream(questions(30))
    for _ in 0..<5 { _ = try await stream.next() }
    let ended = bench.events.computed.count
    #expect(try !bench.store.restore().jobs.isEmpty)

    // With a smaller window, some stored jobs end before their requests are built.
    bench.workers.window = 2
    bench.workers.seed = 1
    var texts: [String] = []
    let again = try await bench.start().stream(questions(30))
    while let reply = try await again.next() { texts.append(reply.result?.text ?? "") }
    #expect(texts.sorted() == (0..<30).map { "q\($0)" }.sorted())
    #expect(ended < 30 && bench.events.jobs.count == 30 && bench.events.computed.count == 30)
  }

  @Test("returns the replies to added requests, also to those that are added last")
  func added() async throws {
    let bench = try Bench()
    let followUps = JobArray("follow-ups", role: .judge)
    for _ in 0..<2 {
      var texts: Set<String?> = []
      let stream = try await bench.start().stream(questions(2))
      while let reply = try await stream.next() {
        texts.insert(reply.result?.text)
        guard reply.label.array == array else { continue }
        stream.add(followUps[reply.label.index], request("f\(reply.label.index)"))
      }
      #expect(texts == ["q0", "q1", "f0", "f1"] && bench.events.jobs.count == 4)
    }
  }

  @Test("replaces a job whose label has come to stand for another request", arguments: [1, 3])
  func changed(ended: Int) async throws {
    var bench = try Bench()
    bench.workers.seed = nil
    let stream = try await bench.start().stream(questions(3))
    for _ in 0..<ended { _ = try await stream.next() }
    for _ in 0..<2 {
      try await bench.start().ask(questions(3) { $0 == 1 ? "other" : "q\($0)" })
      #expect(try bench.answers() == ["q0", "other", "q2"] && bench.events.jobs.count == 4)
    }
  }

  @Test("replaces an unfinished job that ends after its replacement")
  func changedAndOvertaken() async throws {
    for seed in 1...8 as ClosedRange<UInt64> {
      var bench = try Bench()
      bench.workers.seed = nil
      _ = try await bench.start().stream(questions(2)).next()
      bench.workers.seed = seed
      bench.workers.window = 1
      let run = try await bench.start()
      try await run.ask(questions(2) { $0 == 1 ? "other" : "q0" })
      try await run.ask(questions(3) { $0 == 1 ? "other" : "q\($0)" })
      #expect(try bench.answers() == ["q0", "other", "q2"])
    }
  }

  @Test("does not take the result of a replaced job if its replacement is quarantined")
  func changedAndQuarantined() async throws {
    var bench = try Bench()
    bench.workers.seed = nil
    _ = try await bench.start().stream(questions(2)).next()
    bench.workers.reply = { $0.text == "other" ? nil : testResult($0.text) }
    try await bench.start().ask(questions(2) { $0 == 1 ? "other" : "q0" })
    #expect(bench.events.computed.count == 3)
    #expect(try bench.answers() == ["q0"])
  }

  @Test("checks only a sample of many ended requests, and all of them if one has changed")
  func spotCheck() async throws {
    var bench = try Bench()
    bench.workers.window = 1_000
    try await bench.start().ask(questions(1_000))
    var built = 0
    let same = questions(1_000) { index in
      built += 1
      return "q\(index)"
    }
    try await bench.start().ask(same) { _, _ in Issue.record("no result is new") }
    #expect(built == 200)
    try await bench.start().ask(questions(1_000) { $0 < 993 ? "q\($0)" : "other \($0)" })
    #expect(try bench.answers().count { $0.hasPrefix("other") } == 7)
    #expect(bench.events.jobs.count == 1_007)
  }

  @Test("does not send a quarantined request again, and has no result for it")
  func quarantined() async throws {
    var bench = try Bench()
    bench.workers = Workers { $0.label.index == 1 ? nil : $0.text }
    try await bench.start().ask(questions(3))
    bench.workers = Workers(saying: \.text)
    let run = try await bench.start()
    try await run.enter(RunPhase("later"))
    try await run.ask(questions(3))
    var withoutResult: [Int] = []
    let stream = run.stream(questions(3))
    while let reply = try await stream.next() {
      if reply.result == nil { withoutResult.append(reply.label.index) }
    }
    #expect(try bench.answers() == ["q0", "q2"] && withoutResult == [1])
    #expect(bench.events.jobs.count == 3)
  }

  @Test("names the records of quarantined jobs when it fails", arguments: [2, 20])
  func failure(count: Int) async throws {
    var bench = try Bench()
    bench.workers = Workers(reply: { _ in nil }, seed: nil)
    let failure = await #expect(throws: RunFailure.self) {
      try await bench.start().ask(questions(count))
    }
    let text = failure?.description ?? ""
    #expect(text.contains(count == 2 ? "no usable results" : "at most 10 are allowed"), "\(text)")
    #expect(text.contains("job 1 (record r0)") && text.contains("job 2 (record r1)"), "\(text)")
  }

  @Test("throws at a limit only if more results are missing than the caller allows")
  func limit() async throws {
    var bench = try Bench()
    bench.workers.limit = 5
    let run = try await bench.start()
    await #expect(throws: Budget.End.self) { try await run.ask(questions(30), maxMissing: 24) }
    #expect(try await run.ask(questions(30), maxMissing: 25) == .requests(sent: 5, limit: 5))
    #expect(try await run.ask(questions(30), toleratesFailures: true) != nil)
    #expect(try bench.answers().count == 5 && bench.events.warnings.count == 1)

    bench.workers.limit = nil
    #expect(try await bench.start().ask(questions(30)) == nil)
    #expect(try bench.answers().count == 30 && bench.events.computed.count == 30)
  }

  @Test("tolerates any number of failures if it is told to")
  func tolerant() async throws {
    var bench = try Bench()
    bench.workers.reply = { _ in nil }
    try await bench.start().ask(questions(20), toleratesFailures: true)
    #expect(try bench.store.quarantinedIndices(of: array).count == 20)
  }
}
