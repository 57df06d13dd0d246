import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import Foundation
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import ComdStore
@testable import CommandLineTool

/// A report of two iterations, the second still in progress.
let exampleReport = """
  { "run": "demo <1>", "config_sha256": "ab", "kernel_set": "native", "version": "0.1.0",
    "first_evaluations": [
      {"subject": "teacher", "set": "shapes", "items": 40, "accuracy": 0.95, "by_category": {}},
      {"subject": "student", "set": "shapes", "items": 40, "accuracy": 0.375}],
    "pretraining": {"pairs": 600, "steps": 38, "loss_first": 5.5, "loss_last": 1.25},
    "iterations": [{
      "index": 1,
      "tuning": {"instructions": 400, "steps": 25, "loss_first": 2.5, "loss_last": 0.75,
                 "weights_sha256": "0123456789abcdef"},
      "assessment": {"instructions": 400, "judged": 390, "unparsed": 10, "order_consistent": 0.875,
                     "difficult": 120, "easy": 270},
      "augmentation": {"asked": 240, "accepted": 200, "rejected_rouge_l": 30, "rejected_empty": 4,
                       "rejected_form": 6},
      "pools": {"tuning": 400, "cache": 600},
      "evaluation": {"subject": "student", "set": "shapes", "accuracy": 0.5},
      "evaluations": [{"subject": "student", "set": "shapes", "accuracy": 0.5,
                       "by_category": {"counting_all": 0.25, "scene": 0.75}}]
    }, {
      "index": 2,
      "evaluation": {"subject": "student", "set": "shapes", "accuracy": 0.625},
      "evaluations": [{"subject": "student", "set": "shapes", "accuracy": 0.625,
                       "by_category": {"scene": 1.0}}]
    }],
    "jobs": {"accepted": 1500, "attempts": 1510, "reassigned": 10, "duplicates_compared": 1,
             "duplicates_differing": 0, "quarantined": 0, "lost": 0},
    "workers": [{"name": "w1", "joined": "2026-01-01T00:00:00Z", "jobs": 1500, "busy": 0.93}],
    "student": {"path": "runs/demo/student", "weights_sha256": "fedcba"} }
  """

@Suite("A report")
struct ReportTests {
  let report: RunReport

  init() throws { report = try RunReport(json: Data(exampleReport.utf8), path: "report.json") }

  @Test("is parsed with all its counts, and phases not yet reached are absent")
  func read() {
    #expect(report.iterations[0].augmentation?.rejectedRougeL == 30)
    #expect(report.iterations[0].fineTuning?.weightsSha256 == "0123456789abcdef")
    #expect(report.iterations[1].fineTuning == nil)
    #expect(report.evaluationRuns.map(\.categories) == [["counting_all", "scene"]])
  }

