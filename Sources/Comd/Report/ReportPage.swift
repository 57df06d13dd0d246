import ComdCoordinatorRuntime
import ComdMessages
import ComdOpenEnded
package import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import Foundation

/// A run's report as a self-contained HTML file: a summary, charts, tables, examples with images,
/// and instructions for reproducing the run.
///
/// - Parameters:
///   - examples: `exampleSections` of the run.
///   - manifest: nil if the run has no manifest.
///   - lead: nil if the verdict is the outcome of the run.
///   - image: see `Verdict.html`.
func reportPage(
  _ report: RunReport, examples: String = "", manifest: RunManifest? = nil,
  lead: ReportLead? = nil, image: (Digest) -> [UInt8]? = { _ in nil }
) -> String {
  let results = """
    \(report.instructionVerdict.map { $0.html(image: image) + "<h2>The run</h2>" } ?? "")
    <p class="summary">\(escaped(summary(of: report).joined(separator: " ")))</p>
    <section class="charts">\(charts(report).joined(separator: "\n"))</section>
    \(report.setsBesideVerdict.map(accuracyTable).joined(separator: "\n"))
    """
  let task = report.verdict?.prompt ?? "Answering open-ended instructions"
  // A title has to fit the first screen, and the part of the file that `isReportPage` reads.
  let isLong = task.unicodeScalars.count > titleLengthMax
  let title =
    isLong
    ? String(String.UnicodeScalarView(task.unicodeScalars.prefix(titleLengthMax))) + "…" : task
  let body = """
    <p class="run">Run: \(escaped(report.run))</p>
    <h1>\(escaped(title))</h1>
    \(isLong ? "<details><summary>The whole prompt</summary>\(escaped(task))</details>" : "")
    \(report.verdict?.html(lead: lead, image: image) ?? results)
    \(LearningCurve(report)?.html ?? "")
    \(CompetitionSection(report)?.html ?? "")
    \(report.judgeTrial.map { "<p>\(escaped(capitalized($0.summary))).</p>" } ?? "")
    \(truncatedText(report).map { "<p>\(escaped(capitalized($0))).</p>" } ?? "")
    \(judgeText(report).map { "<p>\(escaped(capitalized($0))).</p>" } ?? "")
    \(examples)
    <h1>Appendix</h1>
    \(htmlTable("Iterations", iterationTable(report)))
    \(htmlTable("Tokens and images", CostTables(report.costs ?? []).tokens))
    \(htmlTable("Time breakdown", CostTables(report.costs ?? []).seconds))
    \(htmlTable("Workers", workerTable(report.workers ?? [])))
    \(htmlTable("Endpoint usage", tokenTable(report.tokens ?? [])))
    <h2>Versions</h2>
    \(facts(report, manifest))
    \(manifest?.settings.map { lead == nil ? instructionsToRepeat($0) : settingsDetails($0) } ?? "")
    """
  return htmlPage(title: title + titleEnd, body)
}

/// A self-contained page in the style of the report.
func htmlPage(title: String, _ body: String) -> String {
  """
  \(pageStart)
  <title>\(escaped(title))</title>
  <style>\(styleSheet)</style></head>
  <body><main>\(body)
  </main></body></html>

  """
}

private let pageStart = """
  <!doctype html>
  <html lang="en"><head><meta charset="utf-8">
  <meta name="viewport" content="width=device-width, initial-scale=1">
  <meta name="color-scheme" content="light dark">
  """
private let titleLengthMax = 160
private let titleEnd = ": report"

/// Whether `reportPage` generated this file, in which case it is safe to overwrite.
package func isReportPage(_ path: String) -> Bool {
  guard let file = FileHandle(forReadingAtPath: path),
    let start = try? file.read(upToCount: 4_096)
  else { return false }
  let text = String(decoding: start, as: UTF8.self)
  return text.hasPrefix(pageStart) && text.contains(titleEnd + "</title>")
}

private func settingsDetails(_ settings: String) -> String {
  "<details><summary>Settings</summary>\n<pre>\(escaped(settings))</pre></details>"
}

