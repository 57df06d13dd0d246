package import ComdMessages
package import ComdSharedSteps
import ComdTaskRules
import Foundation

extension Verdict {
  /// The first sections of a task's report page.
  ///
  /// - Parameter image: an image of the run as a thumbnail; nil if its file is gone.
  package func html(lead: ReportLead? = nil, image: (Digest) -> [UInt8]?) -> String {
    let cards = details.disagreements.map {
      imageCard(
        image($0.digest), name: $0.image,
        [
          ("teacher", $0.teacher), ("student", $0.student), ("confidence", percent($0.confidence)),
          ("label", $0.label),
        ])
    }
    let headline = measurements.hasValidationSet ? [wording.headline] : []
    let verdict = (headline + wording.reasons).joined(separator: " ")
    let changes = adviceSentences.map { "<li>\(withCode($0))</li>" }.joined()
    let reuse = reuseSentence.map { "<p>\(withCode($0))</p>" } ?? ""
    return """
      \(overview(lead: lead, image: image).html)
      \(lead == nil ? "" : "<h2>The student alone</h2><p>\(withCode(verdict))</p>")
      \(changes.isEmpty ? "" : "<h2>What to do next</h2><ul>\(changes)</ul>\(reuse)")
      \(htmlTable("Agreement with the teacher on the validation set", agreementTable()))
      \(htmlTable("Precision and recall of each tag, against the teacher", tagTable()))
      \(htmlTable("Accuracy on human labels", accuracyTable))
      \(htmlTable("Speed, memory and cost", speedTable))
      \(htmlTable("Classifiers that were compared", trialTable))\(trialChart)
      \(htmlTable("Image resolutions that were compared", inputTable))
      \(remarks.map { "<p>\(withCode($0))</p>" }.joined())
      \(confusionMatrix)
      \(cards.isEmpty ? "" : "<h2>The most confident disagreements</h2>")
      <section class="cards">\(cards.joined(separator: "\n"))</section>
      """
  }

  /// A line for each encoder, through its depths.
  private var trialChart: String {
    guard let classifier = details.classifier, classifier.trials.count > 1 else { return "" }
    var lines: [ChartLine] = []
    for trial in classifier.trials {
      guard let speed = trial.imagesPerSecond, speed > 0 else { continue }
      let name = trial.student.replacing(/:\d+$/, with: "") + " (\(trial.images) images)"
      if lines.last?.name != name { lines.append(ChartLine(name: name, points: [])) }
      lines[lines.count - 1].points.append((speed, trial.agreement))
    }
    let chosen = classifier.chosen
    let chart = speedChart(
      "Cross-validated agreement against images per second; a ring marks the student", lines,
      marking: chosen.imagesPerSecond.map { ($0, chosen.agreement) })
    return "<section class=\"charts\">\(chart)</section>"
  }

  /// Each cell is shaded by its share of the row.
  private var confusionMatrix: String {
    let classes = measurements.classes
    let confusion = measurements.confusion
    if confusion.isEmpty { return "" }
    let head = classes.map { "<th><span>\(escaped(shortened($0.name)))</span></th>" }.joined()
    let rows = zip(classes, confusion).map { own, counts in
      let cells = counts.map { count in
        let share = Double(count) / Double(max(1, own.student.total))
        let shade = String(format: "background:rgba(0,114,178,%.2f)", 0.1 + 0.6 * share)
        return count == 0 ? "<td></td>" : "<td style=\"\(shade)\">\(count)</td>"
      }
      return "<tr><th>\(escaped(shortened(own.name)))</th>\(cells.joined())</tr>"
    }
    return """
      <h2>Confusion matrix</h2><p>Rows are the teacher's answers, columns the student's.</p>
      <div class="wide"><table class="matrix"><thead><tr><th></th>\(head)</tr></thead>
      <tbody>\(rows.joined(separator: "\n"))</tbody></table></div>
      """
  }
}
