import ComdMessages
import ComdWire

/// Writes changes within one transaction. Writes are idempotent.
struct ChangeWriter {
  let db: Database
  /// Milliseconds since 1970.
  let now: Int64
  /// Row IDs of the workers looked up so far.
  var workers: [WorkerID: Int64]

  mutating func write(_ change: Change) throws {
    switch change {
    case .phase(let phase, let firstJob):
      try db.run(
        "UPDATE run SET phase = ?, iteration = ?, phase_start = ?",
        [phase.kind, phase.iteration, firstJob.number])
      try markResultsUsed(throughJob: firstJob.number - 1)
    case .jobsCreated(let jobs):
      for job in jobs { try create(job) }
    case .leased(let job, let attempt, let worker):
      try lease(job, attempt: attempt, to: worker)
    case .accepted(let report, let worker): try accept(report, from: worker)
    case .reused(let job, let address): try reuse(job, address)
    case .failed(let report, let worker): try fail(report, from: worker)
    case .duplicate(let report, let worker, let equal):
      try keepDuplicate(report, from: worker, equal: equal)
    case .unconfirmed(let report, let worker): try keepUnconfirmed(report, from: worker)
    case .quarantined(let job):
      try db.run(JobTransition.quarantine, [job.number])
      try compareUnconfirmed(job, result: nil)
    case .discarded(let job): try db.run(JobTransition.discardIfUnfinished, [job.number])
    case .resultsUsed(let job): try markResultsUsed(throughJob: job.number)
    case .modelWorked(let model):
      try db.run("INSERT OR IGNORE INTO working_models VALUES (?)", [model])
    case .trainingPlanned(let plan): try keep(plan)
    case .attemptOpened(let training, let attempt):
      try db.run(
        "UPDATE trainings SET attempt = max(attempt, ?) WHERE iteration = ?",
        [attempt, training.iteration])
    case .rolledBack(let training, let attempt, let toBeginning):
      try db.run(
        """
        UPDATE trainings
        SET attempt = max(attempt, ?2), rollback_attempt = max(rollback_attempt, ?2)
        WHERE iteration = ?1
        """, [training.iteration, attempt])
      if toBeginning { try detachCheckpoints(of: training) }
    case .stepCommitted(let training, let step, let totals):
      // SQLite stores NaN as NULL.
      try db.run(
        """
        INSERT INTO steps (training, step, loss, attempt, tokens, sum_of_squares)
        VALUES (?, ?, ?, ?, ?, ?)
        ON CONFLICT DO UPDATE SET attempt = excluded.attempt, loss = excluded.loss,
          tokens = excluded.tokens, sum_of_squares = excluded.sum_of_squares, confirmed = 0
        WHERE excluded.attempt >= attempt
        """,
        [
          training.iteration, step, totals.loss, totals.attempt, totals.tokens,
          totals.sumOfSquares,
        ])
    case .stepCost(let training, let attempt, let cost): try keep(cost, training, attempt: attempt)
    case .stepConfirmed(let training, let step):
      try db.run(
        "UPDATE steps SET confirmed = 1 WHERE training = ? AND step = ?",
        [training.iteration, step])
    case .shardSaved(let training, let step, let saved):
      try db.run(
        "INSERT OR REPLACE INTO saved_segments VALUES (?, ?, ?, ?, ?)",
        [training.iteration, step, saved.shard, saved.weights, saved.moments])
    case .checkpointed(let training, let checkpoint):
      try db.run(
        "INSERT OR IGNORE INTO checkpoints VALUES (?, ?, ?, ?)",
        [training.iteration, checkpoint.step, checkpoint.state, now])
    case .gradientsUsed(let names):
      for name in names {
        try db.run("UPDATE workers SET gradients_used = 1 WHERE name = ?", [name])
      }
    case .trainingFinished(let export): try finish(export)
    case .workerJoined(let worker, let kernelSet): try join(worker, kernelSet: kernelSet)
    case .workerLeft(let worker, let reason):
      try db.run(
        "UPDATE workers SET left = ?, reason = ? WHERE id = ? AND left IS NULL",
        [now, reason, try row(of: worker)])
    case .workerBusy(let worker, let milliseconds):
      try db.run(
        "UPDATE workers SET busy_ms = max(busy_ms, ?) WHERE id = ?",
        [milliseconds, try row(of: worker)])
    case .distrusted(let worker): try Exclusion(of: worker, in: db).perform()
    }
  }

  private func markResultsUsed(throughJob number: Int64) throws {
    try db.run("UPDATE run SET last_used_job = ?1 WHERE last_used_job < ?1", [number])
  }

  private func finish(_ export: TrainingExport) throws {
    try db.run(
      """
      UPDATE trainings SET export_model = ?, export_weights = ?
      WHERE iteration = ? AND export_model IS NULL
      """, [export.model, export.weights, export.training.iteration])
  }

  private func create(_ job: Job) throws {
    let request: SQLValues = [job.address, job.request.canonicalBytes]
    try db.run(
      "INSERT OR IGNORE INTO jobs VALUES (?, ?, ?, ?, ?, ?, ?)",
      [job.id.number] + job.label.columns + request)
    try db.run(JobTransition.create, [job.id.number])
  }