/// A config file reproduces the student and its verdict, but no `ReportLead`.
private func instructionsToRepeat(_ settings: String) -> String {
  """
  <h2>Reproduce this run</h2>
  <p>Save these settings as <code>cluster.yaml</code>. Paths refer to the machine of the original
  run.</p>
  <pre>comd run --config cluster.yaml --dir runs/again</pre>
  \(settingsDetails(settings))
  """
}

private func facts(_ report: RunReport, _ manifest: RunManifest?) -> String {
  definitionList([
    ("version", report.version), ("kernels", report.kernelSet), ("settings", report.configSha256),
    ("first instructions", firstInstructionsText(report)), ("pretraining", pretrainingText(report)),
    ("engine", report.torch?.summary), ("jobs", report.jobs.map(jobsText)),
    ("teacher", manifest?.teacher), ("base student", manifest?.student),
    ("fine-tuned student", report.student?.path),
    ("weights SHA-256", report.student?.weightsSha256),
  ])
}

private func charts(_ report: RunReport) -> [String] {
  let iterations = report.iterations
  func curve(_ name: String, _ values: [(iteration: Int, value: Double?)]) -> ChartLine {
    ChartLine(name: name, points: values.compactMap { x, y in y.map { (x: Double(x), y: $0) } })
  }
  func bars(_ title: String, _ names: [String], _ counts: (RunReport.Iteration) -> [Int?])
    -> String
  {
    guard report.assessesDifficulty else { return "" }
    return barChart(
      title, labels: iterations.map { "\($0.index)" }, names: names,
      counts: iterations.map { counts($0).map { $0 ?? 0 } })
  }
  let first = report.setsBesideVerdict.first
  let evaluations = first?.student ?? []
  var student = curve("student", evaluations.map { ($0, $1.accuracy) })
  student.intervals = evaluations.map { $0.evaluation.errorBar }
  // The teacher is evaluated once.
  let teacher = (first?.baselines ?? []).filter { $0.subject == "teacher" }.map { teacher in
    ChartLine(name: "teacher", points: student.points.map { (x: $0.x, y: teacher.accuracy) })
  }
  let categories = (first?.categories ?? []).map { category in
    curve(category, evaluations.map { ($0, $1.byCategory?[category]) })
  }
  return [
    lineChart(
      "Accuracy by iteration, with 95 % confidence intervals", [student] + teacher, top: 1,
      tick: wholePercent),
    lineChart("Accuracy by category", categories, top: 1, tick: wholePercent),
    lineChart(
      "Fine-tuning loss",
      [
        curve("first step", iterations.map { ($0.index, $0.fineTuning?.lossFirst) }),
        curve("last step", iterations.map { ($0.index, $0.fineTuning?.lossLast) }),
      ], tick: short),
    bars("Instructions by difficulty", ["difficult", "easy", "unparsed"]) {
      [$0.assessment?.difficult, $0.assessment?.easy, $0.assessment?.unparsed]
    },
    bars("Generated instructions", ["accepted", "too similar", "empty", "malformed"]) {
      let found = $0.augmentation
      return [found?.accepted, found?.rejectedRougeL, found?.rejectedEmpty, found?.rejectedForm]
    },
    bars("Pool sizes", ["tuning pool (this iteration)", "cache pool (total)"]) {
      [$0.pools?.tuning, $0.pools?.cache]
    },
  ].filter { !$0.isEmpty }
}

private func accuracyTable(_ evaluationRun: RunReport.EvaluationRun) -> String {
  let table = evaluationRun.table(titled: "kind")
  return htmlTable("Accuracy by category, " + displayName(evaluationRun.name), table)
    + (evaluationRun.hasInsignificantChange ? "<p>(?): not statistically significant.</p>" : "")
}

