import CoordinatorCore
import Distillation
import Domain
import Executors
import Foundation
import Logging
import Store
import WireFormat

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

  init(store: RunStore, log: Logger) { (self.store, self.log) = (store, log) }

  /// Logs the changes that the store has just committed. A failure ends this log, not the run.
  mutating func append(_ changes: [Change], input: RunInput) {
    if hasFailed { return }
    do { try write(changes, input: input) } catch {
      hasFailed = true
      log.warning("the TensorBoard log ends here, the run continues: \(error)")
    }
  }

  private mutating func write(_ changes: [Change], input: RunInput) throws {
    for change in changes {
      if case .trainingPlanned = change { plan = nil }
      if case .stepCommitted(let training, let step, let totals) = change {
        if plan?.training != training {
          plan = try store.trainings().map(\.plan).first { $0.training == training }
        }
        let group = training.iteration == 0 ? "pretrain" : "train"
        let norm = totals.sumOfSquares.squareRoot() / Double(max(1, totals.tokens))
        try write(
          plan?.isValidation(step: step) == true
            ? [("eval/loss", totals.loss)]
            : [("\(group)/loss", totals.loss), ("\(group)/grad_norm", norm)],
          step: steps(before: training.iteration) + step + 1)
      } else if case .evaluated(let score) = change, score.items > 0 {
        let isAgreement = score.set == input.validation
        if isAgreement, score.subject != EvaluationSubject.student.rawValue { continue }
        let metric = isAgreement ? "agreement" : input.evaluationSets[score.set].name
        try write(
          [("eval/\(metric)/\(score.subject)", Double(score.correct) / Double(score.items))],
          step: steps(before: score.iteration + 1))
      }
    }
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
