import Comd
import ComdData
import ComdSharedSteps
import Foundation

// The parts of an evaluation's report that are about sentences: similarity, and a judge's scores.

/// A value that is written as null if it is missing, so that its key is always there.
struct Nullable: Encodable {
  var value: Double?

  init(_ value: Double?) { self.value = value }

  func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
}

/// The ends of the 95 % interval of a score that cannot be negative; empty if there is none.
func ends(of estimate: Estimate?) -> [Double] {
  estimate.map { [max(0, $0.lower), $0.upper] } ?? []
}

/// `SimilarityScores` as JSON.
struct SimilarityFacts: Encodable {
  var cider: Double?
  var ciderInterval: [Double]
  var rougeL: Double?
  var rougeLInterval: [Double]
  var rougeLByCategory: [String: Double]

  private enum CodingKeys: String, CodingKey {
    case cider, ciderInterval
    case rougeL = "rouge_l"
    case rougeLInterval = "rouge_l_interval"
    case rougeLByCategory = "rouge_l_by_category"
  }

  init(_ scores: SimilarityScores, _ items: [EvaluationItem]) {
    cider = scores.cider.mean
    ciderInterval = ends(of: scores.cider.estimate).map { min(10, $0) }
    rougeL = scores.rougeL.mean
    rougeLInterval = ends(of: scores.rougeL.estimate).map { min(1, $0) }
    rougeLByCategory = scores.rougeL.means(byCategoryOf: items)
  }
}

/// What a judge has found about one model.
struct JudgeResult {
  var judge: String
  var trial: EvaluationJudge.Trial
  /// Nil if the judge has failed its trial.
  var scores: JudgedScores?

  /// Why there is no relative score.
  var problem: String? { trial.isPassed ? scores?.problem : trial.note }

  /// Nil unless the scores are a measurement.
  var measured: JudgedScores? { problem == nil ? scores : nil }

  /// What qualifies this model's scores, as sentences for the user.
  var notes: [String] {
    guard let scores else { return [] }
    if let problem = scores.problem { return ["there is no relative score, because \(problem)"] }
    var notes: [String] = []
    if scores.unjudged > 0 {
      notes.append(
        "\(scores.unjudged) questions have no reply or no scores, and are left out of the relative "
          + "score")
    }
    if let positional = scores.positional, positional > 0.25 {
      notes.append(
        "the position decides \(percent(positional)) of the judge's comparisons, which pulls the "
          + "relative score toward 100 %")
    }
    return notes
  }
}

/// A `JudgeResult` as JSON.
struct JudgeFacts: Encodable {
  var model: String
  /// The replies' mean score divided by the references'. It is null if there is a `problem`.
  var relativeScore: Nullable
  var interval: [Double]
  /// The mean scores, from 1 to 10.
  var score: Nullable
  var referenceScore: Nullable
  var byCategory: [String: Double]
  var judged: Int
  var unjudged: Int
  /// See `JudgedScores`.
  var consistency: Nullable
  var positional: Nullable
  var problem: String?

  init(_ result: JudgeResult, _ items: [EvaluationItem]) {
    model = result.judge
    relativeScore = Nullable(result.measured?.relative)
    interval = ends(of: result.measured?.estimate)
    score = Nullable(result.measured?.answers.mean)
    referenceScore = Nullable(result.measured?.references.mean)
    byCategory = result.measured?.relative(byCategoryOf: items) ?? [:]
    judged = result.scores?.judged ?? 0
    unjudged = result.scores?.unjudged ?? items.count { !$0.expected.references.isEmpty }
    consistency = Nullable(result.scores?.consistency)
    positional = Nullable(result.scores?.positional)
    problem = result.problem
  }
}