  private mutating func lease(_ job: JobID, attempt: Int, to worker: WorkerID) throws {
    let holder = try row(of: worker)
    try db.run(
      "INSERT OR IGNORE INTO attempts (job, attempt, worker, leased) VALUES (?, ?, ?, ?)",
      [job.number, attempt, holder, now])
    try db.run(JobTransition.lease, [job.number, holder, attempt])
  }

  private mutating func accept(_ report: JobReport, from worker: WorkerID) throws {
    guard let columns = report.outcome.columns else {
      preconditionFailure("an accepted report has a result: \(report.job)")
    }
    let reporter = try row(of: worker)
    let added = try db.run(
      "INSERT OR IGNORE INTO results VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
      [report.address, report.job.number, report.attempt, reporter, now] + columns)
    let id = added > 0 ? db.lastInsertedRowID : try self.result(report.address)
    try db.run(JobTransition.complete, [report.job.number, id, report.attempt])
    try end(report, reporter: reporter)
    try compareUnconfirmed(report.job, result: id, attempt: report.attempt)
  }

  /// Records an attempt's result or failure.
  /// - Returns: false if its outcome was already recorded.
  @discardableResult
  func end(_ report: JobReport, reporter: Int64, failure: JobFailure? = nil) throws -> Bool {
    let outcome: OutcomeCode = failure == nil ? .success : .failure
    let changed = try db.run(
      """
      INSERT INTO attempts (job, attempt, outcome, reporter, ended, reason)
      VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (job, attempt) DO UPDATE
      SET outcome = ?3, reporter = ?4, ended = ?5, reason = ?6 WHERE outcome IS NULL
      """,
      [report.job.number, report.attempt, outcome, reporter, now, failure?.description])
    if changed > 0, let cost = report.cost { try add(cost, of: report.job) }
    return changed > 0
  }

  private func result(_ address: Digest) throws -> Int64? {
    try db.rows("SELECT id FROM results WHERE address = ?", [address]) { try $0.ordinal(0) }.first
  }

  private func reuse(_ job: JobID, _ address: Digest) throws {
    guard let id = try result(address) else {
      throw StoreError.missingResult(job, address: address)
    }
    try db.run(JobTransition.complete, [job.number, id, nil])
    try compareUnconfirmed(job, result: id)
  }

  private mutating func fail(_ report: JobReport, from worker: WorkerID) throws {
    guard case .failure(let failure) = report.outcome else {
      preconditionFailure("a failed report has a failure: \(report.job)")
    }
    let isNew = try end(report, reporter: row(of: worker), failure: failure)
    // The failure of an older attempt must not end the current lease.
    if isNew { try reopen(after: report) }
  }

  /// Ends a job's lease if it is that of the reported attempt.
  func reopen(after report: JobReport) throws {
    try db.run(JobTransition.reopen, [report.job.number, report.attempt])
  }

  private func keep(_ plan: TrainingPlan) throws {
    try db.run(
      """
      INSERT OR IGNORE INTO trainings
        (iteration, model, dataset, steps_total, arguments, planned_step, planned_state)
      VALUES (?, ?, ?, ?, ?, ?, ?)
      """,
      [
        plan.training.iteration, plan.model, plan.dataset, plan.stepsTotal, encode(plan.arguments),
        plan.checkpoint?.step, plan.checkpoint?.state,
      ])
  }

  /// Only one process may run under a worker's name: record that an earlier one has left.
  private mutating func join(_ worker: WorkerID, kernelSet: String) throws {
    try db.run(
      """
      UPDATE workers SET left = ?, reason = 'started again'
      WHERE name = ? AND incarnation <> ? AND joined IS NOT NULL AND left IS NULL
      """, [now, worker.name, worker.incarnation])
    try db.run(
      """
      UPDATE workers SET kernel_set = ?, joined = coalesce(joined, ?), left = NULL, reason = NULL
      WHERE id = ?
      """, [kernelSet, now, try row(of: worker)])
  }

  /// Returns the row ID of a worker, inserting the row if necessary.
  mutating func row(of worker: WorkerID) throws -> Int64 {
    if let row = workers[worker] { return row }
    try db.run(
      "INSERT OR IGNORE INTO workers (name, incarnation) VALUES (?, ?)",
      [worker.name, worker.incarnation])
    let row = try db.rows(
      "SELECT id FROM workers WHERE name = ? AND incarnation = ?",
      [worker.name, worker.incarnation]
    ) { try $0.ordinal(0) }.first
    guard let row else { preconditionFailure("a row that was just written") }
    workers[worker] = row
    return row
  }

  /// Detaches a training run's checkpoints by moving them to an unused training number. Their blobs
  /// are then removed with those of old checkpoints.
  private func detachCheckpoints(of training: TrainingID) throws {
    for table in ["checkpoints", "saved_segments"] {
      try db.run(
        "UPDATE OR REPLACE \(table) SET training = -1 - training WHERE training = ?",
        [training.iteration])
    }
    try db.run(
      "UPDATE trainings SET planned_step = NULL, planned_state = NULL WHERE iteration = ?",
      [training.iteration])
  }
}
