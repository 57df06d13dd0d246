import ComdMessages
import ComdStore

/// The first screen of a report page: the outcome, a plot and example images.
package struct Overview {
  /// More bars than this would push the plot off the first screen.
  package static let rowsMax = 11

  var headline: String
  var findings: [String]
  /// The next two are HTML.
  var chart: String
  var examples: String

  package init(headline: String, findings: [String], chart: String, examples: String) {
    self.headline = headline
    self.findings = findings
    self.chart = chart
    self.examples = examples
  }

  package var html: String {
    """
    <p class="outcome">\(escaped(headline))</p>
    <p class="summary">\(withCode(findings.joined(separator: " ")))</p>
    <section class="charts">\(chart)\(examples)</section>
    """
  }

  /// - Parameter cards: results of `imageCard`.
  package static func gallery(_ title: String, _ cards: [String]) -> String {
    if cards.isEmpty { return "" }
    return """
      <figure><figcaption>\(escaped(title))</figcaption>
      <div class="cards gallery">\(cards.joined(separator: "\n"))</div></figure>
      """
  }
}

/// An outcome that a command has stored for the top of the report, in place of the verdict.
package struct ReportLead: Codable {
  package struct Bar: Codable {
    var name: String
    var count: UInt32

    package init(name: String, count: UInt32) {
      self.name = name
      self.count = count
    }
  }

  package static let fact = "report_lead"

  package var headline: String
  package var findings: [String]
  var chartTitle: String
  var bars: [Bar]
  /// Plain text, which the terminal shows in place of the chart.
  var table: String?

  package init(
    headline: String, findings: [String], chartTitle: String, bars: [Bar], table: String? = nil
  ) {
    self.headline = headline
    self.findings = findings
    self.chartTitle = chartTitle
    self.bars = bars
    self.table = table
  }

  package var text: String {
    ([headline] + findings).joined(separator: "\n") + (table.map { "\n\n\($0)" } ?? "")
  }

  package var chart: String {
    let most = Double(max(1, bars.map(\.count).max() ?? 0))
    let rows = bars.map { bar in
      ChartRow(name: bar.name, value: Double(bar.count) / most, label: grouped(Int(bar.count)))
    }
    return rowChart(chartTitle, rows)
  }
}

extension ReportLead {
  /// Nil if the run has none, or if the report has been copied without its run.
  package init?(runFolder: String) {
    guard let lead: ReportLead = try? RunStore(reading: runFolder).value(Self.fact) else {
      return nil
    }
    self = lead
  }
}