/// The tables of similarity, with the comparisons of the models.
func similarityTables(_ rows: [ScoredAnswers], _ items: [EvaluationItem]) -> [String] {
  let scored = rows.compactMap { row in row.similarity.map { (model: row.model, scores: $0) } }
  guard let first = scored.first else { return [] }
  let facts = scored.map { (model: $0.model, facts: SimilarityFacts($0.scores, items)) }
  let table = textTable(
    ["similarity to the references", "CIDEr", "95 % interval", "ROUGE-L", "95 % interval"],
    facts.map { model, facts in
      [
        model, decimal(facts.cider), intervalText(facts.ciderInterval, decimal),
        decimal(facts.rougeL), intervalText(facts.rougeLInterval, decimal),
      ]
    })
  let differences = scored.dropFirst().flatMap { model, scores in
    [
      ("\(model), CIDEr", scores.cider.gain(over: first.scores.cider)),
      ("\(model), ROUGE-L", scores.rougeL.gain(over: first.scores.rougeL)),
    ]
  }
  return [
    table,
    categoryTable("ROUGE-L", facts.map { ($0.model, $0.facts.rougeLByCategory) }, decimal),
    differenceTable(
      ["against \(first.model)", "difference in similarity"], differences, format: "%+.3f",
      findings: ("more similar", "less similar")),
  ].compactMap(\.self)
}

/// The tables of a judge's scores, with the comparisons of the models.
func judgeTables(_ rows: [ScoredAnswers], _ items: [EvaluationItem]) -> [String] {
  let judged = rows.compactMap { row in row.judged.map { (model: row.model, result: $0) } }
  guard let first = judged.first, first.result.trial.isPassed else { return [] }
  let facts = judged.map { (model: $0.model, facts: JudgeFacts($0.result, items)) }
  func score(_ value: Nullable) -> String { value.value.map { String(format: "%.2f", $0) } ?? "–" }
  let table = textTable(
    [
      "judged by \(shortened(first.result.judge).printableLine)", "relative score", "95 % interval",
      "score", "reference", "judged", "consistent",
    ],
    facts.map { model, facts in
      [
        model, percent(facts.relativeScore.value), intervalText(facts.interval, percent),
        score(facts.score), score(facts.referenceScore), "\(facts.judged)",
        percent(facts.consistency.value),
      ]
    })
  let differences = judged.dropFirst().map { model, result in
    (model, first.result.measured.flatMap { result.measured?.answers.gain(over: $0.answers) })
  }
  return [
    table, categoryTable("relative score", facts.map { ($0.model, $0.facts.byCategory) }, percent),
    differenceTable(
      ["against \(first.model)", "difference in the judge's score"], differences, format: "%+.2f"),
  ].compactMap(\.self)
}

private func decimal(_ value: Double?) -> String { value.map { String(format: "%.3f", $0) } ?? "–" }

func intervalText(_ ends: [Double], _ format: (Double?) -> String) -> String {
  ends.isEmpty ? "–" : ends.map(format).joined(separator: " – ")
}

/// A row for each category, and a column for each model; nil if no category has a value.
func categoryTable(
  _ metric: String, _ columns: [(model: String, values: [String: Double])],
  _ format: (Double?) -> String
) -> String? {
  let names = Set(columns.flatMap(\.values.keys)).sorted()
  if names.isEmpty { return nil }
  return textTable(
    ["\(metric) by category"] + columns.map(\.model),
    names.map { name in [name] + columns.map { format($0.values[name]) } })
}

/// Paired differences with their intervals; nil if there is none.
func differenceTable(
  _ header: [String], _ differences: [(label: String, gain: Estimate?)], format: String,
  scale: Double = 1, findings: (higher: String, lower: String) = ("better", "worse")
) -> String? {
  let lines = differences.compactMap { label, gain -> [String]? in
    guard let gain else { return nil }
    let finding =
      gain.lower > 0 ? findings.higher : gain.upper < 0 ? findings.lower : "no clear difference"
    let figures = [gain.value, gain.lower, gain.upper].map { String(format: format, scale * $0) }
    return [label, "\(figures[0]) (\(figures[1]) to \(figures[2]))", finding]
  }
  return lines.isEmpty ? nil : textTable(header + ["at 95 %"], lines)
}
