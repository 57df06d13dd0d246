import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdSharedSteps
import Foundation
import TestSupport
import Testing

@testable import ComdStore

/// Answers with the number of the request, and refuses the prompt "no".
private final class CountingBackend: Backend {
  let requests = Mutex(0)
  let capacity = 1
  /// Answers the prompt "slow" when this stream ends.
  let (gate, opener) = AsyncStream<Void>.makeStream()

  func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    try await requestMeter?.reserve()
    let number = requests.withLock { count in
      count += 1
      return count
    }
    if request.prompt.parts.contains(.text("slow")) { for await _ in gate {} }
    try Task.checkCancellation()
    requestMeter?.settle(TokenUsage(requests: 1, promptTokens: 7, replyTokens: 2))
    let result = GenerationResult(text: "\(number)", tokens: [], stop: .stopToken, promptTokens: 7)
    return Reply(
      request.prompt.parts.contains(.text("no"))
        ? .failure(.requestRefused("no")) : .success(result))
  }
}

@Suite("A ledger")
struct LedgerTests {
  private let folder: TemporaryFolder
  private let teacher = CountingBackend()

  init() throws { folder = try TemporaryFolder() }

  private func request(_ text: String = "what?") -> GenerationRequest {
    GenerationRequest(
      model: Digest(hashing: [1]), prompt: Prompt([.image(Digest(hashing: [2])), .text(text)]),
      sampling: Sampling(temperature: 0, maxTokens: 8, seed: 0))
  }

  private func backend(inRun: Bool = false) throws -> LedgerBackend {
    let ledger =
      try inRun
      ? RunStore(folder: folder.path("run")).ledger : Ledger(file: folder.path("a.ledger"))
    return LedgerBackend(teacher, as: .teacher, ledger: ledger)
  }

  @Test("answers a request again only if its content differs", arguments: [false, true])
  func keys(inRun: Bool) async throws {
    var requests = Array(repeating: request(), count: 6) + [request("who?")]
    requests[1].model = Digest(hashing: [3])
    requests[2].prompt.parts[0] = .image(Digest(hashing: [4]))
    requests[3].sampling.temperature = 0.5
    // A second attempt.
    requests[4].sampling.seed = 1
    requests[5].form = .classification(["a", "b"], lead: "")
    func answers() async throws -> [JobOutcome] {
      let backend = try backend(inRun: inRun)
      var outcomes: [JobOutcome] = []
      for request in requests {
        outcomes.append(try await backend.answer(request, images: []).outcome)
      }
      #expect(try backend.ledger.totals()[.teacher]?.usage.promptTokens == 7 * 7)
      return outcomes
    }
    let first = try await answers()
    #expect(try await answers() == first && Set(first).count == 7)
    #expect(teacher.requests.withLock { $0 } == 7)
  }

  @Test("keeps the cost of a failure, and lets its request be sent again")
  func failure() async throws {
    let backend = try backend()
    for text in ["no", "no", "yes"] { _ = try await backend.answer(request(text), images: []) }
    let total = try #require(try backend.ledger.totals()[.teacher])
    #expect(total.answers == 1 && total.usage.requests == 3 && total.usage.replyTokens == 6)
    #expect(total.usage.promptTokensMost == 7)
    let charged = try Database(backend.ledger.path).count(
      "SELECT sum(prompt_tokens) FROM charges WHERE address = ?", [Digest(of: request("no"))])
    #expect(charged == 14)
  }

