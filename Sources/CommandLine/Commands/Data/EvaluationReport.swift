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
  /// Nil unless there are replies, and references in free text.
  var similarity: SimilarityScores?
  var judged: JudgeResult?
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
    if source == .reply { similarity = SimilarityScores(replies, to: items) }
    if tally.recovered > 0 {
      notes.append(
        "comd's parser read \(tally.recovered) replies that VLMEvalKit would pass to a judge "
          + "model; without either, the accuracy is \(percent(tally.exactMatching.accuracy))")
    }
    if tally.all.undecided > 0, items.haveCorrectAnswers {
      notes.append(
        "\(tally.all.undecided) of \(tally.all.items) replies are unmeasured, because only a "
          + "reader could tell whether they agree with the reference. "
          + (tally.all.accuracy == nil
            ? "The others are too few for an accuracy" : "The accuracy is that of the others"))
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

extension [EvaluationItem] {
  /// False for captions, to which a reply is only more or less similar.
  fileprivate var haveCorrectAnswers: Bool {
    contains { if case .like = $0.expected { false } else { true } }
  }
}

/// What qualifies the scores of all models, as sentences for the user.
private func commonNotes(_ rows: [ScoredAnswers], _ set: ComdData.EvaluationSet) -> [String] {
  set.notes + [rows.first?.judged?.trial.note].compactMap(\.self)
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
  /// Of the measured replies; null if they are fewer than half.
  var accuracy: Nullable
  /// The 95 % interval of the accuracy.
  var interval: [Double]
  /// The accuracy of all replies if every undecided one is incorrect, and if every one is correct.
  var accuracyBounds: [Double]
  var unreadable: Int
  /// The replies that only a reader could grade, which count neither as correct nor as incorrect.
  var undecided: Int
  var byCategory: [String: Double]
  var f1: Double?
  var saysYes: Double?
  var bothOfPair: Double?
  var mmeScore: Double?
  var metric: String
  /// The accuracy under VLMEvalKit's `exact_matching` policy.
  var exactMatching: Nullable
  var similarity: SimilarityFacts?
  var judge: JudgeFacts?
  var truncated: Int
  var notes: [String]

  init(_ row: ScoredAnswers, _ set: ComdData.EvaluationSet, name: String, questions: String) {
    mmeScore = row.mmeScore
    metric = metricName(of: set.items)
    exactMatching = Nullable(row.tally.exactMatching.accuracy)
    similarity = row.similarity.map { SimilarityFacts($0, set.items) }
    judge = row.judged.map { JudgeFacts($0, set.items) }
    truncated = row.truncated
    notes = commonNotes([row], set) + row.notes
    self.name = name
    self.questions = questions
    model = row.model
    scoredBy = row.source
    items = row.tally.all.items
    correct = row.tally.all.credit
    accuracy = Nullable(row.tally.all.accuracy)
    interval = ends(of: row.tally.accuracy)
    accuracyBounds = [row.tally.all.bounds.lowerBound, row.tally.all.bounds.upperBound]
    undecided = row.tally.all.undecided
    unreadable = row.tally.unreadable.count
    byCategory = row.tally.categories.compactMapValues(\.accuracy)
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
  let metric = items.haveCorrectAnswers ? metricName(of: items) : "similarity"
  var parts = ["comd \(comdVersion), \(count) questions, scored by \(metric)"]
  var shown: Set<BenchmarkPrompt> = []
  for row in rows {
    guard let prompt = row.prompt, shown.insert(prompt).inserted else { continue }
    let prefix = prompt.answerPrefix.map { ", with the reply starting at `\($0)`" } ?? ""
    parts.append("the first prompt for \(row.model)\(prefix):\n" + indented(prompt.text))
  }
  if items.haveCorrectAnswers { parts += accuracyTables(rows, items, columns: columns) }
  var notes = commonNotes(rows, set)
  if hasSentences(rows, items) {
    parts += similarityTables(rows, items)
    notes.append(
      "CIDEr and ROUGE-L count shared words, and do not say whether a reply is correct"
        + (rows.first?.judged == nil ? ". To have a model read the replies, pass --judge" : ""))
  }
  parts += judgeTables(rows, items)
  parts += rows.compactMap { unreadableText($0, items) }
  notes += rows.flatMap { row in row.notes.map { "\(label(row)): \($0)" } }
  if !notes.isEmpty { parts.append("notes:\n" + indented(notes.joined(separator: "\n"))) }
  return parts.joined(separator: "\n\n")
}

private func label(_ row: ScoredAnswers) -> String {
  row.source == .reply ? row.model : row.model + ", likelihood"
}

/// Whether accuracy alone would say too little.
private func hasSentences(_ rows: [ScoredAnswers], _ items: [EvaluationItem]) -> Bool {
  rows.contains { $0.tally.all.undecided > 0 } || !items.haveCorrectAnswers
    || items.contains { item in
      item.expected.references.contains { !ReferenceAnswer($0, to: item.question).isShort }
    }
}

private func accuracyTables(_ rows: [ScoredAnswers], _ items: [EvaluationItem], columns: [String]?)
  -> [String]
{
  let categories: String?
  if let columns {
    let scores = rows.map { row in
      let score = score(row.replies, to: items, subject: .student, set: 0, iteration: 0)
      return (name: label(row), score: score)
    }
    categories = String(accuracyTable(scores, columns: columns).dropLast())
  } else {
    let accuracies = rows.map { (label($0), $0.tally.categories.compactMapValues(\.accuracy)) }
    categories = categoryTable("accuracy", accuracies, percent)
  }
  return [scoreTable(rows), categories, comparisons(rows)].compactMap(\.self)
}

private func scoreTable(_ rows: [ScoredAnswers]) -> String {
  let isYesNo = rows.contains { $0.yesNo != nil }
  let hasUndecided = rows.contains { $0.tally.all.undecided > 0 }
  var header = ["model", "scored by", "accuracy", "95 % interval", "unreadable"]
  if hasUndecided { header += ["unmeasured", "bounds for all"] }
  if isYesNo { header += ["F1", "says yes", "both of a pair"] }
  return textTable(
    header,
    rows.map { row in
      let all = row.tally.all
      var cells = [
        row.model, row.source.rawValue, percent(all.accuracy),
        intervalText(ends(of: row.tally.accuracy), percent), "\(row.tally.unreadable.count)",
      ]
      let bounds = intervalText([all.bounds.lowerBound, all.bounds.upperBound], percent)
      if hasUndecided { cells += ["\(all.undecided)", bounds] }
      if isYesNo { cells += [row.yesNo?.f1, row.yesNo?.yes, row.yesNo?.pairs].map(percent) }
      return cells
    })
}

/// Compares each model with the first one, on the questions where both are measured.
private func comparisons(_ rows: [ScoredAnswers]) -> String? {
  guard let first = rows.first else { return nil }
  let differences = rows.filter { $0.model != first.model }.map { row in
    let base = rows.first { $0.model == first.model && $0.source == row.source }
    return (label(row), base.flatMap { row.tally.gain(over: $0.tally) })
  }
  return differenceTable(
    ["against \(first.model)", "difference in points"], differences, format: "%+.1f", scale: 100)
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
