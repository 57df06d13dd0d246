import Comd
import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdSharedSteps
import Foundation

/// One model's answers under one scoring method.
struct ScoredAnswers {
  enum Source: String, Encodable {
    /// The model's reply.
    case reply
    /// The letter with the highest logprob.
    case likelihood
  }

  var model: String
  var source: Source
  var replies: [String?]
  var tally: Tally
  var yesNo: YesNoScores?
  /// The score by MME's own rule. It is nil for other benchmarks.
  var mmeScore: Double?
  /// The first question as the model was asked it; nil for existing predictions.
  var prompt: BenchmarkPrompt?
  /// The number of replies that ended at the token limit.
  var truncated = 0
  /// What qualifies this score, as sentences for the user.
  var notes: [String] = []

  init(model: String, source: Source, _ replies: [String?], to items: [EvaluationItem]) {
    self.model = model
    self.source = source
    self.replies = replies
    tally = Tally(replies, to: items)
    yesNo = YesNoScores(replies, to: items)
    if tally.recovered > 0 {
      notes.append(
        "comd's parser read \(tally.recovered) replies that VLMEvalKit would pass to a judge "
          + "model; without either, the accuracy is \(percent(tally.exactMatching.accuracy))")
    }
    if tally.undecided > 0 {
      notes.append(
        "\(tally.undecided) of the replies could not be measured. They count as incorrect, "
          + "because only a reader could tell whether they agree with the answer")
    }
    if items.contains(where: { $0.rotationOf != nil }) {
      notes.append(
        "a question is correct only if all rotations of its choices are; counted separately, "
          + "\(percent(tally.rows.accuracy)) of \(tally.rows.items) are")
    }
    if items.first?.source?.benchmark == .mme, let score = yesNo?.mmeScore {
      mmeScore = score
      notes.append("MME score, perception plus reasoning: " + String(format: "%.1f", score))
    }
  }
}

/// Scores as JSON; fractions range from 0 to 1.
struct EvaluationFacts: Encodable {
  var version = comdVersion
  /// The benchmark's format, as named in the settings.
  var name: String
  var questions: String
  var model: String
  var scoredBy: ScoredAnswers.Source
  var items: Int
  var correct: Double
  var accuracy: Double
  /// The 95 % interval of the accuracy.
  var interval: [Double]
  var unreadable: Int
  /// The replies that only a reader could grade, which count as incorrect.
  var undecided: Int
  var byCategory: [String: Double]
  var f1: Double?
  var saysYes: Double?
  var bothOfPair: Double?
  var mmeScore: Double?
  var metric: String
  /// The accuracy under VLMEvalKit's `exact_matching` policy.
  var exactMatching: Double
  var truncated: Int
  var notes: [String]

  init(_ row: ScoredAnswers, _ set: ComdData.EvaluationSet, name: String, questions: String) {
    mmeScore = row.mmeScore
    metric = metricName(of: set.items)
    exactMatching = row.tally.exactMatching.accuracy
    truncated = row.truncated
    notes = set.notes + row.notes
    self.name = name
    self.questions = questions
    model = row.model
    scoredBy = row.source
    items = row.tally.all.items
    correct = row.tally.all.credit
    accuracy = row.tally.all.accuracy
    interval = row.tally.accuracy.map { [$0.lower, $0.upper] } ?? []
    undecided = row.tally.undecided
    unreadable = row.tally.unreadable.count
    byCategory = row.tally.categories.mapValues(\.accuracy)
    f1 = row.yesNo?.f1
    saysYes = row.yesNo?.yes
    bothOfPair = row.yesNo?.pairs
  }
}

