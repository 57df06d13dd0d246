import ComdMessages

// A job has one accepted result, which is in `results`. The table `duplicates` has the others:
// those that arrive later, and those that wait for a second worker to confirm them. An equal
// duplicate is the evidence that protects a result from an `Exclusion`.

extension ChangeWriter {
  /// Stores a result of a job that already has one. Its content is kept only if it differs.
  mutating func keepDuplicate(_ report: JobReport, from worker: WorkerID, equal: Bool) throws {
    var content: GenerationResult?
    if !equal, case .success(let result) = report.outcome { content = result }
    try insertDuplicate(report, reporter: row(of: worker), equal ? .equal : .different, content)
  }

  /// Stores a result that is not accepted before another worker agrees, and reopens its job.
  mutating func keepUnconfirmed(_ report: JobReport, from worker: WorkerID) throws {
    guard case .success(let result) = report.outcome else {
      preconditionFailure("an unconfirmed report has a result: \(report.job)")
    }
    let reporter = try row(of: worker)
    try insertDuplicate(report, reporter: reporter, .pending, result)
    try end(report, reporter: reporter)
    try reopen(after: report)
  }

  /// Compares the unconfirmed results of a job that has ended with its accepted result.
  ///
  /// - Parameters:
  ///   - result: the accepted result's row; nil if the job is quarantined, so that all differ.
  ///   - attempt: the attempt that has produced it, if any. It is no duplicate of itself.
  func compareUnconfirmed(_ job: JobID, result: Int64?, attempt: Int = 0) throws {
    try db.run(Self.deletePending, [job.number, attempt])
    try db.run(Self.comparePending, [job.number, result])
  }

  private static let deletePending = """
    DELETE FROM duplicates WHERE job = ?1 AND comparison = \(code: .pending) AND attempt = ?2
    """

  /// Probabilities are compared only if both results have them.
  private static let comparePending = """
    UPDATE duplicates SET comparison = CASE WHEN EXISTS (
      SELECT 1 FROM results r WHERE r.id = ?2 AND r.stop = duplicates.stop
      AND r.prompt_tokens = duplicates.prompt_tokens AND r.text = duplicates.text
      AND r.tokens = duplicates.tokens AND coalesce(r.probabilities = duplicates.probabilities, 1)
    ) THEN \(code: .equal) ELSE \(code: .different) END
    WHERE job = ?1 AND comparison = \(code: .pending)
    """

  private func insertDuplicate(
    _ report: JobReport, reporter: Int64, _ comparison: ComparisonCode, _ content: GenerationResult?
  ) throws {
    let header: SQLValues = [report.job.number, report.attempt, reporter, comparison, now]
    let columns: SQLValues = content?.columns ?? [nil, nil, nil, nil, nil]
    try db.run(
      "INSERT OR IGNORE INTO duplicates VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", header + columns)
  }
}

extension Database {
  /// The results that wait for another worker to confirm them, by job.
  func unconfirmed() throws -> [Int64: [UnconfirmedResult]] {
    var results: [Int64: [UnconfirmedResult]] = [:]
    _ = try rows(
      """
      SELECT d.job, d.attempt, w.name, w.incarnation, \(resultColumns)
      FROM duplicates d JOIN workers w ON w.id = d.worker WHERE d.comparison = \(code: .pending)
      ORDER BY d.job, d.attempt, d.worker
      """
    ) { fields in
      let job = try fields.ordinal(0)
      let attempt = try fields.integer(1, in: .counts)
      let worker = try WorkerID(name: fields.text(2), incarnation: fields.word(3))
      let result = try fields.result(from: 4)
      results[job, default: []].append(
        UnconfirmedResult(worker: worker, attempt: attempt, result: result))
    }
    return results
  }
}
