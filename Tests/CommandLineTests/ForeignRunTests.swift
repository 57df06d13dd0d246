import ComdCoordinatorRuntime
import ComdMessages
import ComdSharedRules
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import ComdTask
@testable import CommandLineTool

/// Copies of a JSON text, in each of which one number is one of these values.
func withEachNumberReplaced(_ json: String, by values: [String]) -> [String] {
  json.matches(of: /"(?:[^"\\]|\\.)*"|(-?[0-9][0-9.eE+-]*)/).filter { $0.1 != nil }.flatMap {
    number in values.map { json.replacingCharacters(in: number.range, with: $0) }
  }
}

@Suite("Someone else's run", .timeLimit(.minutes(20)))
struct ForeignRunTests {
  private static let extremes = ["\(Int.max)", "\(Int.min)", "\(1 << 55)", "-1", "1e29", "1e308"]

  /// Displays each variant of a report that is accepted. A trap ends the test.
  private func display(variantsOf json: String) {
    var accepted = 0
    for variant in withEachNumberReplaced(json, by: Self.extremes) {
      guard var report = try? RunReport(json: Data(variant.utf8), path: "") else { continue }
      accepted += 1
      _ = (reportText(report), reportPage(report), report.verdict?.modelCardLine)
      report.verdict?.review = Verdict.Review(ImageTask(prompt: "?", answer: .text), [])
    }
    #expect(accepted > 0)
  }

  @Test("has its report displayed or refused, whichever number is extreme")
  func reportNumbers() throws {
    let path = fixture("Coordinator/report.json")
    display(variantsOf: try String(contentsOfFile: path, encoding: .utf8))
  }

  @Test("is refused if any of its files is a link, and survives extreme numbers in any of them")
  func reviewed() async throws {
    let trial = try await TaskTrial(images: 80)
    let run = trial.folder.path("a.run")
    try await trial.comd(
      "label", "--teacher", TaskTrial.models + "/teacher", "--images", trial.images, "--student",
      TaskTrial.models + "/teacher:48:2", "--out", trial.folder.path("a.jsonl"), "--workers", "1",
      "--prompt", "is there a circle ?", "--choices", "yes,no")
    func review() async throws {
      let session = try ReviewSession(run: run, Reporter { _ in })
      defer { session.close() }
      _ = try await session.answer("undo", body: Data())
      try await session.publish()
    }
    try await review()

    // This also notices a file that a later version writes, but does not check.
    let files = FileManager.default
    let aside = trial.folder.path("aside")
    let names = try files.subpathsOfDirectory(atPath: run).filter { !$0.hasPrefix("blobs/") }
    for name in names where !name.hasPrefix("students/") && !name.hasPrefix("workers/") {
      try files.moveItem(atPath: run + "/" + name, toPath: aside)
      try files.createSymbolicLink(atPath: run + "/" + name, withDestinationPath: aside)
      #expect(throws: StoreError.notPlainFile(path: run + "/" + name, .symbolicLink)) {
        try ReviewSession(run: run, Reporter { _ in })
      }
      try files.removeItem(atPath: run + "/" + name)
      try files.moveItem(atPath: aside, toPath: run + "/" + name)
    }

    display(variantsOf: try trial.text("a.run/report.json"))
    let state = try #require(try RunStore(reading: run).fact(ReviewState.fact))
    for variant in withEachNumberReplaced(state, by: Self.extremes) {
      try RunStore(folder: run).setFact(ReviewState.fact, variant)
      try? await review()
    }
    let store = try RunStore(folder: run)
    let limits = try #require(try store.fact(SpendingLimits.fact))
    for variant in withEachNumberReplaced(limits, by: Self.extremes) {
      try store.setFact(SpendingLimits.fact, variant)
      _ = try? ReviewSampling(Teacher("http://a/v1"), limit: nil, drawn: 0, store)
    }
  }

  @Test("does not get a file overwritten through a link beside --out")
  func besideOutput() throws {
    let folder = try TemporaryFolder()
    let mine = try folder.write("mine", "")
    for name in ["a.jsonl.settings", "a.ledger"] {
      try #require(symlink(mine, folder.path(name)) == 0)
    }
    let out = folder.path("a.jsonl")
    #expect(throws: ComdError.self) { try PredictionFile(out, settings: [:]) }
    #expect(throws: ComdError.self) {
      try AnswerOutput(out, .jsonl, of: .label, images: ImageInputs(folder: "photos"), choices: nil)
    }
    #expect(throws: ComdError.self) { try Ledger(beside: out) }
    #expect(try String(contentsOfFile: mine, encoding: .utf8).isEmpty)
  }

  @Test("puts neither HTML nor Markdown into a model card")
  func markdown() {
    #expect(Markdown.block("a\r<b>\r\n# c\n") == "    a\n    <b>\n    # c\n    ")
    #expect(Markdown.code("a`\n<b>") == "`a   b `")
    #expect(
      Markdown.text("<\u{301}b> *a* ![x](https://e.org) &lt;\n# 1.5.")
        == "&lt;\u{301}b&gt; \\*a\\* !\\[x\\](https\\://e\\.org) &amp;lt; # 1.5.")
  }

  @Test("does not make `comd status` connect to another machine")
  func presence() throws {
    let folder = try TemporaryFolder()
    try folder.write(
      "coordinator.json", #"{"pid": \#(getpid()), "control": "tcp://a.example:1", "keys": "/"}"#)
    #expect(throws: AdminError.self) { try AdminClient(runFolder: folder.path) }
  }
}