  @Test("breaks down the time over all iterations, with a phase's waiting time in its last row")
  func costs() {
    var cost = WorkCost()
    (cost.tokensRead, cost.tokensCached, cost.tokensWritten) = (400, 100, 7)
    (cost.prefillSeconds, cost.headSeconds, cost.operations, cost.peakOperations) = (3, 1, 1, 2)
    let tables = CostTables(
      [1, 2].map {
        RunReport.PhaseCost(
          phase: "assessing \($0)", workerSeconds: 10, models: ["judge": cost, "student": cost])
      })
    #expect(tables.tokens.rows.last == ["assessing", "judge", "800", "25.0 %", "14", "0", "–"])
    #expect(
      tables.seconds.rows == [
        ["assessing", "student", "6.0", "–", "2.0", "–", "–", "–", "–", "50.0 %"],
        ["assessing", "judge", "6.0", "–", "2.0", "–", "–", "–", "4.0", "50.0 %"],
      ])
  }

  @Test("shows no share above 100 %, whatever a worker has reported")
  func impossibleShares() {
    var cost = WorkCost()
    (cost.tokensRead, cost.tokensCached) = (1, WorkCost.countRange.upperBound)
    (cost.operations, cost.peakOperations) = (1, .leastNonzeroMagnitude)
    let tables = CostTables([RunReport.PhaseCost(phase: "answering 1", models: ["teacher": cost])])
    #expect(tables.tokens.rows[0][3] == "100.0 %" && tables.seconds.rows[0].last == "100.0 %")
  }

  @Test("is rejected if its cost counts could overflow")
  func hugeCosts() throws {
    var (damaged, cost) = (report, WorkCost())
    cost.tokensRead = .max
    damaged.costs = [RunReport.PhaseCost(phase: "answering 1", models: ["teacher": cost])]
    let json = try RunReport.encoder().encode(damaged)
    #expect(throws: ComdError.self) { try RunReport(json: json, path: "report.json") }
  }

  @Test("shows the change up to the saved student, and not the last", arguments: [0.375, 0.75])
  func saved(before: Double) throws {
    let json = exampleReport.replacing("shapes", with: RunReport.validationSet)
      .replacing("0.375", with: "\(before)").replacing("0.625", with: "0.25")
      .replacing(#"{"path""#, with: #"{"iteration": 1, "path""#)
    let report = try RunReport(json: Data(json.utf8), path: "report.json")
    #expect(report.evaluationRuns[0].change(nil)?.after == 0.5)
    let text = reportText(report)
    #expect(text.contains(before > 0.5 ? "-25.0" : "+12.5"))
    #expect(text.contains("accuracy, validation set") && !text.contains(RunReport.validationSet))
  }

  @Test("counts an instruction once, however often it is trained on")
  func trainedAgain() {
    var report = report
    report.iterations[1] = report.iterations[0]
    report.iterations[1].fineTuning?.instructions = 600
    report.iterations[1].pools?.tuning = 200
    #expect(summary(of: report)[0].contains("600 instructions in 2 iterations; 200 of"))
  }

  @Test("is read as the coordinator writes it, with no field omitted")
  func written() throws {
    let file = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
      .appending(path: "Fixtures/Coordinator/report.json")
    let report = try RunReport(json: Data(contentsOf: file), path: file.path)
    #expect(report.pretraining?.pairs == 600)
    #expect(report.iterations.map(\.index) == [1, 2])
    #expect(report.iterations[0].evaluations?.map(\.subject) == ["student", "student-blind"])
    #expect(report.iterations[0].evaluation?.byCategory == ["colour": 0.75, "count": 0])
    #expect(report.iterations[1].evaluation == nil)
    #expect(report.evaluationRuns[0].baselines.map(\.accuracy) == [0.5])
    #expect(report.jobs?.attempts == 1_510)
    #expect(report.workers?.map { $0.left.map { timeText($0) } } == ["2026-01-01T00:01:40Z", nil])
    #expect(report.student?.path == "runs/demo/student")
    let text = reportText(report)
    #expect(text.contains("1500 accepted in 1510 attempts"))
    #expect(text.contains("instructions: 1 missing image"))
  }

  @Test("shows the competition of a student that chooses, instead of difficulties")
  func competition() {
    var report = report
    for (place, skills) in [["color": 30, "<b>": 10], ["<b>": 40]].enumerated() {
      report.iterations[place].competition = RunReport.Competition(
        skills: skills, wins: 1, ties: 6, losses: 3, notCompared: 5,
        winsAndTies: Estimate(value: 0.7, lower: 0.35, upper: 0.93))
    }
    let text = reportText(report)
    #expect(text.contains(/2 +1 +6 +3 +70 % \(35 % to 93 %\) +5/))
    #expect(!text.contains("difficult"))
    #expect(text.contains(/<b> +10 +40\ncolor +30 +0/))
    let page = reportPage(report)
    #expect(page.contains("wins and ties: 70 %") && page.contains("&lt;b&gt;: 40"))
    #expect(!page.contains("<b>") && !page.contains("Instructions by difficulty"))
    #expect(page.contains(">30</text>") && !page.contains(">30.0</text>"))
  }

  @Test("that is invalid is rejected with the path")
  func refused() {
    let error = #expect(throws: ComdError.self) {
      try RunReport(json: Data("{}".utf8), path: "there/report.json")
    }
    #expect(error == .failed(error?.description ?? ""))
    #expect(error?.description.contains("there/report.json") == true)
    #expect(throws: ComdError.self) { try RunReport(runFolder: "/not/there") }
  }

  @Test("becomes tables whose rows are the iterations")
  func tables() {
    let lines = reportText(report).split(separator: "\n").map(String.init)
    let first = lines.first { $0.hasPrefix("1 ") }
    #expect(
      first?.split(separator: " ").map(String.init) == [
        "1", "400", "25", "2.500", "→", "0.750", "50.0", "%", "390", "10", "87.5", "%", "120",
        "270", "240", "200", "600",
      ])
    #expect(lines.contains { $0.hasPrefix("counting_all") && $0.contains("25.0 %") })
    let all = lines.first { $0.hasPrefix("all ") }?.split(separator: " ").map(String.init)
    #expect(all == ["all", "95.0", "%", "37.5", "%", "50.0", "%", "62.5", "%", "+25.0"])
    let header = lines.first { $0.hasPrefix("accuracy, shapes ") }
    #expect(header?.contains("teacher  before  after 1  after 2  change") == true)
    #expect(lines.contains { $0.contains("1500 accepted in 1510 attempts") })
    // Columns are aligned.
    let rule = lines.first { $0.hasPrefix("---") }
    #expect(rule?.count == first?.count)
  }

  @Test("summarizes what the run did, how good the student is, and what it cost")
  func sentences() throws {
    #expect(
      summary(of: report) == [
        "The student was fine-tuned on the teacher's answers to 400 instructions in 1 iteration.",
        "Accuracy on shapes is 62.5 %; before fine-tuning it was 37.5 %. "
          + "The teacher scores 95.0 %.",
      ])
    let whole = try RunReport(
      json: Data(
        """
        { "run": "x", "finished": true,
          "iterations": [
            {"index": 1, "tuning": {"instructions": 400, "steps": 9}},
            {"index": 2, "tuning": {"instructions": 401, "steps": 9}}],
          "workers": [{"name": "w1", "joined": "2026-01-01T00:00:00Z",
                       "left": "2026-01-01T02:00:00Z", "jobs": 1, "busy": 0.93}],
          "phases": [{"name": "pretraining", "began": "2026-01-01T00:00:00Z"},
                     {"name": "finished", "began": "2026-01-01T01:01:01Z"}],
          "tokens": [{"role": "teacher", "model": "m", "requests": 9, "prompt_tokens": 1200000,
                      "reply_tokens": 34567, "cost": 1.5}] }
        """.utf8), path: "report.json")
    let sentences = summary(of: whole)
    #expect(sentences[0].contains("801 instructions in 2 iterations; 401 of them were generated"))
    #expect(
      sentences[1]
        == "The run took 1h01m, with 1h51m of compute on one worker and 1,234,567 "
        + "endpoint tokens, which cost 1.50.")

    var withoutUsage = whole
    withoutUsage.tokens = [
      .init(role: "teacher", requests: 9, promptTokens: 0, replyTokens: 0, cost: nil)
    ]
    #expect(summary(of: withoutUsage)[1].hasSuffix("and 9 endpoint requests."))
  }

  @Test("escapes HTML tags in an instruction")
  func escapedTags() {
    // An Arabic number sign and what follows are a single `Character`.
    #expect(escaped("\u{600}<b>&") == "\u{600}&lt;b&gt;&amp;")
  }

  @Test("marks insignificant changes", arguments: [(40, true), (400, false), (nil, false)])
  func chance(items: Int?, mayBeChance: Bool) {
    let change = ScoreChange(before: 0.5, after: 0.4, items: items)
    #expect(change.text == (mayBeChance ? "-10.0 (?)" : "-10.0"))
  }

  @Test("becomes one HTML file that is escaped, balanced and self-contained")
  func page() throws {
    let page = reportPage(report)
    #expect(page.contains("Run: demo &lt;1&gt;</p>"))
    for external in ["http:", "https:", "src=", "url(", "<link", "<script"] {
      #expect(!page.contains(external), "\(external)")
    }
    #expect(page.contains("prefers-color-scheme: dark"))
    #expect(page.components(separatedBy: "<figure>").count - 1 == 6)
    let body = page.replacingOccurrences(of: "<!doctype html>", with: "")
    var open: [String] = []
    for tag in body.matches(of: /<(\/?)([a-z0-9]+)[^>]*?(\/?)>/) {
      let name = String(tag.2)
      if tag.3 == "/" || name == "meta" { continue }
      if tag.1 == "/" { #expect(open.popLast() == name) } else { open.append(name) }
    }
    #expect(open.isEmpty)
    #expect(!page.contains("nan") && !page.contains("inf"))
  }

  @Test("of a run that has only begun has neither tables nor curves, and is still rendered")
  func empty() throws {
    let report = try RunReport(
      json: Data("{ \"run\": \"x\", \"iterations\": [] }".utf8), path: "report.json")
    #expect(reportText(report) == "run x")
    #expect(reportPage(report).contains("Run: x</p>"))
  }
}
