public import ComdMessages

// What a coordinator takes from the jobs of its earlier starts, besides `restore`.
extension RunStore {
  /// Discards the quarantined jobs of the interrupted phase, so that the recipe sends their
  /// requests again. The outcome of a finished phase is final. A job of an external trainer is left
  /// to the state machine, which retries it.
  ///
  /// - Returns: the number of discarded jobs.
  public func discardQuarantinedJobs() throws(StoreError) -> Int {
    try write { db in
      try db.transaction {
        let phase = try db.phase().name
        let isFinished = try db.fact(phase) != nil
        if isFinished { return 0 }
        let jobs = try db.quarantinedGenerations()
        if jobs.isEmpty { return 0 }
        for job in jobs { try db.run(JobTransition.discard, [job]) }
        // The report lists these events as skipped records.
        try db.run(
          "DELETE FROM events WHERE kind = ? AND subject = ?", [HistoryEvent.quarantine, phase])
        return jobs.count
      }
    }
  }

  /// Discards the unfinished jobs of the interrupted phase, because the settings that their
  /// requests were built from have changed.
  ///
  /// - Precondition: no state machine has been restored from the store yet.
  public func discardUnfinishedJobs() throws(StoreError) {
    try write { db in
      try db.run(
        """
        UPDATE job_states SET state = \(code: .discarded), holder = NULL
        WHERE state IN (\(code: .open, .leased))
        """)
    }
  }

  /// The addresses of the requests to these roles that a worker has been given.
  public func attemptedRequests(of roles: [ModelRole]) throws(StoreError) -> Set<Digest> {
    let sql = """
      SELECT j.address FROM jobs j CROSS JOIN job_states s ON s.job = j.id
      WHERE j.role = ? AND s.attempts > 0
      """
    return try read { db in
      try Set(roles.flatMap { role in try db.rows(sql, [role.rawValue]) { try $0.digest(0) } })
    }
  }

  /// The latest requests to a role that have a result, the newest first. A job that a migration
  /// has made from a result alone has no request.
  public func latestAnswers(of role: ModelRole, count: Int) throws(StoreError)
    -> [(request: JobRequest, result: GenerationResult)]
  {
    let sql = """
      SELECT j.request, \(resultColumns) FROM \(jobsWithResults)
      WHERE j.role = ? AND s.state = \(code: .done) AND length(j.request) > 0
      ORDER BY j.id DESC LIMIT ?
      """
    return try read { db in
      try db.rows(sql, [role.rawValue, count]) { fields in
        (request: try fields.decoded(0, JobRequest.init), result: try fields.result(from: 1))
      }
    }
  }
}

extension Database {
  /// The numbers of the current phase's quarantined jobs that do not run an external trainer.
  fileprivate func quarantinedGenerations() throws -> [Int64] {
    let sql = """
      SELECT j.id, j.request FROM job_states s CROSS JOIN jobs j ON j.id = s.job
      WHERE s.state = \(code: .quarantined) AND s.job >= (SELECT phase_start FROM run)
      """
    let jobs = try rows(sql) { fields in
      (number: try fields.ordinal(0), request: try fields.decoded(1, JobRequest.init))
    }
    return jobs.filter { !$0.request.isFineTuning }.map(\.number)
  }
}
