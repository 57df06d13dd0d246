import ComdMessages
import ComdSharedSteps
import ComdTaskRules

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
