public import Domain

/// Both models' answers to one instruction, and the judge's scores.
public struct JudgedAnswers: Hashable, Sendable {
  public var instruction: InstructionID
  public var question: String
  public var teacher: String
  public var student: String
  /// The scores in both orders.
  public var teacherFirst: ScorePair
  public var studentFirst: ScorePair
}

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
        WHERE s.job = ? AND s.state IN (2, ?)
        """, [job.number, evenDiscarded ? 4 : 2]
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

  /// The tuning pool of `iteration` with the teacher's answers, without unanswered instructions.
  public func tuningPool(iteration: Int) throws(StoreError) -> [(
    instruction: Instruction, reply: GenerationResult
  )] {
    try read { db in
      try db.rows(
        """
        SELECT \(Database.instructionColumns), r.stop, r.prompt_tokens, r.text, r.tokens,
          r.probabilities
        FROM \(Database.instructionTables) JOIN jobs j ON j.instruction = i.id
        JOIN job_states s ON s.job = j.id JOIN results r ON r.id = s.result
        WHERE j.iteration IS NULL AND j.purpose = ? AND i.tuning = ? AND s.state = 2
        ORDER BY i.id
        """, [PurposeCode.teacherAnswer, iteration]
      ) { (try db.instruction($0), try $0.result(from: 10)) }
    }
  }

  /// The instructions in the tuning pool of `iteration`.
  public func instructions(iteration: Int) throws(StoreError) -> [Instruction] {
    try read { try $0.instructions(with: "tuning", iteration) }
  }

  /// The answers judged in an iteration, with the scores in both orders.
  public func judged(iteration: Int) throws(StoreError) -> [JudgedAnswers] {
    try read { db in
      // Joined here: SQLite has no index for it and would scan all answers for each instruction.
      let teacher = try db.teacherAnswers()
      let student = try db.answers(.studentAnswer, iteration: iteration)
      return try db.rows(
        """
        SELECT a.instruction, i.text,
          a.first_teacher, a.first_student, a.second_teacher, a.second_student
        FROM assessments a JOIN instructions i ON i.id = a.instruction
        WHERE a.iteration = ? AND a.last_text IS NULL ORDER BY a.instruction
        """, [iteration]
      ) { fields -> JudgedAnswers? in
        let id = try fields.ordinal(0)
        guard let reference = teacher[id], let said = student[id] else { return nil }
        return JudgedAnswers(
          instruction: InstructionID(id), question: try fields.text(1), teacher: reference,
          student: said,
          teacherFirst: ScorePair(teacher: try fields.real(2), student: try fields.real(3)),
          studentFirst: ScorePair(teacher: try fields.real(4), student: try fields.real(5)))
      }.compactMap(\.self)
    }
  }

  /// The run's first instructions; nil when any is missing.
  public func instructions(first count: Int) throws(StoreError) -> [Instruction]? {
    let all = try read { try $0.restorePool().instructions }
    let first = all.filter { (1..<Int64(count) + 1).contains($0.id.number) }
    return first.count < count ? nil : first
  }

  /// A subject's results on an evaluation set, by item.
  public func results(
    of subject: EvaluationSubject, set: Int, iteration: Int
  ) throws(StoreError) -> [Int: GenerationResult] {
    try read { db in
      let found = try db.rows(
        """
        SELECT j.item, \(resultColumns)
        FROM jobs j JOIN job_states s ON s.job = j.id JOIN results r ON r.id = s.result
        WHERE j.iteration = ? AND j.subject = ? AND j.eval_set = ? AND s.state = 2
        """, [iteration, subject.rawValue, set]
      ) { (try $0.integer(0, in: .counts), try $0.result(from: 1)) }
      return Dictionary(found, uniquingKeysWith: { first, _ in first })
    }
  }

  /// How many results endpoints have returned, and the seconds during which any of these requests
  /// was in flight.
  public func endpointWork() throws(StoreError) -> (results: Int, seconds: Double) {
    let times = try read { db in
      try db.rows(
        """
        SELECT a.leased, a.ended FROM attempts a JOIN workers w ON w.id = a.worker
        WHERE a.outcome = 1 AND w.kernel_set = 'none' AND a.ended >= a.leased ORDER BY a.leased
        """
      ) { (start: try $0.real(0), end: try $0.real(1)) }
    }
    var (milliseconds, reached) = (0.0, 0.0)
    for (start, end) in times where end > reached {
      milliseconds += end - max(start, reached)
      reached = end
    }
    return (times.count, milliseconds / 1_000)
  }

  /// The ended jobs of the judge's trial; a quarantined one has no result.
  public func judgeTrial() throws(StoreError) -> [(job: JobKind, result: GenerationResult?)] {
    try read { db in
      try db.rows(
        """
        SELECT j.id, \(purposeColumns), \(resultColumns)
        FROM jobs j JOIN job_states s ON s.job = j.id LEFT JOIN results r ON r.id = s.result
        WHERE j.instruction IS NULL AND j.purpose = ? AND s.state IN (2, 3)
        """, [PurposeCode.judgeCheck]
      ) { (try $0.purpose(), $0.isNull(9) ? nil : try $0.result(from: 9)) }
    }
  }

  public func evaluations() throws(StoreError) -> [EvaluationScore] {
    try read { try $0.evaluations() }
  }
}