/// Scores, categories and comparisons, plus the first prompt, since scores depend on the prompt.
///
/// - Parameter columns: the paper's table columns for this benchmark; nil if it has none.
func evaluationText(
  _ rows: [ScoredAnswers], _ set: ComdData.EvaluationSet, columns: [String]?
) -> String {
  let items = set.items
  let count = items.count { $0.rotationOf == nil }
  var parts = ["comd \(comdVersion), \(count) questions, scored by \(metricName(of: items))"]
  var shown: Set<BenchmarkPrompt> = []
  for row in rows {
    guard let prompt = row.prompt, shown.insert(prompt).inserted else { continue }
    let prefix = prompt.answerPrefix.map { ", with the reply starting at `\($0)`" } ?? ""
    parts.append("the first prompt for \(row.model)\(prefix):\n" + indented(prompt.text))
  }
  parts.append(scoreTable(rows))
  let categories = Set(rows.flatMap { $0.tally.categories.keys }).sorted()
  if let columns {
    let scores = rows.map { row in
      let score = score(row.replies, to: items, subject: .student, set: 0, iteration: 0)
      return (name: label(row), score: score)
    }
    parts.append(String(accuracyTable(scores, columns: columns).dropLast()))
  } else if !categories.isEmpty {
    parts.append(
      textTable(
        ["accuracy by category"] + rows.map(label),
        categories.map { name in
          [name] + rows.map { percent($0.tally.categories[name]?.accuracy) }
        }))
  }
  if let comparisons = comparisons(rows) { parts.append(comparisons) }
  parts += rows.compactMap { unreadableText($0, items) }
  let notes = set.notes + rows.flatMap { row in row.notes.map { "\(label(row)): \($0)" } }
  if !notes.isEmpty { parts.append("notes:\n" + indented(notes.joined(separator: "\n"))) }
  return parts.joined(separator: "\n\n")
}

private func label(_ row: ScoredAnswers) -> String {
  row.source == .reply ? row.model : row.model + ", likelihood"
}

private func scoreTable(_ rows: [ScoredAnswers]) -> String {
  let isYesNo = rows.contains { $0.yesNo != nil }
  let header = ["model", "scored by", "accuracy", "95 % interval", "unreadable"]
  return textTable(
    header + (isYesNo ? ["F1", "says yes", "both of a pair"] : []),
    rows.map { row in
      let all = row.tally.all
      return [
        row.model, row.source.rawValue, percent(all.accuracy),
        row.tally.accuracy.map { "\(percent($0.lower)) – \(percent($0.upper))" } ?? "–",
        "\(row.tally.unreadable.count)",
      ] + (isYesNo ? [row.yesNo?.f1, row.yesNo?.yes, row.yesNo?.pairs].map(percent) : [])
    })
}

/// Compares each model with the first one on the same questions.
private func comparisons(_ rows: [ScoredAnswers]) -> String? {
  guard let first = rows.first else { return nil }
  let lines = rows.filter { $0.model != first.model }.compactMap { row -> [String]? in
    guard let base = rows.first(where: { $0.model == first.model && $0.source == row.source }),
      let gain = row.tally.gain(over: base.tally)
    else { return nil }
    let finding = gain.lower > 0 ? "better" : gain.upper < 0 ? "worse" : "no clear difference"
    let points = String(
      format: "%+.1f (%+.1f to %+.1f)", 100 * gain.value, 100 * gain.lower, 100 * gain.upper)
    return [label(row), points, finding]
  }
  return lines.isEmpty
    ? nil : textTable(["against \(first.model)", "difference in points", "at 95 %"], lines)
}

private func unreadableText(_ row: ScoredAnswers, _ items: [EvaluationItem]) -> String? {
  let places = row.tally.unreadable
  if places.isEmpty { return nil }
  let examples = places.prefix(3).map { place in
    "  question \(items[place].name): \(quoted(row.replies[place] ?? "no reply"))"
  }
  return "\(label(row)): \(places.count) replies have no answer in the expected format, such as\n"
    + examples.joined(separator: "\n")
}

/// A reply on one line, truncated if it is long.
func quoted(_ reply: String) -> String {
  reply.count <= 160 ? reply.debugDescription : String(reply.prefix(160)).debugDescription + " …"
}

private func indented(_ text: String) -> String { "  " + text.replacing("\n", with: "\n  ") }
