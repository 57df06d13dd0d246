import Store
import Datasets
import Domain

/// Why a run, or one of its phases, cannot begin.
enum PreparationError: Error, CustomStringConvertible {
  case model(path: String, what: String)
  case data(DataProblem)
  case noInstructions(file: String, first: SkippedRecords.Record?)
  /// `data.held_out` leaves too little to learn.
  case validationSetTooLarge(Int, of: Int)
  /// More records than allowed cannot be used.
  case tooManySkipped(SkippedRecords, total: Int, most: Int, list: String)
  /// Nothing is left to train on.
  case noTrainingData(TrainingID, records: Int, first: SkippedRecords.Record?)
  /// `changed`: what the run was begun with, such as `other settings under method`.
  case otherInputs(folder: String, changed: [String])
  case otherModel(role: String, path: String, folder: String)

  var description: String {
    switch self {
    case .model(let path, let what): return "\(path): \(what)"
    case .data(let problem): return "\(problem)"
    case .noInstructions(let file, let first):
      return "\(file): no instruction in it can be used" + (first.map { "; \($0)" } ?? "")
    case .validationSetTooLarge(let count, let questions):
      return
        "data.held_out: \(count) of \(questions) questions: at least half have to be learnt; "
        + "take \(questions / 2) or fewer, or leave it out"
    case .tooManySkipped(let skipped, let total, let most, let list):
      let shown = skipped.records.prefix(10).map { "\n  \($0)" }.joined()
      return """
        \(skipped.phase): \(skipped.count) of \(total) records cannot be used, \(most) may be \
        skipped: mend them, or raise data.bad_records; all are listed in \(list)\(shown)
        """
    case .noTrainingData(let training, let records, let first):
      let reason = first.map { "; the first: \($0)" } ?? ""
      return "\(training): none of \(records) records can be learned from\(reason)"
    case .otherInputs(let folder, let changed):
      return
        "\(folder) was begun with \(changed.joined(separator: ", ")): put back what it was begun "
        + "with to go on, or give another --dir to begin anew; `--results-from \(folder)` then "
        + "takes over the answers to all questions that are still the same"
    case .otherModel(let role, let path, let folder):
      return
        "\(path) is not the \(role) with which \(folder) was begun: put that model back to go on, "
        + "or give another --dir to begin anew"
    }
  }
}
