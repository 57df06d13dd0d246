import WireFormat
import Domain

extension Database {
  func trainings() throws -> [RestoredTraining] {
    let workers = Set(
      try rows("SELECT DISTINCT name FROM workers WHERE joined IS NOT NULL") {
        try $0.text(0)
      })
    return try rows(
      """
      SELECT iteration, model, dataset, steps_total, recipe,
        planned_step, planned_state, epoch, export_model, export_weights,
        (SELECT coalesce(max(step) + 1, 0) FROM steps WHERE training = iteration),
        rollback,
        (SELECT min(step) FROM steps WHERE training = iteration AND confirmed = 0),
        void,
        (SELECT max(step) + 1 FROM steps WHERE training = iteration AND epoch > rollback)
      FROM trainings ORDER BY iteration
      """
    ) { fields in
      let training = TrainingID(iteration: try fields.integer(0, in: .iterations))
      var plan = TrainingPlan(
        training: training, model: try fields.digest(1), dataset: try fields.digest(2),
        arguments: try fields.decoded(4, decodeTrainingArguments),
        stepsTotal: try fields.integer(3, in: .steps),
        checkpoint: nil)
      if let state = try fields.optionalDigest(6) {
        plan.checkpoint = TrainingCheckpoint(
          step: try fields.integer(5, in: .steps), state: state)
      }
      if let newest = try newestCheckpoint(training), newest.step >= plan.checkpoint?.step ?? 0 {
        plan.checkpoint = newest
      }
      plan.rollbackGeneration = try fields.word(11)
      var export: TrainingExport?
      if let model = try fields.optionalDigest(8) {
        export = TrainingExport(training: training, model: model, weights: try fields.digest(9))
      }
      var restored = RestoredTraining(
        plan: plan, attempt: UInt64(try fields.integer(7, in: .counters)),
        stepsCommitted: try fields.integer(10, in: .steps),
        lastTotals: try lastTotals(training), export: export)
      restored.firstUnconfirmed = try fields.optionalInteger(12, in: .steps)
      if plan.arguments.stopsEarly {
        restored.validationLosses = try rows(
          "SELECT loss FROM steps WHERE training = ? AND (step + 1) % ? = 0 ORDER BY step",
          [training.iteration, plan.epochSteps]
        ) { try $0.real(0) }
      }
      restored.workers = workers
      restored.isVoid = try fields.flag(13)
      if plan.rollbackGeneration > 0 {
        restored.position = try fields.optionalInteger(14, in: .steps) ?? plan.baseStep
      }
      return restored
    }
  }

  /// Totals of the newest step; nil before the first step.
  private func lastTotals(_ training: TrainingID) throws -> StepTotals? {
    try rows(
      """
      SELECT loss, tokens, sum_of_squares, steps.epoch
      FROM steps JOIN trainings t ON t.iteration = training
      WHERE training = ? AND (rollback = 0 OR steps.epoch > rollback) ORDER BY step DESC LIMIT 1
      """, [training.iteration]
    ) { fields in
      // SQLite stores NaN as NULL.
      StepTotals(
        loss: fields.isNull(0) ? .nan : try fields.real(0),
        tokens: Int64(try fields.integer(1, in: .tokens)),
        sumOfSquares: fields.isNull(2) ? .nan : try fields.real(2),
        attempt: UInt64(try fields.integer(3, in: .counters)))
    }.first
  }

  private func newestCheckpoint(_ training: TrainingID) throws -> TrainingCheckpoint? {
    try rows(
      "SELECT step, state FROM checkpoints WHERE training = ? ORDER BY step DESC LIMIT 1",
      [training.iteration]
    ) { fields in
      TrainingCheckpoint(step: try fields.integer(0, in: .steps), state: try fields.digest(1))
    }.first
  }
}
