import Domain

// Verification of results by a second worker, and handling of faulty workers.

extension ChangeWriter {
  /// Stores an unconfirmed result in `duplicates`, with `equal` = 2 until the job has a result.
  mutating func keepUnconfirmed(_ report: JobReport, from worker: WorkerID) throws {
    guard case .success(let result) = report.outcome else {
      preconditionFailure("an unconfirmed report has a result: \(report.job)")
    }
    let reporter = try row(of: worker)
    try db.run(
      "INSERT OR IGNORE INTO duplicates VALUES (?, ?, ?, 2, ?, ?, ?, ?, ?, ?)",
      [report.job.number, report.attempt, reporter, now] + result.columns)
    try end(report, reporter: reporter)
    try reopen(after: report)
  }

  /// Marks which of the unconfirmed results agree with the accepted one.
  ///
  /// - Parameters:
  ///   - result: the accepted result's row ID; nil if the results differ and none is accepted.
  ///   - attempt: the attempt that produced it.
  func compareUnconfirmed(_ job: JobID, result: Int64?, attempt: Int = 0) throws {
    try db.run(
      "DELETE FROM duplicates WHERE job = ? AND equal = 2 AND attempt = ?", [job.number, attempt])
    try db.run(
      """
      UPDATE duplicates SET equal = EXISTS (
        SELECT 1 FROM results r WHERE r.id = ?2 AND r.stop = duplicates.stop
        AND r.prompt_tokens = duplicates.prompt_tokens AND r.text = duplicates.text
        AND r.tokens = duplicates.tokens
        AND coalesce(r.probabilities = duplicates.probabilities, 1))
      WHERE job = ?1 AND equal = 2
      """, [job.number, result])
  }

  /// Discards a worker's unconfirmed results: their rows stay, but no request's address matches
  /// them. If there are any, the run rolls back to the end of its last training run.
  mutating func distrust(_ name: String) throws {
    try db.run(
      """
      INSERT INTO facts VALUES ('\(revokedWorkersFact)', json_array(?1)) ON CONFLICT DO UPDATE
      SET value = json_insert(value, '$[#]', ?1)
      """, [name])
    let own = "(SELECT id FROM workers WHERE name = ?1)"
    try db.run("DELETE FROM duplicates WHERE equal = 2 AND worker IN \(own)", [name])
    try db.run(
      "UPDATE job_states SET state = 0, holder = NULL WHERE state = 1 AND holder IN \(own)",
      [name])
    let discarded = try db.run(
      """
      UPDATE results SET address = CAST(id AS BLOB)
      WHERE worker IN \(own) AND length(address) = 32 AND NOT EXISTS (
        SELECT 1 FROM duplicates d
        WHERE d.job = results.job AND d.equal = 1 AND d.worker NOT IN \(own))
      """, [name])
    let phase = try db.phase()
    guard discarded > 0, let before = phase.afterLastTraining else { return }
    try goBack(to: before)
  }

  /// Rolls the run back to the start of this phase. Results are kept and can be reused by their
  /// addresses.
  private func goBack(to phase: RunPhase) throws {
    let (code, iteration) = phase.numbers
    // Teacher answers stay, unless they were discarded or their instruction is removed. The first
    // instructions stay once they are in the pools.
    try db.run(
      """
      UPDATE job_states SET state = 4, holder = NULL
      WHERE state IN (0, 1) OR job IN (SELECT id FROM jobs WHERE iteration >= ?1
          AND (?2 OR purpose <> \(PurposeCode.firstInstruction.rawValue)))
        OR (job IN (SELECT id FROM jobs WHERE purpose = \(PurposeCode.teacherAnswer.rawValue))
          AND result IN (SELECT id FROM results WHERE length(address) < 32))
        OR job IN (SELECT j.id FROM jobs j JOIN instructions i ON i.id = j.instruction
          WHERE j.purpose = \(PurposeCode.teacherAnswer.rawValue) AND \(isAddedSince))
      """, [iteration, phase == .bootstrapping])
    try db.run("DELETE FROM instructions WHERE \(isAddedSince)", [iteration])
    try db.run(
      "DELETE FROM instruction_details WHERE instruction NOT IN (SELECT id FROM instructions)", [])
    for table in ["assessments", "proposals", "evaluations", "evaluation_categories"] {
      try db.run("DELETE FROM \(table) WHERE iteration >= ?", [iteration])
    }
    for training in try db.trainings()
    where training.plan.training.iteration > iteration && training.export == nil {
      let number = training.plan.training.iteration
      try forgetCheckpoints(of: training.plan.training)
      try db.run("DELETE FROM steps WHERE training = ?", [number])
      try db.run("UPDATE trainings SET void = 1 WHERE iteration = ?", [number])
    }
    try db.run("INSERT OR REPLACE INTO run VALUES (1, ?, ?)", [code, iteration])
  }
}

extension Database {
  /// Results awaiting confirmation by another worker, by job.
  func unconfirmed() throws -> [Int64: [UnconfirmedResult]] {
    var results: [Int64: [UnconfirmedResult]] = [:]
    _ = try rows(
      """
      SELECT d.job, d.attempt, w.name, w.incarnation, d.stop, d.prompt_tokens, d.text, d.tokens,
        d.probabilities
      FROM duplicates d JOIN workers w ON w.id = d.worker WHERE d.equal = 2
      ORDER BY d.job, d.attempt, d.worker
      """
    ) { fields in
      results[try fields.ordinal(0), default: []].append(
        UnconfirmedResult(
          worker: WorkerID(name: try fields.text(2), incarnation: try fields.word(3)),
          attempt: try fields.integer(1, in: .counts), result: try fields.result(from: 4)))
    }
    return results
  }
}

/// The key of the fact that lists this run's revoked workers as a JSON array of names.
public let revokedWorkersFact = "revoked_workers"
