package import ComdData
package import ComdMessages
import ComdPlatform
import ComdStore

/// Why a run, or one of its phases, cannot begin.
package enum PreparationError: Error, CustomStringConvertible {
  case model(path: String, what: String)
  case data(DataProblem)
  case noInstructions(file: String, first: SkippedRecords.Record?)
  /// The teacher has to generate the first instructions, but the folder has no usable image.
  case noImages(folder: String, first: SkippedRecords.Record?)
  case instructionsNotSaved(file: String, reason: String)
  /// `data.validation_size` leaves too little training data.
  case validationSetTooLarge(Int, of: Int)
  /// More records than allowed cannot be used.
  case tooManySkipped(SkippedRecords, total: Int, most: Int, list: String)
  /// Nothing is left to train on.
  case noTrainingData(TrainingID, records: Int, first: SkippedRecords.Record?)
  /// `changed`: the inputs that differ, such as `other settings under method`.
  case otherInputs(folder: String, changed: [String])
  case otherModel(role: String, path: String, folder: String)

  /// What to do about a run that has stored useless replies.
  package static let newRunAdvice =
    "A rerun would reuse the teacher's replies: fix the teacher or the prompt, and start a new run "
    + "with another --dir"

  package var description: String {
    switch self {
    case .model(let path, let what): return "\(path): \(what)"
    case .data(let problem): return "\(problem)"
    case .noInstructions(let file, let first):
      return "\(file): no valid instructions" + (first.map { "; \($0)" } ?? "")
    case .noImages(let folder, let first):
      return "\(folder) has no usable image to generate instructions about"
        + (first.map { "; \($0.reason)" } ?? ": check `data.images`")
    case .instructionsNotSaved(let file, let reason):
      return
        "\(file): the generated instructions cannot be saved (\(reason)). The run has stored the "
        + "teacher's replies: make `data.instructions` writable and rerun the command to resume"
    case .validationSetTooLarge(let count, let questions):
      return
        "data.validation_size: \(count) of \(questions) instructions leaves less than half for "
        + "training; set it to \(questions / 2) or less, or remove it"
    case .tooManySkipped(let skipped, let total, let most, let list):
      let shown = skipped.records.prefix(10).map { "\n  \($0)" }.joined()
      return """
        \(skipped.phase): \(skipped.count) of \(total) records are invalid (maximum: \(most)). Fix \
        them or raise data.max_invalid_fraction. All are listed in \(list)\(shown)
        """
    case .noTrainingData(let training, let records, let first):
      let reason = first.map { "; first error: \($0)" } ?? ""
      let problem = "\(training): none of \(records) records is usable for training\(reason)"
      return training == .pretraining ? problem : "\(problem). \(Self.newRunAdvice)"
    case .otherInputs(let folder, let changed):
      return
        "\(folder) was started with \(changed.joined(separator: ", ")): restore the original "
        + "inputs to resume, or start a new run with another --dir; "
        + "`--results-from \(shellWord(folder))` then reuses the results of all unchanged requests"
    case .otherModel(let role, let path, let folder):
      return
        "\(path) is not the \(role) with which \(folder) was started: restore that model to "
        + "resume, or start a new run with another --dir"
    }
  }
}
