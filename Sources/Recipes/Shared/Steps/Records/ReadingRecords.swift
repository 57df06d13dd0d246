public import ComdData
public import ComdMessages
public import ComdOpenEndedRules
import ComdSharedRules
public import ComdStore
public import ComdTaskRules

/// Both models' answers to one instruction, and the judge's scores.
public struct JudgedInstruction: Hashable, Sendable {
  public var instruction: InstructionID
  public var question: String
  public var teacher: String
  public var student: String
  /// The scores in both orders.
  public var teacherFirst: ScorePair
  public var studentFirst: ScorePair
}

extension RunStore {
  /// The instructions in the tuning pool of `iteration`, in id order.
  public func instructions(iteration: Int) throws(StoreError) -> [Instruction] {
    try read { try $0.instructions(with: "tuning", iteration) }
  }

  /// The iterations that have instructions, in order.
  package func iterationsWithInstructions() throws(StoreError) -> [Int] {
    try read { db in
      try db.rows("SELECT DISTINCT tuning FROM instructions ORDER BY tuning") {
        try $0.integer(0, in: .iterations)
      }
    }
  }

  /// The teacher's answers that have come in lists.
  public func listedAnswers() throws(StoreError) -> [InstructionID: String] {
    try read { db in
      let answers = try db.listedAnswers().map { (InstructionID($0.key), $0.value) }
      return Dictionary(uniqueKeysWithValues: answers)
    }
  }

  /// Nil if the instruction has no answer from a list.
  public func listedAnswer(to instruction: InstructionID) throws(StoreError) -> String? {
    try read { try $0.listedAnswers(among: "\(instruction.number)")[instruction.number] }
  }

  /// A task's training images of all iterations up to this one, in the order of their numbers.
  public func trainingImages(upTo iteration: Int = .max) throws(StoreError) -> [TrainingImage] {
    try read { try $0.trainingImages(where: "iteration <= ?", iteration) }
  }

  /// The contents of the training images that were selected after a task's first iteration, and up
  /// to this one.
  public func selectedImages(upTo iteration: Int = .max) throws(StoreError) -> Set<Digest> {
    let sql = "SELECT digest FROM training_images WHERE iteration BETWEEN 2 AND ?"
    return try read { db in try Set(db.rows(sql, [iteration]) { try $0.digest(0) }) }
  }

  /// The assessments of an iteration so far.
  public func assessments(iteration: Int) throws(StoreError) -> [InstructionID: Assessment] {
    try read { db in
      var assessments: [InstructionID: Assessment] = [:]
      _ = try db.rows(
        """
        SELECT instruction, last_text, first_teacher, first_student, second_teacher, second_student,
          difficulty, difficult
        FROM assessments WHERE iteration = ?
        """, [iteration]
      ) { assessments[InstructionID(try $0.ordinal(0))] = try $0.assessment(from: 1) }
      return assessments
    }
  }

  /// The answers judged in an iteration, with the scores in both orders.
  public func judged(iteration: Int) throws(StoreError) -> [JudgedInstruction] {
    try read { db in
      // Joined here: SQLite has no index for it and would scan all answers for each instruction.
      let teacher = try db.teacherAnswers()
      let student = try db.answers(in: .studentAnswers(iteration: iteration))
      return try db.rows(
        """
        SELECT a.instruction, i.text,
          a.first_teacher, a.first_student, a.second_teacher, a.second_student
        FROM assessments a JOIN instructions i ON i.id = a.instruction
        WHERE a.iteration = ? AND a.last_text IS NULL ORDER BY a.instruction
        """, [iteration]
      ) { fields -> JudgedInstruction? in
        let id = try fields.ordinal(0)
        guard let reference = teacher[id], let said = student[id] else { return nil }
        return JudgedInstruction(
          instruction: InstructionID(id), question: try fields.text(1), teacher: reference,
          student: said,
          teacherFirst: ScorePair(teacher: try fields.real(2), student: try fields.real(3)),
          studentFirst: ScorePair(teacher: try fields.real(4), student: try fields.real(5)))
      }.compactMap(\.self)
    }
  }

  public func evaluations() throws(StoreError) -> [EvaluationScore] {
    try read { try $0.evaluations() }
  }
}

extension Fields {
  /// Reads `last_text` and the columns from `first_teacher` to `difficult`.
  fileprivate func assessment(from first: Int) throws -> Assessment {
    if let lastText = try optionalText(first) { return .unjudged(lastText: lastText) }
    return try .judged(
      teacherFirst: ScorePair(teacher: real(first + 1), student: real(first + 2)),
      studentFirst: ScorePair(teacher: real(first + 3), student: real(first + 4)),
      difficulty: real(first + 5), difficult: flag(first + 6))
  }
}

extension Database {
  /// The instructions in ID order that have this value in a column.
  package func instructions(with column: String, _ value: any SQLValue) throws -> [Instruction] {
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

  package func trainingImages(where condition: String, _ value: any SQLValue) throws
    -> [TrainingImage]
  {
    try rows(
      """
      SELECT number, iteration, name, digest, label FROM training_images WHERE \(condition)
      ORDER BY number
      """, [value]
    ) { fields in
      try TrainingImage(
        number: fields.integer(0, in: .ordinals), iteration: fields.integer(1, in: .iterations),
        name: fields.text(2), digest: fields.digest(3), label: fields.optionalText(4))
    }
  }

  /// The answers that the judge compares the student's with: the teacher's, or else the references.
  ///
  /// - Parameter ids: as for `answers`.
  package func teacherAnswers(among ids: String? = nil) throws -> [Int64: String] {
    let chosen = ids.map { "AND instruction IN (\($0))" } ?? ""
    let references = try rows(
      "SELECT instruction, reference FROM instruction_details WHERE reference NOT NULL \(chosen)"
    ) { (try $0.ordinal(0), try $0.text(1)) }
    return try answers(in: .teacherAnswers, among: ids)
      .merging(listedAnswers(among: ids)) { single, _ in single }
      .merging(references) { teacher, _ in teacher }
  }

  /// - Parameter ids: as for `answers`.
  package func listedAnswers(among ids: String? = nil) throws -> [Int64: String] {
    let chosen = ids.map { "WHERE instruction IN (\($0))" } ?? ""
    let found = try rows("SELECT instruction, text FROM listed_answers \(chosen)") {
      (try $0.ordinal(0), try $0.text(1))
    }
    return Dictionary(found) { first, _ in first }
  }

  /// The texts of an array's results, by instruction.
  ///
  /// - Parameter ids: comma-separated instruction IDs; nil selects all.
  package func answers(in array: JobArray, among ids: String? = nil) throws -> [Int64: String] {
    let chosen = ids.map { "AND j.item IN (\($0))" } ?? ""
    let found = try rows(
      """
      SELECT j.item, r.text FROM \(jobsWithResults)
      WHERE j.array = ? \(chosen) AND s.state = \(code: .done)
      """, [array.name]
    ) { (try $0.ordinal(0), try $0.text(1)) }
    return Dictionary(found) { _, newer in newer }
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
