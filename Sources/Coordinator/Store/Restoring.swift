package import ComdMessages

/// Reads a run from one snapshot of the database.
extension Database {
  func restore() throws -> RestoredRun {
    let jobsDone =
      "SELECT count(*) FROM job_states WHERE state = \(code: .done) AND \(Self.isOfPhase)"
    return RestoredRun(
      phase: try phase(), jobs: try jobs(), jobsDone: try count(jobsDone),
      jobsCreated: Int64(try count("SELECT max(id) FROM jobs")), trainings: try trainings(),
      workingModels: try rows("SELECT model FROM working_models") { try $0.digest(0) },
      present: try present(), taintedBy: try taintingWorkers())
  }

  private static let isOfPhase = "job >= (SELECT phase_start FROM run)"

  private func present() throws -> [String] {
    try rows(
      "SELECT DISTINCT name FROM workers WHERE joined IS NOT NULL AND left IS NULL ORDER BY name"
    ) { try $0.text(0) }
  }

  package func phase() throws -> RunPhase {
    let stored = try rows("SELECT phase, iteration FROM run") { fields in
      RunPhase(try fields.text(0), iteration: try fields.optionalInteger(1, in: .iterations))
    }
    guard let phase = stored.first else {
      throw StoreError.corrupt(path: "run.sqlite", reason: "the phase is missing")
    }
    return phase
  }

  /// The jobs of the current phase that have no result. Earlier phases have no unfinished ones.
  private func jobs() throws -> [RestoredJob] {
    let failures = try failures()
    let holders = try holders()
    let unconfirmed = try unconfirmed()
    return try rows(
      """
      SELECT j.id, \(labelColumns), j.address, j.request, s.state, s.attempts, w.name,
        w.incarnation
      FROM job_states s JOIN jobs j ON j.id = s.job LEFT JOIN workers w ON w.id = s.holder
      WHERE s.state IN (\(code: .open, .leased, .quarantined))
      AND s.\(Self.isOfPhase) ORDER BY s.job
      """
    ) { fields in
      let id = try fields.ordinal(0)
      let job = try Job(
        id: JobID(id), label: fields.label(from: 1), address: fields.digest(5),
        request: fields.decoded(6, JobRequest.init))
      // The index of an external trainer's job is the id of its training run.
      if job.request.isFineTuning, !ClosedRange.iterations.contains(job.label.index) {
        throw fields.damaged(2)
      }
      let givenTo = try (0..<fields.integer(8, in: .counts)).map { earlier in
        guard let holder = holders[id]?[earlier + 1] else { throw fields.damaged(8) }
        return holder
      }
      return RestoredJob(
        job: job, givenTo: givenTo, failedOn: failures[id] ?? [], state: try state(fields),
        unconfirmed: unconfirmed[id] ?? [])
    }
  }

  private func state(_ fields: Fields) throws -> RestoredJob.State {
    switch JobStateCode(rawValue: try fields.integer(7, in: .counts)) {
    case .open: return .open
    case .leased:
      return .leased(to: WorkerID(name: try fields.text(9), incarnation: try fields.word(10)))
    case .done, .discarded, nil: throw fields.damaged(7)
    case .quarantined: return .quarantined
    }
  }

  /// Names of the workers that leased each job without a result, by job and attempt.
  private func holders() throws -> [Int64: [Int: String]] {
    var names: [Int64: [Int: String]] = [:]
    _ = try rows(
      """
      SELECT s.job, a.attempt, w.name
      FROM job_states s JOIN attempts a ON a.job = s.job JOIN workers w ON w.id = a.worker
      WHERE s.state IN (\(code: .open, .leased, .quarantined)) AND s.\(Self.isOfPhase)
      """
    ) { fields in
      let attempt = try fields.integer(1, in: .attempts)
      names[try fields.ordinal(0), default: [:]][attempt] = try fields.text(2)
    }
    return names
  }

  /// For each job, the workers on which its attempts failed, in order.
  private func failures() throws -> [Int64: [String]] {
    var names: [Int64: [String]] = [:]
    _ = try rows(
      """
      SELECT a.job, w.name FROM attempts a JOIN workers w ON w.id = a.reporter
      WHERE a.outcome = \(code: .failure) ORDER BY a.job, a.attempt
      """
    ) { fields in names[try fields.ordinal(0), default: []].append(try fields.text(1)) }
    return names
  }
}
