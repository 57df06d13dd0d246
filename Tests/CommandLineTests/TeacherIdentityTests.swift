import ComdCoordinatorRuntime
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdTask
@testable import CommandLineTool

/// An endpoint that answers with the model that it has loaded, whatever a request names.
private final class SwappedServer: Sendable {
  let model = Mutex("large")

  func start() throws -> ScriptedServer {
    try ScriptedServer { [self] _, body in
      let name = model.withLock { $0 }
      if body.hasPrefix("get ") { return .json(#"{"data": [{"id": "\#(name)"}]}"#) }
      let isYes = body.utf8.reduce(0) { $0 &* 31 &+ Int($1) } % 7 == 0
      return .json(#"{"model": "\#(name)", "# + completion(isYes ? "yes" : "no").dropFirst())
    }
  }
}

/// What commands have said.
private final class Messages: Sendable {
  private let lines = Mutex<[String]>([])

  var reporter: Reporter {
    Reporter { [self] event in
      switch event {
      case .info(let line), .warning(let line): lines.withLock { $0.append(line) }
      case .progress: break
      }
    }
  }

  func contain(_ text: String) -> Bool { lines.withLock { $0.contains { $0.contains(text) } } }
}

@Suite("The commands on a finished run", .timeLimit(.minutes(20)))
struct TeacherIdentityTests {
  private let trial: TaskTrial
  private let messages = Messages()
  private var run: String { trial.folder.path("a.run") }

  init() async throws { trial = try await TaskTrial(images: 400) }

  @discardableResult
  private func label(_ teacher: String, _ more: String..., status: Int32 = 0) async throws -> String
  {
    try await trial.comd(
      "label", "--teacher", teacher, "--images", trial.images, "--student",
      TaskTrial.models + "/teacher:48:2", "--out", trial.folder.path("a.jsonl"), "--workers", "1",
      "--prompt", "is there a circle ?", "--choices", "yes,no", "--agreement", "0.5", more: more,
      status: status
    ).log
  }

  /// Reviews until a message appears, or the review fails. Each disagreement is decided at once.
  private func review(_ teacher: Teacher, limit: Int? = nil, until message: String) async throws {
    let session = try ReviewSession(run: run, messages.reporter)
    defer { session.close() }
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await session.work(teacher: teacher, limit: limit) }
      group.addTask { [messages] in
        while !messages.contain(message) {
          let page = try await session.answer("state", body: nil) ?? Data()
          if let id = String(decoding: page, as: UTF8.self).firstMatch(of: /"id":"(\w+)"/)?.1 {
            let order = #"{"id": "\#(id)", "right": [true, false]}"#
            _ = try await session.answer("decide", body: Data(order.utf8))
          }
          try await Task.sleep(for: .milliseconds(10))
        }
      }
      defer { group.cancelAll() }
      try await group.next()
    }
  }

  private func connectFallback(_ teacher: Teacher) throws {
    let (card, task) = try #require(try TaskCard.read(inModel: run + "/student"))
    let ledger = try Ledger(file: trial.folder.path("fallback.ledger"))
    _ = try TeacherConnection(
      teacher, for: task, card, Budget(ledger, amount: nil, price: nil, requestsMax: nil),
      on: InferenceOptions().compute(), .cpu, messages.reporter)
  }

  @Test("share its endpoint's identity, its budget and its report")
  func endpoint() async throws {
    let swapped = SwappedServer()
    let server = try swapped.start()
    let moved = try swapped.start()
    defer { for one in [server, moved] { one.close() } }
    func billed() -> Int { (server.requests + moved.requests).count { !$0.hasPrefix("get ") } }
    func reported() throws -> Double? { try trial.report("a.run").tokens?.first?.cost }
    // Each request costs 7.
    try await label(server.url, "--teacher-price", "1e6,0", "--max-teacher-requests", "1000")
    let afterLabeling = billed()
    #expect(try reported() == 7 * Double(afterLabeling))

    swapped.model.withLock { $0 = "small" }
    #expect(try await label(server.url, status: 2).contains("the endpoint now has 'small'"))
    let listed = await #expect(throws: ComdError.self) {
      try await review(Teacher(server.url), until: "no more images")
    }
    #expect(listed?.description.contains("small is not the teacher of this run (large)") == true)
    #expect(billed() == afterLabeling)
    let replied = await #expect(throws: (any Error).self) {
      try await review(Teacher(moved.url, servedModel: "large"), until: "no more images")
    }
    #expect("\(String(describing: replied))".contains("now answers with the model"))
    try connectFallback(Teacher(server.url, servedModel: "large"))
    #expect(!messages.contain("validated against another teacher"))
    try connectFallback(Teacher(server.url))
    #expect(messages.contain("validated against another teacher (large)"))

    // The budget leaves five requests, and the model is back at another URL.
    swapped.model.withLock { $0 = "large" }
    let allowed = billed() + 5
    try await label(
      server.url, "--teacher-price", "1e6,0", "--max-teacher-requests", "1000", "--budget",
      "\(7 * allowed + 1)")
    try await review(Teacher(moved.url), until: "raise --budget")
    #expect(billed() == allowed && messages.contain("images of \(resolved(trial.images))"))
    #expect(try reported() == 7 * Double(allowed))
    #expect(try trial.text("a.run/report.html").contains("<td>\(allowed)</td>"))

    let store = try RunStore(folder: run)
    var limits = try SpendingLimits(of: store)
    limits.maxRequests = allowed + 20
    try store.setValue(SpendingLimits.fact, limits)
    #expect(try ReviewSampling(Teacher(moved.url), limit: nil, drawn: 0, store).images == 12)
    #expect(try ReviewSampling(Teacher(moved.url), limit: 100, drawn: 30, store).images == 70)
    store.close()

    // Nobody opens the page.
    let unseen = Messages()
    let session = try ReviewSession(run: run, unseen.reporter)
    var generous = Teacher(moved.url)
    generous.budget = 1e9
    let work = Task { [generous] in try await session.work(teacher: generous, limit: 100) }
    while !unseen.contain("once the page is open") { try await Task.sleep(for: .milliseconds(10)) }
    try await Task.sleep(for: .seconds(1))
    work.cancel()
    _ = await work.result
    #expect(billed() == allowed)
  }

  @Test("recognize a local teacher by its files, and take no label for its answer")
  func local() async throws {
    let teacher = trial.folder.path("teacher")
    try FileManager.default.copyItem(atPath: TaskTrial.models + "/teacher", toPath: teacher)
    let names = try FileManager.default.contentsOfDirectory(atPath: trial.images).sorted()
    let rows = names.prefix(60).map { "\($0),yes,1,teacher\n" }
    let table = try trial.folder.write("b.csv", "image,answer,confidence,source\n" + rows.joined())
    try await label(teacher, "--labels", table)
    let answers = try #require(try AnsweredImages.read(from: RunStore(reading: run)))
    let labeled = answers.training.filter { names.prefix(60).contains($0.name) }
    #expect(labeled.count > 20 && labeled.allSatisfy { $0.teacher == nil && $0.label == nil })

    let sameElsewhere = Teacher(TaskTrial.models + "/teacher")
    try await review(sameElsewhere, limit: 8, until: "once the page is open")
    try trial.folder.write("teacher/config.json", trial.text("teacher/config.json") + "\n")
    #expect(try await label(teacher, "--labels", table, status: 1).contains("is not the teacher"))
    await #expect(throws: ComdError.self) {
      try await review(Teacher(teacher), until: "no such message")
    }
  }
}
