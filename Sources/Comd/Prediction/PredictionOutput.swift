import ComdPlatform
import ComdTaskRules
import Foundation

/// Where `comd predict` writes.
///
/// The answers are always appended to a file of JSON Lines, from which the command resumes. Every
/// other format is made from that file at the end.
package struct PredictionOutput: Sendable {
  private let out: String
  private let format: OutputFormat
  /// The file of JSON Lines: `answers.jsonl` for `answers.csv`, and `sorted.jsonl` for `sorted/`.
  package let predictions: String

  /// - Throws: `invalidInput` if the name of the output contradicts its format.
  package init(_ out: String, format named: OutputFormat?) throws(ComdError) {
    self.out = out
    format = try OutputFormat(named, out: out)
    predictions =
      switch format {
      case .jsonl: out
      case .csv: (out as NSString).deletingPathExtension + ".jsonl"
      case .links, .copies: absolutePath(out) + ".jsonl"
      }
  }

  /// Predicts the images that have no answer yet, and writes the output.
  package func write(
    _ plan: PredictionPlan, about images: ImageInputs, on placement: PredictionPlan.Placement
  ) async throws {
    let converted =
      format == .jsonl
      ? nil
      : try AnswerOutput(
        out, format, of: .predict, images: images, choices: plan.task.choices?.names)
    try await plan.predict(images, to: predictions, isIntermediate: converted != nil, on: placement)
    guard let converted else { return }
    try converted.replace(plan.reporter) { append in
      try PredictionFile.forEachPrediction(in: predictions) { _, image, members in
        try append(AnswerLine(image: image, prediction: members))
      }
    }
    plan.reporter.info("wrote \(out); keep \(predictions), so that a rerun can resume")
  }
}
