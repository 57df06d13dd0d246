public import Domain

/// A question with both models' answers and how they were judged, for people to look at.
public struct JudgedExample: Hashable, Codable, Sendable {
  public var id: Int64
  public var question: String
  public var task: String
  public var images: [Digest]
  /// The question that this one was written from.
  public var parent: String?
  public var parentId: Int64?
  /// Questions that were written from this one in the same iteration.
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
}

/// Which judged examples to show, and in which order.
public struct ExampleChoice: Hashable, Sendable {
  public enum Order: String, Hashable, Sendable, CaseIterable {
    case number, difficulty
    /// Those first whose scores depend most on which answer was read first.
    case disagreement
  }
  public var iteration: Int
  public var order = Order.number
  public var difficultOnly = false
  /// Only this one.
  public var id: Int64?
  /// Only questions of this kind.
  public var task: String?
  /// Part of the question.
  public var text = ""
  public var offset = 0
  public var count = 20
  /// All that are like this are counted, not only `countedMax`.
  public var countsAll = false
  /// To count millions takes longer than to find some.
  public static let countedMax = 10_000
  fileprivate var isSearch: Bool { task != nil || !text.isEmpty }

  public init(iteration: Int, id: Int64? = nil) { (self.iteration, self.id) = (iteration, id) }
}

extension RunStore {
  /// The chosen examples of an iteration, and how many there are without `offset` and `count`.
  public func examples(
    _ choice: ExampleChoice
  ) throws(StoreError) -> (examples: [JudgedExample], total: Int) {
    try read { try $0.examples(choice) }
  }

  /// The questions whose student's answers were judged most differently in two iterations: at least
  /// one of ten points, in the mean of both orders.
  ///
  /// - Parameter isWorse: those with lower scores in the later one; else those with higher ones.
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

  /// The kinds of the questions of which the newest ones are.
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

  /// The first and the newest iteration in which answers were judged; nil: none yet.
  public func judgedIterations() throws(StoreError) -> ClosedRange<Int>? {
    try read { db in
      // Two questions, as an index answers only one of them at a time.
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
    // Every term is one that an index can answer.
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
      if let rare = try questionsWithRareWords(choice.text) {
        source = "(SELECT value FROM json_each('\(rare)')) r CROSS JOIN assessments a"
        terms.append("a.instruction = r.value")
      }
      require("instr(lower(i.text), lower(?)) > 0", choice.text)
    }
    let condition = terms.joined(separator: " AND ")
    let total =
      try rows(
        """
        SELECT count(*) FROM (SELECT 1 FROM \(source)
          \(choice.isSearch ? "CROSS JOIN instructions i ON i.id = a.instruction" : "")
          WHERE \(condition) LIMIT \(choice.countsAll ? -1 : ExampleChoice.countedMax))
        """, values
      ) { try $0.integer(0, in: .counts) }.first ?? 0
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
    let teacher = try answers(PurposeColumns.teacherAnswer, iteration: nil, among: ids)
    let student = try answers(PurposeColumns.studentAnswer, iteration: choice.iteration, among: ids)
    let written = try rows(
      """
      SELECT p.source, i.text, i.id FROM proposals p JOIN instructions i ON i.id = p.instruction
      WHERE p.iteration = ? AND p.source IN (\(ids))
      """, [choice.iteration]
    ) { (source: try $0.ordinal(0), text: try $0.text(1), id: try $0.ordinal(2)) }
    for place in examples.indices {
      let id = examples[place].id
      (examples[place].teacher, examples[place].student) = (teacher[id], student[id])
      let children = written.filter { $0.source == id }
      examples[place].written = children.map(\.text)
      examples[place].writtenIds = children.map(\.id)
    }
    return (examples, total)
  }

  /// The questions that have all words of a text, or words that begin so; nil if there are many, so
  /// that looking through the questions in their order soon finds some, and if there are none.
  private func questionsWithRareWords(_ text: String) throws -> [Int64]? {
    let words = text.split { !$0.isLetter && !$0.isNumber }.map { "\"\($0)\"" }
    // In some languages no spaces separate the words, so the index has whole sentences.
    if words.isEmpty || !text.utf8.allSatisfy({ $0 < 128 }) { return nil }
    let most = 2000
    // First whole words, which is faster.
    for end in ["", "*"] {
      let found = try rows(
        "SELECT rowid FROM question_words WHERE question_words MATCH ? LIMIT \(most)",
        [words.map { $0 + end }.joined(separator: " ")]
      ) { try $0.ordinal(0) }
      if !found.isEmpty { return found.count == most ? nil : found }
    }
    return nil
  }
}
