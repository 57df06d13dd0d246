package import ComdMessages
import ComdWire

// A rollback does not delete steps: they are overwritten as training passes them again. The steps
// that still count are those whose attempt is higher than the training run's `rollback_attempt`.

extension Database {
  /// The training runs that have begun, in order.
  package func trainings() throws -> [RestoredTraining] {
    let names = try rows("SELECT DISTINCT name FROM workers WHERE joined IS NOT NULL") {
      try $0.text(0)
    }
    return try rows("SELECT iteration, attempt FROM trainings ORDER BY iteration") { fields in
      let training = TrainingID(iteration: try fields.integer(0, in: .iterations))
      let attempt = UInt64(try fields.integer(1, in: .counters))
      let plan = try plan(of: training)
      var restored = try RestoredTraining(
        plan: plan, attempt: attempt, stepsCommitted: stepsCommitted(in: training),
        lastTotals: lastTotals(of: plan), export: export(of: training))
      restored.position = try positionSinceRollback(of: plan)
      restored.firstUnconfirmed = try firstUnconfirmedStep(of: training)
      restored.validationLosses = try validationLosses(of: plan)
      restored.workers = Set(names)
      return restored
    }
  }

  // MARK: The plan and its outcome

  /// The stored plan, changed to continue from the newest checkpoint.
  private func plan(of training: TrainingID) throws -> TrainingPlan {
    let plans = try rows(
      """
      SELECT model, dataset, arguments, steps_total, rollback_attempt
      FROM trainings WHERE iteration = ?
      """, [training.iteration]
    ) { fields in
      var plan = try TrainingPlan(
        training: training, model: fields.digest(0), dataset: fields.digest(1),
        arguments: fields.decoded(2, decodeTrainingArguments),
        stepsTotal: fields.integer(3, in: 1...ClosedRange.steps.upperBound),
        checkpoint: newestCheckpoint(of: training))
      plan.rollbackGeneration = try fields.word(4)
      return plan
    }
    guard let plan = plans.first else {
      throw StoreError.corrupt(path: "run.sqlite", reason: "the plan of \(training) is missing")
    }
    return plan
  }

  /// The last checkpoint that was saved, unless the plan starts from a later one.
  private func newestCheckpoint(of training: TrainingID) throws -> TrainingCheckpoint? {
    func checkpoint(_ sql: String) throws -> TrainingCheckpoint? {
      try rows(sql, [training.iteration]) { fields in
        try TrainingCheckpoint(step: fields.integer(0, in: .steps), state: fields.digest(1))
      }.first
    }
    let planned = try checkpoint(
      """
      SELECT planned_step, planned_state FROM trainings
      WHERE iteration = ? AND planned_state IS NOT NULL
      """)
    let saved = try checkpoint(
      "SELECT step, state FROM checkpoints WHERE training = ? ORDER BY step DESC LIMIT 1")
    guard let planned, let saved else { return saved ?? planned }
    return saved.step >= planned.step ? saved : planned
  }

  /// Nil until the training run has finished.
  private func export(of training: TrainingID) throws -> TrainingExport? {
    try rows(
      """
      SELECT export_model, export_weights FROM trainings
      WHERE iteration = ? AND export_model IS NOT NULL
      """, [training.iteration]
    ) { try TrainingExport(training: training, model: $0.digest(0), weights: $0.digest(1)) }.first
  }

  // MARK: Steps

  /// How far training has ever got, even if it was rolled back afterwards.
  private func stepsCommitted(in training: TrainingID) throws -> Int {
    try step("SELECT max(step) + 1 FROM steps WHERE training = ?", [training.iteration]) ?? 0
  }

  /// How far training has got since the last rollback; nil if there was none.
  private func positionSinceRollback(of plan: TrainingPlan) throws -> Int? {
    if plan.rollbackGeneration == 0 { return nil }
    let position = try step(
      "SELECT max(step) + 1 FROM steps WHERE training = ? AND attempt > ?",
      [plan.training.iteration, plan.rollbackGeneration])
    return position ?? plan.baseStep
  }

  private func firstUnconfirmedStep(of training: TrainingID) throws -> Int? {
    try step(
      "SELECT min(step) FROM steps WHERE training = ? AND NOT confirmed", [training.iteration])
  }

  /// The totals of the newest step since the last rollback; nil if there is no such step.
  private func lastTotals(of plan: TrainingPlan) throws -> StepTotals? {
    try rows(
      """
      SELECT loss, tokens, sum_of_squares, attempt FROM steps
      WHERE training = ?1 AND (?2 = 0 OR attempt > ?2) ORDER BY step DESC LIMIT 1
      """, [plan.training.iteration, plan.rollbackGeneration]
    ) { fields in
      // SQLite stores NaN as NULL.
      StepTotals(
        loss: fields.isNull(0) ? .nan : try fields.real(0),
        tokens: Int64(try fields.integer(1, in: .tokens)),
        sumOfSquares: fields.isNull(2) ? .nan : try fields.real(2),
        attempt: UInt64(try fields.integer(3, in: .counters)))
    }.first
  }

  /// With early stopping, the last step of each epoch measures the validation loss.
  private func validationLosses(of plan: TrainingPlan) throws -> [Double] {
    guard plan.arguments.stopsEarly else { return [] }
    return try rows(
      "SELECT loss FROM steps WHERE training = ? AND (step + 1) % ? = 0 ORDER BY step",
      [plan.training.iteration, plan.epochSteps]
    ) { try $0.real(0) }
  }

  /// The step number that an aggregate query returns; nil if no step matches it.
  private func step(_ sql: String, _ values: SQLValues) throws -> Int? {
    try rows(sql, values) { try $0.optionalInteger(0, in: .steps) }.first ?? nil
  }
}
