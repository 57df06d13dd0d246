import ComdCoordinatorCore
import ComdMessages
import ComdPlatform
import ComdStore
import ComdWire
import Foundation
import Logging

/// Appends committed training steps and evaluation scores to a TensorBoard event file.
///
/// Steps count from 1 across pretraining and all iterations. Each coordinator process writes its
/// own file; steps that are recomputed after a rollback appear again, as in a resumed PyTorch run.
struct TensorBoardLog {
  private let store: RunStore
  private let log: Logger
  private var file: FileHandle?
  private var hasFailed = false
  /// The steps of all earlier training runs, by iteration.
  private var offsets: [Int: Int] = [:]
  private var plan: TrainingPlan?

  init(store: RunStore, log: Logger) {
    self.store = store
    self.log = log
  }

  /// Logs the training steps among the changes that the store has just committed.
  mutating func append(_ changes: [Change]) {
    unlessFailed { log in
      for change in changes { try log.write(change) }
    }
  }

  /// Logs a value at the last step of an iteration's training run.
  mutating func append(_ tag: String, _ value: Double, after iteration: Int) {
    unlessFailed { log in
      let step = try log.steps(before: iteration + 1)
      try log.write([(tag, value)], step: step)
    }
  }

  /// A failure ends this log, not the run.
  private mutating func unlessFailed(_ write: (inout TensorBoardLog) throws -> Void) {
    if hasFailed { return }
    do { try write(&self) } catch {
      hasFailed = true
      log.warning("the TensorBoard log ends here, the run continues: \(error)")
    }
  }

  private mutating func write(_ change: Change) throws {
    if case .trainingPlanned = change { plan = nil }
    guard case .stepCommitted(let training, let step, let totals) = change else { return }
    if plan?.training != training {
      plan = try store.trainings().map(\.plan).first { $0.training == training }
    }
    let group = training == .pretraining ? "pretrain" : "train"
    let norm = totals.sumOfSquares.squareRoot() / Double(max(1, totals.tokens))
    let scalars =
      plan?.isValidation(step: step) == true
      ? [("eval/loss", totals.loss)]
      : [("\(group)/loss", totals.loss), ("\(group)/grad_norm", norm)]
    try write(scalars, step: steps(before: training.iteration) + step + 1)
  }

  private mutating func steps(before iteration: Int) throws -> Int {
    if let steps = offsets[iteration] { return steps }
    let earlier = try store.trainings().map(\.plan).filter { $0.training.iteration < iteration }
    let steps = earlier.reduce(0) { $0 + $1.stepsTotal }
    offsets[iteration] = steps
    return steps
  }

  private mutating func write(_ scalars: [(tag: String, value: Double)], step: Int) throws {
    let time = Date().timeIntervalSince1970
    if file == nil {
      // TensorBoard reads the files of a folder in the order of their names.
      let name = "events.out.tfevents.\(Int(time)).comd.\(getpid())"
      file = try openToAppend(RunFolder(path: store.folder).tensorBoard + "/" + name)
      try file?.write(contentsOf: TensorBoardEvent.header(at: time))
    }
    try file?.write(contentsOf: TensorBoardEvent.scalars(scalars, step: step, at: time))
  }
}
