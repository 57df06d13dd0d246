import ComdData
package import ComdSharedSteps
import ComdStore

/// The part of a report about a student that has chosen its instructions: how it has done against
/// the teacher in each iteration, and what it has chosen.
package struct CompetitionSection {
  /// A chart has eight colors, and the other skills share the last one.
  private static let namedSkillsMax = 7
  private static let explanation = """
    In each iteration, the student is compared with the teacher on a random share of the new \
    instructions, before it is fine-tuned on them. Equal answers are a tie, and only the judge can \
    award a win. Long answers are not compared without a judge, or beyond its requests. The first \
    iteration's instructions are random, and the student has chosen most of the later ones.
    """

  private let iterations: [(index: Int, competition: RunReport.Competition)]

  /// Nil unless the student has chosen its instructions.
  package init?(_ report: RunReport) {
    iterations = report.iterations.compactMap { iteration in
      iteration.competition.map { (iteration.index, $0) }
    }
    if iterations.isEmpty { return nil }
  }

  package var text: String {
    let tables = [outcomeTable, skillTable].map { textTable($0.header, $0.rows) }
    return ([Self.explanation] + tables).joined(separator: "\n\n")
  }

  package var html: String {
    let measured = iterations.compactMap { index, competition in
      competition.winsAndTies.map { (x: Double(index), estimate: $0) }
    }
    let line = ChartLine(
      name: "wins and ties", points: measured.map { ($0.x, $0.estimate.value) },
      intervals: measured.map { ($0.estimate.lower, $0.estimate.upper) })
    let outcomes = lineChart(
      "The student's wins and ties by iteration, with 95 % confidence intervals", [line], top: 1,
      tick: wholePercent)
    let skills = skills
    let chosen = barChart(
      "New instructions by iteration and skill", labels: iterations.map { "\($0.index)" },
      names: skills.map(\.name),
      counts: iterations.indices.map { place in skills.map { $0.counts[place] } })
    return """
      <h2>The competition</h2>
      <p>\(escaped(Self.explanation))</p>
      <section class="charts">\(outcomes)\(chosen)</section>
      \(htmlTable("The student against the teacher", outcomeTable))
      """
  }

  private var outcomeTable: Table {
    let rows = iterations.map { index, competition in
      let share = competition.winsAndTies.map {
        "\(wholePercent($0.value)) (\(wholePercent($0.lower)) to \(wholePercent($0.upper)))"
      }
      let counts = [index, competition.wins, competition.ties, competition.losses]
      return counts.map { "\($0)" } + [share ?? "–", "\(competition.notCompared)"]
    }
    let header = [
      "iteration", "wins", "ties", "losses", "wins and ties (95 % interval)", "not compared",
    ]
    return (header, rows)
  }

  private var skillTable: Table {
    (
      ["new instructions"] + iterations.map { "iteration \($0.index)" },
      skills.map { [$0.name] + $0.counts.map { "\($0)" } }
    )
  }

  /// Each skill's new instructions in each iteration, with the most frequent skill first.
  private var skills: [(name: String, counts: [Int])] {
    let totals = Dictionary(iterations.flatMap(\.competition.skills).map { ($0, $1) }) { $0 + $1 }
    let names = totals.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map(\.key)
    func counts(of names: some Sequence<String>) -> [Int] {
      iterations.map { _, competition in names.reduce(0) { $0 + (competition.skills[$1] ?? 0) } }
    }
    let named = names.prefix(Self.namedSkillsMax).map { (name: $0, counts: counts(of: [$0])) }
    let others = names.dropFirst(Self.namedSkillsMax)
    return others.isEmpty ? named : named + [("\(others.count) more", counts(of: others))]
  }
}
