public import ComdMessages
import ComdSharedRules
public import ComdStore

/// An instruction with both models' answers and the judge's scores, for display.
public struct JudgedExample: Hashable, Codable, Sendable {
  public var id: Int64
  public var question: String
  public var task: String
  public var images: [Digest]
  /// The instruction that this one was generated from.
  public var parent: String?
  public var parentId: Int64?
  /// Instructions generated from this one in the same iteration.
  public var written: [String] = []
  public var writtenIds: [Int64] = []
  public var teacher: String?
  public var student: String?
  /// Scores of teacher and student when the judge read the teacher's answer first.
  public var teacherFirst: [Double]
  /// The same when it read the student's answer first.
  public var studentFirst: [Double]
  public var difficulty: Double
  public var isDifficult: Bool

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case id, question, task, parent, parentId, written, writtenIds, teacher, student, teacherFirst
    case studentFirst, difficulty, isDifficult
    case images = "pictures"
  }
}

/// Which judged examples to show, and in which order.
public struct ExampleChoice: Hashable, Sendable {
  public enum Order: String, Hashable, Sendable, CaseIterable {
    case number, difficulty
    /// Sorted by position bias: how much the scores depend on the order of the answers.
    case disagreement
  }
  public var iteration: Int
  public var order = Order.number
  public var difficultOnly = false
  /// Only the instruction with this ID.
  public var id: Int64?
  /// Only instructions of this task type.
  public var task: String?
  /// A substring of the instruction, in any case.
  public var text = ""
  public var offset = 0
  public var count = 20
  /// Counts all matches, not only up to `countedMax`.
  public var countsAll = false
  /// Counting millions of matches takes longer than finding the first few.
  public static let countedMax = 10_000
  fileprivate var isSearch: Bool { task != nil || !text.isEmpty }

  public init(iteration: Int, id: Int64? = nil) {
    self.iteration = iteration
    self.id = id
  }
}

extension RunStore {
  /// The selected examples of an iteration, and the total number of matches before pagination.
  public func examples(
    _ choice: ExampleChoice
  ) throws(StoreError) -> (examples: [JudgedExample], total: Int) {
    try read { try $0.examples(choice) }
  }

  /// The instructions whose student scores changed most between two iterations: by at least one
  /// point of ten, averaged over both orders.
  ///
  /// - Parameter isWorse: selects scores that dropped; otherwise scores that rose.
  public func mostChanged(
    from first: Int, to last: Int, isWorse: Bool, count: Int
  ) throws(StoreError) -> [(first: JudgedExample, last: JudgedExample)] {
    try read { db in
      let gain = "b.first_student + b.second_student - a.first_student - a.second_student"
      return try db.rows(
        """
        SELECT a.instruction, \(isWorse ? "-" : "")(\(gain)) AS change FROM assessments a
          JOIN assessments b ON b.instruction = a.instruction AND b.iteration = ?
        WHERE a.iteration = ? AND a.last_text IS NULL AND b.last_text IS NULL AND change >= 2
        ORDER BY change DESC, a.instruction LIMIT ?
        """, [last, first, count]
      ) { try $0.ordinal(0) }.flatMap { id in
        try zip(
          db.examples(ExampleChoice(iteration: first, id: id)).examples,
          db.examples(ExampleChoice(iteration: last, id: id)).examples
        ).map { (first: $0, last: $1) }
      }
    }
  }

  /// The task types of the most recent instructions.
  public func tasks() throws(StoreError) -> [String] {
    try read { db in
      try db.rows(
        """
        SELECT DISTINCT task FROM (SELECT task FROM instructions ORDER BY id DESC LIMIT 1000)
        ORDER BY 1
        """
      ) { try $0.text(0) }
    }
  }

  /// The range of iterations with judged answers; nil if there are none yet.
  public func judgedIterations() throws(StoreError) -> ClosedRange<Int>? {
    try read { db in
      // Two subqueries, because an index serves only one of min and max at a time.
      try db.rows(
        """
        SELECT (SELECT min(iteration) FROM assessments), (SELECT max(iteration) FROM assessments)
        """
      ) { fields in
        let iteration = { (index: Int) in try fields.integer(index, in: .iterations) }
        return fields.isNull(0) ? nil : try iteration(0)...iteration(1)
      }.first ?? nil
    }
  }
}

