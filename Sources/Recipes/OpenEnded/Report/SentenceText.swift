import ComdData
import ComdOpenEndedRules
import ComdSharedSteps
import Foundation

// What a verdict says about long answers. ROUGE-L is written in points, from 0 to 100.

extension InstructionVerdict.Sentences {
  /// The judge's scores if there are any, and the similarity.
  var measurements: [String] {
    let similarity =
      "The similarity of its \(rougeL.questions) long answers to the teacher's is "
      + "\(rougeL.comparison { String(format: "%.1f", 100 * $0) }). That is ROUGE-L, which counts "
      + "shared words, and does not show that an answer is correct."
    guard let relativeScore else { return [similarity] }
    let read =
      relativeScore.questions == rougeL.questions
      ? "its long answers" : "a random \(relativeScore.questions) of its long answers"
    let judged =
      "Relative to the teacher's, the judge scores \(read) at \(relativeScore.comparison(percent))."
    return [judged, similarity]
  }

  var table: Table {
    func row(_ scores: InstructionVerdict.Agreement, named name: String) -> [String] {
      func points(_ estimate: Estimate?) -> String {
        estimate.map { String(format: "%.0f", 100 * $0.value) } ?? "–"
      }
      return [
        shortened(name), "\(scores.questions)", points(scores.before), points(scores.after),
        scores.change.points, points(scores.control), scores.gainOverControl?.points ?? "–",
      ]
    }
    let totals = [relativeScore, rougeL, cider].compactMap(\.self).map { row($0, named: $0.name) }
    let bySkill = (skills.count > 1 ? skills : []).map { row($0, named: "ROUGE-L, " + $0.name) }
    let header = [
      "long answers, × 100", "questions", "before", "after", "gain", "control", "gain over control",
    ]
    return (header, totals + bySkill)
  }
}

extension InstructionVerdict.Agreement {
  /// The saved student's score beside those of its earlier self and of the control.
  func comparison(_ format: (Double) -> String) -> String {
    let earlier = "\(format(before.value)) before fine-tuning (a gain of \(change.range))"
    let own = "\(format(after.value)) (95 % interval \(after.range)), against " + earlier
    guard let control, let gainOverControl else { return own }
    return own
      + " and \(format(control.value)) with another image (a lead of \(gainOverControl.range))"
  }
}
