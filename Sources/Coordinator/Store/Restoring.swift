import Domain

/// Reads a run from one snapshot of the database.
extension Database {
  /// Restores everything except the instructions.
  func restoreButPool() throws -> RestoredRun {
    let phase = try phase()
    return RestoredRun(
      phase: phase, jobs: try jobs(in: phase), ended: try ended(in: phase),
      jobsCreated: Int64(try count("SELECT max(id) FROM jobs")),
      assessments: try assessments(), proposals: try proposals(), trainings: try trainings(),
      evaluations: try evaluations(), present: try present())
  }

  private func present() throws -> [String] {
    try rows(
      "SELECT DISTINCT name FROM workers WHERE joined IS NOT NULL AND left IS NULL ORDER BY name"
    ) { try $0.text(0) }
  }

  func phase() throws -> RunPhase {
    try rows("SELECT phase, iteration FROM run") { try $0.phase(from: 0) }.first ?? .preparing
  }

  /// Restores only the cache pool, in ID order, and the iteration whose tuning pool each
  /// instruction joined.
  func restorePool() throws -> RestoredRun {
    var run = RestoredRun()
    _ = try rows(
      "SELECT \(Self.instructionColumns), i.tuning FROM \(Self.instructionTables) ORDER BY i.id"
    ) { fields in
      run.tuningIteration.append(try fields.integer(10, in: .iterations))
      run.instructions.append(try instruction(fields))
    }
    return run
  }

  /// The instructions in ID order that have this value in a column.
  func instructions(with column: String, _ value: any SQLValue) throws -> [Instruction] {
    let all = "SELECT \(Self.instructionColumns) FROM \(Self.instructionTables)"
    return try rows("\(all) WHERE i.\(column) = ? ORDER BY i.id", [value], instruction)
  }

  static let instructionTables =
    "instructions i LEFT JOIN instruction_details d ON d.instruction = i.id"
  static let instructionColumns =
    "i.id, i.image, i.text, i.task, i.record, i.turn, i.parent, i.written, d.messages, d.reference"

  /// Reads a row that begins with the ten `instructionColumns`.
  func instruction(_ fields: Fields) throws -> Instruction {
    let lineage: Lineage
    if let record = try fields.optionalText(4) {
      lineage = .imported(record: record, turn: try fields.integer(5, in: .counts))
    } else {
      lineage = .augmented(
        from: InstructionID(try fields.ordinal(6)),
        iteration: try fields.integer(7, in: .iterations))
    }
    var instruction = Instruction(
      id: InstructionID(try fields.ordinal(0)), images: try fields.digests(1),
      text: try fields.text(2), type: InstructionType(try fields.text(3)), lineage: lineage)
    instruction.reference = try fields.optionalText(9)
    if fields.isNull(8) { return instruction }
    instruction.explicitMessages = try fields.decoded(8) { bytes in
      var reader = ByteReader(bytes)
      return try reader.messages()
    }
    return instruction
  }

  /// The answers that the judge compares the student's with: the teacher's, or else the references.
  /// - Parameter ids: as for `answers`.
  func teacherAnswers(among ids: String? = nil) throws -> [Int64: String] {
    let chosen = ids.map { "AND instruction IN (\($0))" } ?? ""
    let references = try rows(
      "SELECT instruction, reference FROM instruction_details WHERE reference NOT NULL \(chosen)"
    ) { (try $0.ordinal(0), try $0.text(1)) }
    return try answers(.teacherAnswer, iteration: nil, among: ids)
      .merging(references) { teacher, _ in teacher }
  }

  /// Result texts of the jobs with this purpose, by instruction.
  /// - Parameter ids: comma-separated instruction IDs; nil selects all.
  func answers(_ purpose: PurposeCode, iteration: Int?, among ids: String? = nil) throws
    -> [Int64: String]
  {
    // The unary `+` makes SQLite use the instruction index instead of the iteration index.
    let chosen = ids.map { "j.instruction IN (\($0)) AND +" } ?? ""
    let found = try rows(
      """
      SELECT j.instruction, r.text
      FROM jobs j JOIN job_states s ON s.job = j.id JOIN results r ON r.id = s.result
      WHERE \(chosen)j.iteration IS ? AND j.purpose = ? AND s.state = 2
      """, [iteration, purpose]
    ) { (try $0.ordinal(0), try $0.text(1)) }
    return Dictionary(found, uniquingKeysWith: { first, _ in first })
  }

  /// The first iteration whose jobs are still needed.
  private func current(_ phase: RunPhase) -> Int {
    phase == .finished ? Int.max : phase.numbers.iteration
  }

  /// Every later iteration uses the teacher's answers and the judge's trial.
  private static let isNeeded =
    "(j.iteration IS NULL OR j.iteration >= ? OR j.purpose = \(PurposeCode.judgeCheck.rawValue))"

