import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd

extension HumanTeacher {
  fileprivate func send(_ route: String, _ body: String = "{}") throws {
    _ = try respond(to: route, body: Data(body.utf8))
  }

  /// Waits for a question, and answers it.
  fileprivate func choose(_ members: String) async throws {
    while page.questions.isEmpty { try await Task.sleep(for: .milliseconds(5)) }
    try send("decide", #"{"id": "\#(page.questions[0])", \#(members)}"#)
  }
}

@Suite("A human teacher", .timeLimit(.minutes(20)))
struct HumanTeacherTests {
  private let folder: TemporaryFolder
  private let store: RunStore
  private let task: ImageTask

  init() throws {
    folder = try TemporaryFolder()
    store = try RunStore(folder: folder.path("run"))
    task = ImageTask(prompt: "Which?", answer: .choice(try Choices(["cat", "dog"])))
  }

  private func start() throws -> HumanTeacher {
    let teacher = HumanTeacher(task, pixelMapping: .standard)
    try teacher.keepAnswers(in: store)
    return teacher
  }

  /// Asks through the ledger, as a run does. The task's value is nil if the request fails.
  private func ask(_ teacher: HumanTeacher, seed: Int = 0, bytes: [UInt8] = priorImage(0).png())
    throws -> Task<String?, any Error>
  {
    let digest = try #require(Digest(hex: String(format: "%064d", seed)))
    let image = InputImage(name: "image", digest: digest) { bytes }
    let request = GenerationRequest(ServedModel(digest), image: digest, form: .text)
    let backend = LedgerBackend(teacher, as: .teacher, ledger: store.ledger)
    return Task {
      let reply = try await backend.answer(request, images: [image])
      guard case .success(let result) = reply.outcome else { return nil }
      return result.text
    }
  }

  @Test("can undo an answer until the page submits it")
  func undo() async throws {
    let teacher = try start()
    let answer = try ask(teacher)
    try await teacher.choose(#""classes": [0]"#)
    try await teacher.send("undo")
    try await teacher.choose(#""classes": [1]"#)
    try await teacher.send("submit")
    #expect(try await answer.value == "dog")
    #expect(await teacher.page.answered == 1)
    await #expect(throws: ComdError.self) { try await teacher.send("undo") }
  }

  @Test("passes on the oldest answers of a long round, so that further requests come")
  func longRound() async throws {
    let teacher = try start()
    var answers: [Task<String?, any Error>] = []
    for seed in 0...HumanTeacher.undoableMax {
      answers.append(try ask(teacher, seed: seed))
      try await teacher.choose(#""cannotTell": true"#)
    }
    try #require(await teacher.page.undoable == HumanTeacher.undoableMax)
    #expect(try await answers[0].value == "")
    try await teacher.send("submit")
  }

  @Test("is not asked again after a restart, except about an answer that was undone")
  func restart() async throws {
    let killed = try start()
    let first = try ask(killed, seed: 1)
    try await killed.choose(#""classes": [1]"#)
    let second = try ask(killed, seed: 2)
    try await killed.choose(#""classes": [1]"#)
    try await killed.send("undo")

    let teacher = try start()
    try #require(await teacher.page.answered == 1)
    #expect(try await ask(teacher, seed: 1).value == "dog")
    let undone = try ask(teacher, seed: 2)
    try await teacher.choose(#""classes": [0]"#)
    try await teacher.send("submit")
    #expect(try await undone.value == "cat")

    first.cancel()
    second.cancel()
    #expect(try await first.value == "dog")
    await #expect(throws: CancellationError.self) { try await second.value }
  }

  @Test(
    "cannot give an answer that the task does not have",
    arguments: [#""classes": [2]"#, #""classes": [-1]"#, #""classes": [0, 0]"#, #""other": 1"#])
  func invalid(members: String) async throws {
    let teacher = try start()
    let answer = try ask(teacher)
    defer { answer.cancel() }
    await #expect(throws: ComdError.self) { try await teacher.choose(members) }
  }

  @Test("is not shown a file that is no image")
  func unreadable() async throws {
    #expect(try await ask(start(), bytes: Array("secret".utf8)).value == nil)
  }

  @Test("is saved in the run's settings, and needs a task with classes")
  func settings() throws {
    var options = RunOptions(
      teacher: Teacher("human"), images: "/photos", prompt: "Which?", choices: ["cat", "dog"])
    let settings = try options.resolve(in: "/runs/a", inputs: .unchecked, .silent).settings
    #expect(settings.hasHumanTeacher && settings.spareTeacherRequests == 0)
    #expect(try RunSettings.parse(settings.redacted, file: "/a.yaml") == settings)
    options.choices = nil
    #expect(throws: SettingsError.self) {
      try options.resolve(in: "/runs/a", inputs: .unchecked, .silent)
    }
  }
}