/// Lines and bars use the colorblind-safe palette of Okabe & Ito 2008.
private let styleSheet = """
  :root { --back: #fff; --text: #1b1f24; --faint: #6b7280; --rule: #d8dde3; }
  @media (prefers-color-scheme: dark) {
    :root { --back: #14171a; --text: #e6e8ea; --faint: #9aa3ad; --rule: #333a41; }
  }
  body { background: var(--back); color: var(--text); margin: 0; }
  body { font: 15px/1.5 system-ui, sans-serif; }
  main { max-width: 1100px; margin: 0 auto; padding: 24px; }
  h1 { font-size: 24px; } h2 { font-size: 17px; margin-top: 32px; }
  dl { display: grid; grid-template-columns: max-content 1fr; gap: 2px 16px; }
  dt { color: var(--faint); } dd { margin: 0; overflow-wrap: anywhere; }
  .charts { display: grid; grid-template-columns: repeat(auto-fit, minmax(320px, 1fr)); gap: 24px; }
  figure { margin: 0; } figcaption { font-weight: 600; } svg { width: 100%; height: auto; }
  svg text { fill: var(--faint); font-size: 12px; } .grid { stroke: var(--rule); }
  .line { fill: none; stroke-width: 2; stroke: var(--c); } .dot, .bar { fill: var(--c); }
  .legend { font-size: 13px; } .key { margin-right: 14px; white-space: nowrap; }
  .key i { display: inline-block; width: 10px; height: 10px; margin-right: 5px; }
  .key i { background: var(--c); }
  .s0 { --c: #0072b2; } .s1 { --c: #e69f00; } .s2 { --c: #009e73; } .s3 { --c: #cc79a7; }
  .s4 { --c: #56b4e9; } .s5 { --c: #d55e00; } .s6 { --c: #b8a900; } .s7 { --c: #8c8c8c; }
  .wide, pre { overflow-x: auto; } .summary { font-size: 17px; max-width: 48em; }
  article { display: grid; grid-template-columns: minmax(96px, 240px) 1fr; gap: 16px; }
  article { padding: 12px 0; border-top: 1px solid var(--rule); } article img { width: 100%; }
  h3 { font-size: 15px; margin: 0 0 8px; } article p { margin: 0; white-space: pre-line; }
  .answers { display: grid; grid-template-columns: repeat(auto-fit, minmax(180px, 1fr)); }
  .answers { gap: 16px; overflow-wrap: anywhere; }
  .cards { display: grid; grid-template-columns: repeat(auto-fill, minmax(220px, 1fr)); gap: 24px; }
  .cards img { width: 100%; height: 180px; object-fit: contain; } .cards dl { margin: 0; }
  .cards figcaption { color: var(--faint); font-weight: 400; overflow-wrap: anywhere; }
  .run { color: var(--faint); margin: 0; } .run + h1 { margin-top: 0; }
  .outcome { font-size: 19px; font-weight: 600; margin: 0; } .outcome + p { margin-top: 4px; }
  .gallery { grid-template-columns: repeat(3, minmax(0, 1fr)); gap: 12px; margin-top: 6px; }
  .gallery { font-size: 13px; } .gallery dl { gap: 0 8px; }
  .gallery img { display: block; height: 112px; object-position: left; }
  .matrix td { text-align: center; padding: 4px; min-width: 2em; }
  .matrix thead th { padding: 4px; text-align: center; vertical-align: bottom; }
  .matrix span { writing-mode: vertical-rl; rotate: 180deg; }
  table { border-collapse: collapse; font-variant-numeric: tabular-nums; }
  th, td { padding: 4px 12px 4px 0; text-align: right; border-bottom: 1px solid var(--rule); }
  th:first-child, td:first-child { text-align: left; } th { font-weight: 600; white-space: nowrap; }
  """

/// Writes a run's report as a single HTML file, with examples if the run's store is there.
package func writeReportPage(_ report: RunReport, runFolder: String, toFile path: String) throws {
  let run = RunExamples(runFolder: runFolder)
  let manifest = RunReport.decoder().decode(
    RunManifest.self, fromFile: RunFolder(path: runFolder).manifest)
  // A competition has no answers of the last student. The verdict's examples have.
  let examples = CompetitionSection(report) == nil ? (try? exampleSections(run)) ?? "" : ""
  let lead = ReportLead(runFolder: runFolder)
  let page = reportPage(report, examples: examples, manifest: manifest, lead: lead) {
    try? run.image($0.hex, edge: 320)
  }
  try write(Data(page.utf8), toFile: path)
}