  @Test("has a request on disk before it is sent, and its answer even if the caller has left")
  func inFlight() async throws {
    let (backend, reader) = (try backend(), try backend().ledger)
    let callers = (0..<3).map { _ in Task { try await backend.answer(request("slow"), images: []) }
    }
    while teacher.requests.withLock({ $0 }) == 0 { await Task.yield() }
    #expect(try reader.totals()[.teacher]?.usage == .unreported)
    for caller in callers { caller.cancel() }
    teacher.opener.finish()
    for caller in callers { _ = await caller.result }
    #expect(try reader.results(for: [Digest(of: request("slow"))]).count == 1)
    #expect(
      try reader.totals()[.teacher]?.usage
        == TokenUsage(requests: 1, promptTokens: 7, replyTokens: 2))
  }

  @Test("sends equal requests once, and none beyond a limit that two writers share")
  func limit() async throws {
    let writers = try (0..<2).map { _ in
      LedgerBackend(teacher, as: .teacher, ledger: try backend().ledger) { totals in
        if totals[.teacher]?.usage.requests ?? 0 > 30 { throw CocoaError(.userCancelled) }
      }
    }
    let answered = await withTaskGroup(of: Bool.self) { group in
      for number in 0..<300 {
        group.addTask {
          (try? await writers[number % 2].answer(request("\(number % 100)"), images: [])) != nil
        }
      }
      return await group.reduce(0) { $0 + ($1 ? 1 : 0) }
    }
    #expect(teacher.requests.withLock { $0 } == 30 && answered == 90)
  }

  @Test("allows a retry within the limit, although it has refused the hedged request")
  func refusedHedge() async throws {
    let backend = LedgerBackend(teacher, as: .teacher, ledger: try backend().ledger) { totals in
      if totals[.teacher]?.usage.requests ?? 0 > 1 { throw CocoaError(.userCancelled) }
    }
    try await backend.counting {
      let meter = try #require(requestMeter)
      try await meter.reserve()
      await #expect(throws: CocoaError.self) { try await meter.reserve() }
      // As after HTTP 429.
      meter.settle(TokenUsage())
      try await meter.reserve()
    }
    #expect(try backend.ledger.totals()[.teacher]?.usage == .unreported)
  }

  @Test("does not charge for a request that is canceled before it is sent")
  func cancelledUnsent() async throws {
    let backend = try backend()
    let caller = Task {
      withUnsafeCurrentTask { $0?.cancel() }
      try await backend.counting { try await requestMeter?.reserve() }
    }
    await #expect(throws: CancellationError.self) { try await caller.value }
    #expect(try backend.ledger.totals()[.teacher]?.usage == TokenUsage())
  }

  @Test("sends no request that it cannot count")
  func unwritable() async throws {
    let backend = try backend()
    try Database(backend.ledger.path).execute("DROP TABLE totals")
    await #expect(throws: StoreError.self) { try await backend.answer(request(), images: []) }
    #expect(teacher.requests.withLock { $0 } == 0)
  }

  @Test("does not charge later for a request that it could not count")
  func writableAgain() async throws {
    let backend = try backend()
    let database = try Database(backend.ledger.path)
    try database.execute("ALTER TABLE totals RENAME TO hidden")
    await #expect(throws: StoreError.self) { try await backend.answer(request(), images: []) }
    try database.execute("ALTER TABLE hidden RENAME TO totals")
    _ = try await backend.answer(request(), images: [])
    #expect(
      try backend.ledger.totals()[.teacher]?.usage
        == TokenUsage(requests: 1, promptTokens: 7, replyTokens: 2))
  }

  @Test("has each answer on disk when it is returned, also with two writers")
  func shared() async throws {
    let (writers, reader) = (try [backend(), backend()], try backend().ledger)
    try await withThrowingDiscardingTaskGroup { group in
      for number in 0..<200 {
        group.addTask {
          let request = request("\(number)")
          _ = try await writers[number % 2].answer(request, images: [])
          #expect(try reader.results(for: [Digest(of: request)]).count == 1)
        }
      }
    }
    #expect(try reader.totals()[.teacher]?.usage.requests == 200)
  }

  @Test("leaves other files alone, and those of another format version")
  func otherFiles() throws {
    try folder.write("notes", "The user's notes, which are longer than a few bytes.")
    try Database(folder.path("database")).execute("CREATE TABLE own (x)")
    _ = try Ledger(file: folder.path("newer"))
    try Database(folder.path("newer")).execute("PRAGMA user_version = 99")
    for path in ["notes", "database", "newer"].map(folder.path) + ["/dev/null"] {
      let before = FileManager.default.contents(atPath: path)
      #expect(throws: StoreError.self) { try Ledger(file: path) }
      #expect(FileManager.default.contents(atPath: path) == before)
    }
  }

  @Test("reports totals that cannot be true as corruption")
  func corrupt() async throws {
    let backend = try backend()
    _ = try await backend.answer(request(), images: [])
    try Database(backend.ledger.path).execute("UPDATE totals SET prompt_tokens = -18")
    #expect(throws: StoreError.self) { try backend.ledger.totals() }
  }
}
