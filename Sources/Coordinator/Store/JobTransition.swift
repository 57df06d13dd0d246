/// The statements that move one job from state to state. `?1` is the job's number.
///
/// Each names the states that it applies to, so that writing a change again has no effect. They are
/// constants because several of them run for every job.
enum JobTransition {
  static let create = """
    INSERT OR IGNORE INTO job_states (job, state, attempts) VALUES (?1, \(code: .open), 0)
    """

  /// `?2` is the worker's row, and `?3` the attempt.
  static let lease = """
    UPDATE job_states SET state = \(code: .leased), holder = ?2, attempts = ?3
    WHERE job = ?1 AND attempts < ?3 AND \(isUnfinished)
    """

  /// Ends the lease if it is that of attempt `?2`.
  static let reopen = """
    UPDATE job_states SET state = \(code: .open), holder = NULL
    WHERE job = ?1 AND state = \(code: .leased) AND attempts = ?2
    """

  /// `?2` is the result's row, and `?3` the attempt that has produced it, or NULL if it is reused.
  static let complete = """
    UPDATE job_states SET state = \(code: .done), holder = NULL, result = ?2, accepted_attempt = ?3
    WHERE job = ?1 AND state IN (\(code: .open, .leased, .quarantined))
    """

  static let quarantine = """
    UPDATE job_states SET state = \(code: .quarantined), holder = NULL
    WHERE job = ?1 AND \(isUnfinished)
    """

  static let discardIfUnfinished = discard + " AND \(isUnfinished)"

  static let discard = """
    UPDATE job_states SET state = \(code: .discarded), holder = NULL WHERE job = ?1
    """

  private static let isUnfinished = "state IN (\(code: .open, .leased))"
}
