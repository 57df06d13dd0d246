import ComdDomain
import ComdStore
import ComdTasks

/// The first screen of a report page: the outcome, a plot and example images.
struct Overview {
  /// More bars than this would push the plot off the first screen.
  static let rowsMax = 11

  var headline: String
  var findings: [String]
  /// The next two are HTML.
  var chart: String
  var examples: String

  var html: String {
    """
    <p class="outcome">\(escaped(headline))</p>
    <p class="summary">\(withCode(findings.joined(separator: " ")))</p>
    <section class="charts">\(chart)\(examples)</section>
    """
  }

  /// - Parameter cards: results of `imageCard`.
  static func gallery(_ title: String, _ cards: [String]) -> String {
    if cards.isEmpty { return "" }
    return """
      <figure><figcaption>\(escaped(title))</figcaption>
      <div class="cards gallery">\(cards.joined(separator: "\n"))</div></figure>
      """
  }
}

extension Verdict {
  func overview(lead: ReportLead?, image: (Digest) -> [UInt8]?) -> Overview {
    let cards = (details.examples ?? []).prefix(6).map { example in
      let answers = [
        ("teacher", Optional(shortened(example.teacher))),
        ("student", example.student.map(shortened)),
      ]
      return imageCard(image(example.digest), name: example.image, answers)
    }
    let gallery = Overview.gallery(
      "Examples from the \(measurements.hasValidationSet ? "validation" : "training") set", cards)
    guard let lead else {
      return Overview(
        headline: wording.headline, findings: wording.reasons, chart: agreementChart,
        examples: gallery)
    }
    return Overview(
      headline: lead.headline, findings: lead.findings, chart: lead.chart, examples: gallery)
  }

  /// The total, and the classes or fields with the lowest agreement.
  private var agreementChart: String {
    guard measurements.agreement.student.total > 0 else { return "" }
    let parts = (measurements.classes + measurements.fields).filter { $0.student.total > 0 }
    let lowestFirst = parts.sorted { $0.student.value < $1.student.value }
    let rows = ([measurements.agreement] + lowestFirst).prefix(Overview.rowsMax).map { part in
      ChartRow(
        name: part.name, value: part.student.value, interval: part.student.interval,
        label: percent(part.student.value))
    }
    let decides = !measurements.restsOnLabels && !restsOnReview && !followsNames
    return rowChart(
      "\(capitalized(wording.measure)), lowest first, with 95 % intervals", rows,
      target: decides ? measurements.agreementMin : nil)
  }
}

/// An outcome that a command has stored for the top of the report, in place of the verdict.
struct ReportLead: Codable {
  struct Bar: Codable {
    var name: String
    var count: UInt32
  }

  static let fact = "report_lead"

  var headline: String
  var findings: [String]
  var chartTitle: String
  var bars: [Bar]
  /// Plain text, which the terminal shows in place of the chart.
  var table: String?

  var text: String {
    ([headline] + findings).joined(separator: "\n") + (table.map { "\n\n\($0)" } ?? "")
  }

  fileprivate var chart: String {
    let most = Double(max(1, bars.map(\.count).max() ?? 0))
    let rows = bars.map { bar in
      ChartRow(name: bar.name, value: Double(bar.count) / most, label: grouped(Int(bar.count)))
    }
    return rowChart(chartTitle, rows)
  }
}

extension ReportLead {
  /// Nil if the run has none, or if the report has been copied without its run.
  init?(runFolder: String) {
    guard let lead: ReportLead = try? RunStore(reading: runFolder).value(Self.fact) else {
      return nil
    }
    self = lead
  }
}