extension Database {
  func examples(
    _ choice: ExampleChoice
  ) throws -> (examples: [JudgedExample], total: Int) {
    // Every term can use an index.
    var terms = ["a.iteration = ?", "a.last_text IS NULL"]
    var values: SQLValues = [choice.iteration]
    func require(_ term: String, _ value: (any SQLValue)? = nil) {
      terms.append(term)
      if let value { values += [value] }
    }
    if choice.difficultOnly { require("a.difficult = 1") }
    if let id = choice.id { require("a.instruction = ?", id) }
    if let task = choice.task { require("i.task = ?", task) }
    var source = "assessments a"
    if !choice.text.isEmpty {
      if let candidates = try instructionsThatMayContain(choice.text) {
        source = "(SELECT value FROM json_each('\(candidates)')) r CROSS JOIN assessments a"
        terms.append("a.instruction = r.value")
      }
      require("instr(lower(i.text), lower(?)) > 0", choice.text)
    }
    let condition = terms.joined(separator: " AND ")
    let total = try count(
      """
      SELECT count(*) FROM (SELECT 1 FROM \(source)
        \(choice.isSearch ? "CROSS JOIN instructions i ON i.id = a.instruction" : "")
        WHERE \(condition) LIMIT \(choice.countsAll ? -1 : ExampleChoice.countedMax))
      """, values)
    let order =
      switch choice.order {
      case .number: "a.instruction"
      case .difficulty: "a.difficult DESC, a.difficulty DESC, a.instruction DESC"
      case .disagreement: "\(disagreement) DESC, a.instruction DESC"
      }
    var examples = try rows(
      """
      SELECT a.instruction, i.text, i.task, i.image, p.text, a.first_teacher, a.first_student,
        a.second_teacher, a.second_student, a.difficulty, a.difficult, p.id
      FROM \(source) CROSS JOIN instructions i ON i.id = a.instruction
        LEFT JOIN instructions p ON p.id = i.parent
      WHERE \(condition) ORDER BY \(order) LIMIT ? OFFSET ?
      """, values + [choice.count, choice.offset]
    ) { fields in
      JudgedExample(
        id: try fields.ordinal(0), question: try fields.text(1), task: try fields.text(2),
        images: try fields.digests(3), parent: try fields.optionalText(4),
        parentId: fields.isNull(11) ? nil : try fields.ordinal(11),
        teacherFirst: [try fields.real(5), try fields.real(6)],
        studentFirst: [try fields.real(7), try fields.real(8)], difficulty: try fields.real(9),
        isDifficult: try fields.flag(10))
    }
    let ids = examples.map { "\($0.id)" }.joined(separator: ",")
    let teacher = try teacherAnswers(among: ids)
    let student = try answers(in: .studentAnswers(iteration: choice.iteration), among: ids)
    let written = try rows(
      """
      SELECT p.source, i.text, i.id FROM proposals p JOIN instructions i ON i.id = p.instruction
      WHERE p.iteration = ? AND p.outcome = ? AND p.source IN (\(ids))
      """, [choice.iteration, ProposalCode.admitted]
    ) { (source: try $0.ordinal(0), text: try $0.text(1), id: try $0.ordinal(2)) }
    for place in examples.indices {
      let id = examples[place].id
      examples[place].teacher = teacher[id]
      examples[place].student = student[id]
      let children = written.filter { $0.source == id }
      examples[place].written = children.map(\.text)
      examples[place].writtenIds = children.map(\.id)
    }
    return (examples, total)
  }

  /// Uses the index of words to find a few instructions, among which are all that contain a text.
  ///
  /// - Returns: nil if the index cannot tell, or there are so many that a scan finds some quickly.
  private func instructionsThatMayContain(_ text: String) throws -> [Int64]? {
    // Some languages have no spaces between words, so the index contains whole sentences.
    guard text.utf8.allSatisfy({ $0 < 128 }) else { return nil }
    // The text may begin or end inside a word. The index finds the beginnings of words, but not
    // their ends, so the part before the first separator is of no use.
    let parts = text.split(omittingEmptySubsequences: false) { !$0.isLetter && !$0.isNumber }
    var terms: [String] = []
    for (place, word) in parts.enumerated().dropFirst() where !word.isEmpty {
      let mayContinue = place == parts.count - 1
      terms.append(mayContinue ? "\"\(word)\"*" : "\"\(word)\"")
    }
    if terms.isEmpty { return nil }
    let most = 2000
    let found = try rows(
      "SELECT rowid FROM question_words WHERE question_words MATCH ? LIMIT \(most)",
      [terms.joined(separator: " ")]
    ) { try $0.ordinal(0) }
    return found.count < most ? found : nil
  }
}
