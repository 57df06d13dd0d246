public import Domain

extension RunStore {
  /// How many of a subject's answers to an evaluation set ended at the token limit.
  public func truncatedAnswers(
    of subject: EvaluationSubject, set: Int, iteration: Int
  ) throws(StoreError) -> Int {
    try read { db in
      try db.rows(
        """
        SELECT r.stop
        FROM jobs j JOIN job_states s ON s.job = j.id JOIN results r ON r.id = s.result
        WHERE j.iteration = ? AND j.subject = ? AND j.eval_set = ? AND s.state = 2
        """, [iteration, subject.rawValue, set]
      ) { try $0.stop(0) }.count(where: \.isTruncated)
    }
  }
}
