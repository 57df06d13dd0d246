import ComdCoordinatorRuntime
import ComdData
package import ComdSharedSteps
import ComdStore

/// Agreement on the validation set against the number of answers so far.
package struct LearningCurve {
  private var points: [(answers: Int, evaluation: RunReport.Evaluation)] = []

  /// Nil with fewer than two iterations. The verdict on instructions has its own curve.
  package init?(_ report: RunReport) {
    if report.instructionVerdict != nil { return nil }
    let set = report.evaluationRuns.first { $0.name == RunReport.validationSet }
    var answers = 0
    for iteration in report.iterations {
      answers += min(max(0, iteration.pools?.tuning ?? 0), 1 << 32)
      guard let score = set?.student.first(where: { $0.iteration == iteration.index }) else {
        break
      }
      points.append((answers, score.evaluation))
    }
    if points.count < 2 { return nil }
  }

  package var text: String {
    let header: [String] = ["answers so far"] + points.map { grouped($0.answers) }
    let values: [String] = ["agreement"] + points.map { percent($0.evaluation.accuracy) }
    let margins: [String] = ["95 % CI: ±"] + points.map { percent($0.evaluation.margin) }
    return textTable(header, [values, margins]) + (sentence.map { "\n\($0)" } ?? "")
  }

  package var html: String {
    var lines = [
      ChartLine(
        name: "measured", points: points.map { (Double($0.answers), $0.evaluation.accuracy) },
        intervals: points.map { $0.evaluation.errorBar })
    ]
    if let forecast, let last = lines[0].points.last {
      lines.append(ChartLine(name: "extrapolated", points: [last, (2 * last.x, forecast)]))
    }
    let chart = lineChart("Agreement by the number of answers", lines, top: 1, tick: wholePercent)
    return """
      <h2>Would more answers help?</h2>
      <section class="charts">\(chart)<p>\(escaped(sentence ?? ""))</p></section>
      """
  }

  private var forecast: Double? {
    agreementAfterDoubling(points.map { ($0.answers, $0.evaluation.accuracy) })
  }

  private var sentence: String? {
    guard let forecast, let last = points.last else { return nil }
    return doublingSentence(
      "answers (\(grouped(2 * last.answers)))", from: last.evaluation.accuracy, to: forecast)
  }
}

/// Words the result of `agreementAfterDoubling`.
func doublingSentence(_ doubled: String, from agreement: Double, to forecast: Double) -> String {
  let effect =
    forecast - agreement < 0.01
    ? "add less than a point of agreement"
    : "raise the agreement to roughly \(wholePercent(forecast))"
  return "If this trend continues, twice as many \(doubled) would \(effect)."
}
