public import ComdMessages

extension RunStore {
  /// The result of a job, if it has one.
  /// - Parameter evenDiscarded: also return a discarded result.
  public func acceptedResult(of job: JobID, evenDiscarded: Bool = false) throws(StoreError)
    -> AcceptedResult?
  {
    try read { db in
      let holders = try db.rows(
        """
        SELECT w.name FROM attempts a JOIN workers w ON w.id = a.worker WHERE a.job = ?
        ORDER BY a.attempt
        """, [job.number]
      ) { try $0.text(0) }
      return try db.rows(
        """
        SELECT j.address, coalesce(s.accepted_attempt, 0), r.stop, r.prompt_tokens, r.text,
          r.tokens, r.probabilities
        FROM job_states s JOIN jobs j ON j.id = s.job JOIN results r ON r.id = s.result
        WHERE s.job = ? AND (? OR s.state <> \(code: .discarded))
        """, [job.number, evenDiscarded]
      ) { fields in
        AcceptedResult(
          address: try fields.digest(0), attempt: try fields.integer(1, in: .counts),
          givenTo: holders,
          result: try fields.result(from: 2))
      }.first
    }
  }

  /// The losses of a training run's committed steps, by step.
  public func losses(of training: TrainingID) throws(StoreError) -> [Int: Double] {
    try read { db in
      let losses = try db.rows(
        "SELECT step, loss FROM steps WHERE training = ? AND loss IS NOT NULL",
        [training.iteration]
      ) { (try $0.integer(0, in: .steps), try $0.real(1)) }
      return Dictionary(losses, uniquingKeysWith: { first, _ in first })
    }
  }

  /// How many results endpoints have returned, and the seconds during which any of these requests
  /// was in flight.
  public func endpointWork() throws(StoreError) -> (results: Int, seconds: Double) {
    let times = try read { db in
      try db.rows(
        """
        SELECT a.leased, a.ended FROM attempts a JOIN workers w ON w.id = a.worker
        WHERE a.outcome = \(code: .success) AND w.kernel_set = 'none' AND a.ended >= a.leased
        ORDER BY a.leased
        """
      ) { (start: try $0.real(0), end: try $0.real(1)) }
    }
    var milliseconds = 0.0
    var reached = 0.0
    for (start, end) in times where end > reached {
      milliseconds += end - max(start, reached)
      reached = end
    }
    return (times.count, milliseconds / 1_000)
  }

  /// The student that the latest training run starts from; nil until one is planned.
  public func studentInTraining() throws(StoreError) -> Digest? {
    try read { db in
      try db.rows("SELECT model FROM trainings ORDER BY iteration DESC LIMIT 1") {
        try $0.digest(0)
      }.first
    }
  }
}
