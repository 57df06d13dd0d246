import ComdCoordinatorRuntime
package import ComdMessages
import ComdSettings
import ComdStore

/// Accounts for the records or answers that a training run cannot use, so that none of them is
/// dropped in silence. Each step that filters training data adds to it.
package struct SkipReport {
  package let training: TrainingID
  /// The number of records or answers that were read, including the skipped ones.
  package var total = 0
  package var skipped: SkippedRecords

  /// - Parameter suffix: is appended to the file's name, if the training run has a second report.
  package init(_ training: TrainingID, suffix: String = "") {
    self.training = training
    let name = training == .pretraining ? "pretraining" : "tuning-\(training.iteration)"
    skipped = SkippedRecords(phase: name + suffix)
  }

  /// Lists the skipped records in the run's folder and in the log.
  ///
  /// - Parameter remaining: the number of samples that are left to train on.
  /// - Throws: `PreparationError` if too many records were skipped, or nothing is left.
  package func write(remaining: Int, _ preparation: Preparation) throws {
    // The teacher's answers are not the fault of the user's data, so any number may be skipped.
    let maxShare = training == .pretraining ? preparation.settings.reading.badRecords : 1
    try skipped.finish(of: total, atMost: maxShare, in: preparation.folder, preparation.log)
    if remaining == 0 {
      throw PreparationError.noTrainingData(training, records: total, first: skipped.records.first)
    }
  }
}