  /// Jobs without a result: unfinished ones, and quarantined ones that are still needed.
  private func jobs(in phase: RunPhase) throws -> [RestoredJob] {
    let (failures, holders) = (try failures(), try holders())
    let unconfirmed = try unconfirmed()
    return try rows(
      """
      SELECT j.id, \(purposeColumns), j.address, j.request, s.state, s.attempts,
        w.name, w.incarnation
      FROM job_states s JOIN jobs j ON j.id = s.job LEFT JOIN workers w ON w.id = s.holder
      WHERE s.state IN (0, 1) OR (s.state = 3 AND \(Self.isNeeded))
      ORDER BY s.job
      """, [current(phase)]
    ) { fields in
      let id = try fields.ordinal(0)
      let job = try Job(
        id: JobID(id), purpose: fields.purpose(), address: fields.digest(9),
        request: fields.decoded(10, JobRequest.init))
      let givenTo = try (0..<fields.integer(12, in: .counts)).map { earlier in
        guard let holder = holders[id]?[earlier + 1] else { throw fields.damaged(12) }
        return holder
      }
      return RestoredJob(
        job: job, givenTo: givenTo, failedOn: failures[id] ?? [], state: try state(fields),
        unconfirmed: unconfirmed[id] ?? [])
    }
  }

  /// Jobs with a result that are still needed.
  private func ended(in phase: RunPhase) throws -> [EndedJob] {
    try rows(
      """
      SELECT j.id, \(purposeColumns), r.text, r.stop,
        CASE WHEN j.presentation IS NOT NULL OR j.purpose = \(PurposeCode.candidate.rawValue)
          THEN r.probabilities END
      FROM job_states s JOIN jobs j ON j.id = s.job JOIN results r ON r.id = s.result
      WHERE s.state = 2 AND \(Self.isNeeded)
      ORDER BY s.job
      """, [current(phase)]
    ) { fields in
      let (purpose, stored) = try (fields.purpose(), fields.probabilities(11))
      let result = try GenerationResult(
        text: fields.text(9), tokens: [], stop: fields.stop(10), promptTokens: 0,
        logprobs: stored.logprobs, choiceLogprobs: stored.choiceLogprobs)
      return EndedJob(
        id: JobID(try fields.ordinal(0)), purpose: purpose, text: result.text,
        isTruncated: result.stop.isTruncated, scores: stored.scores,
        margin: purpose.role == .student ? result.margin : nil)
    }
  }

  private func state(_ fields: Fields) throws -> RestoredJob.State {
    switch JobStateCode(rawValue: try fields.integer(11, in: .counts)) {
    case .open: return .open
    case .leased:
      return .leased(to: WorkerID(name: try fields.text(13), incarnation: try fields.word(14)))
    case .done, .discarded, nil: throw fields.damaged(11)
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
      WHERE s.state IN (0, 1, 3)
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
      WHERE a.outcome = 2 ORDER BY a.job, a.attempt
      """
    ) { fields in names[try fields.ordinal(0), default: []].append(try fields.text(1)) }
    return names
  }

  private func assessments() throws -> [RestoredRun.AssessedInstruction] {
    try rows(
      """
      SELECT instruction, iteration, last_text, first_teacher, first_student, second_teacher,
        second_student, difficulty, difficult FROM assessments ORDER BY iteration, instruction
      """
    ) { fields in
      let assessment: Assessment
      if let lastText = try fields.optionalText(2) {
        assessment = .unjudged(lastText: lastText)
      } else {
        assessment = .judged(
          teacherFirst: ScorePair(teacher: try fields.real(3), student: try fields.real(4)),
          studentFirst: ScorePair(teacher: try fields.real(5), student: try fields.real(6)),
          difficulty: try fields.real(7), difficult: try fields.flag(8))
      }
      return RestoredRun.AssessedInstruction(
        instruction: InstructionID(try fields.ordinal(0)),
        iteration: try fields.integer(1, in: .iterations),
        assessment: assessment)
    }
  }

  private func proposals() throws -> [RestoredRun.Proposal] {
    try rows(
      """
      SELECT source, iteration, outcome, instruction, rouge_l, form FROM proposals
      ORDER BY iteration, source
      """
    ) { fields in
      try RestoredRun.Proposal(
        from: InstructionID(fields.ordinal(0)), iteration: fields.integer(1, in: .iterations),
        outcome: fields.proposal(from: 2))
    }
  }

  func evaluations() throws -> [EvaluationScore] {
    try rows(
      """
      SELECT subject, eval_set, iteration, items, correct, credits FROM evaluations
      ORDER BY iteration, eval_set, subject
      """
    ) { fields in
      var score = EvaluationScore(
        subject: try fields.text(0), set: try fields.integer(1, in: .counts),
        iteration: try fields.integer(2, in: .iterations),
        items: try fields.integer(3, in: .counts), correct: try fields.integer(4, in: .counts),
        categories: [])
      score.credits = fields.isNull(5) ? nil : try fields.data(5)
      score.categories = try rows(
        """
        SELECT name, items, correct FROM evaluation_categories
        WHERE iteration = ? AND eval_set = ? AND subject = ? ORDER BY place
        """, [score.iteration, score.set, score.subject]
      ) { fields in
        CategoryScore(
          name: try fields.text(0), items: try fields.integer(1, in: .counts),
          correct: try fields.integer(2, in: .counts))
      }
      return score
    }
  }
}
