import ComdMessages
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("comd review", .timeLimit(.minutes(20)))
struct ReviewTests {
  private struct Page: Decodable {
    struct Item: Decodable {
      var id: String
      var answers: [String]
    }
    var item: Item?
    var decided: Int
    var isClear: Bool
    var isBusy: Bool
  }

  @Test(
    "finds that the student is better than a teacher that errs, and changes the verdict everywhere")
  func decides() async throws {
    let (trial, server) = try await (TaskTrial(images: 1_000), unlearnable())
    defer { server.close() }
    let run = trial.folder.path("a.run")
    try await trial.label(
      "a.jsonl", "--teacher-model", "m", "--agreement", "0.5", teacher: server.url)
    let session = try ReviewSession(run: run, Reporter { _ in })
    func send(_ route: String, _ body: String? = nil) async throws -> Page {
      let reply = try await session.answer(route, body: body.map { Data($0.utf8) })
      return try JSONDecoder().decode(Page.self, from: #require(reply))
    }
    let work = Task {
      try await session.work(teacher: Teacher(server.url, servedModel: "m"), limit: 500)
    }
    // The page is not busy until the work has begun.
    var page = try await send("state")
    var orders = Set<Bool>()
    var hasBeenBusy = false
    while !page.isClear {
      hasBeenBusy = hasBeenBusy || page.isBusy
      guard let item = page.item else {
        try #require(page.isBusy || !hasBeenBusy, "the review has run out of images")
        try await Task.sleep(for: .milliseconds(50))
        page = try await send("state")
        continue
      }
      #expect(try await session.answer("image/" + item.id, body: nil)?.isEmpty == false)
      // The student is always right. Its answer comes first if the image's digest is odd.
      let lastByte = try #require(UInt8(item.id.suffix(2), radix: 16))
      let isFirst = lastByte % 2 == 1
      let order = #"{"id": "\#(item.id)", "right": \#([isFirst, !isFirst])}"#
      orders.insert(isFirst)
      page = try await send("decide", order)
      #expect(try await send("decide", order).decided == page.decided)
    }
    work.cancel()
    _ = await work.result
    try await session.publish()
    let verdict = try #require(try trial.report("a.run").verdict)
    #expect(verdict.review?.better == .student && page.decided <= 60 && orders.count == 2)
    for file in ["report.html", "student/README.md"] {
      #expect(try trial.text("a.run/" + file).contains("The student is the more accurate model"))
    }
    #expect(try trial.lines("a.run/review-labels.jsonl").count == page.decided)
    #expect(try await send("undo", "{}").decided == page.decided - 1)
    #expect(try trial.lines("a.run/review-labels.jsonl").count == page.decided - 1)
    #expect(try await session.answer("image/../../run.sqlite", body: nil) == nil)
    let result = await session.result
    session.close()
    // A new session finds the same, although it has to read the teacher's answers from the ledger.
    let saved = try #require(try RunStore(reading: run).fact("review_state"))
    #expect(!saved.contains(#""teacher":"#))
    let reopened = try ReviewSession(run: run, Reporter { _ in })
    #expect(await reopened.result == result)
    reopened.close()

    try await trial.label(
      "a.jsonl", "--teacher-model", "m", "--agreement", "0.5", teacher: server.url)
    let decided = try Set(trial.lines("a.run/review-labels.jsonl").map { $0["digest"] as? String })
    let reviewed = try trial.lines("a.jsonl").filter { decided.contains($0["digest"] as? String) }
    #expect(reviewed.count >= decided.count)
    #expect(reviewed.allSatisfy { $0["source"] as? String == "human" })
    for decision in try trial.lines("a.run/review-labels.jsonl") {
      let digest = decision["digest"] as? String
      let label = decision["label"] as? String
      let answers = reviewed.filter { $0["digest"] as? String == digest }.map {
        $0["answer"] as? String
      }
      #expect(answers.contains(label))
    }
    try await trial.label(
      "b.jsonl", "--teacher-model", "m", "--agreement", "0.5", "--results-from", run, "--labels",
      run + "/review-labels.jsonl", teacher: server.url)
  }
}
