import ComdCoordinatorRuntime
public import ComdData
public import ComdMessages
public import ComdOpenEndedRules
public import ComdStore
public import ComdTaskRules

/// A row that a recipe appends to a table, for its own later phases and for reports and the
/// dashboard. There may be millions, which is why they are not facts. No row is ever changed.
public enum Record: Hashable, Sendable {
  /// New instructions, which enter the cache pool and the tuning pool of `iteration`.
  case instructions([Instruction], iteration: Int)
  /// The teacher's answer to an instruction, from a reply that has several.
  case listedAnswer(to: InstructionID, String)
  case trainingImages([TrainingImage])
  case assessment(of: InstructionID, iteration: Int, Assessment)
  /// `number` distinguishes an iteration's proposals from the same source.
  case proposal(from: InstructionID, iteration: Int, number: Int = 0, ProposalOutcome)
  case score(EvaluationScore)
}

extension RunContext {
  /// Appends rows for later phases and for reports. A phase that is interrupted and runs again may
  /// write them again, which has no effect.
  package func record(_ records: [Record]) throws {
    try store.write(records)
  }
}

extension RunStore {
  /// Writes records in one transaction. Writing a record again has no effect.
  public func write(_ records: [Record]) throws(StoreError) {
    if records.isEmpty { return }
    try write { db in
      try db.transaction {
        for record in records { try RecordWriter(db: db).write(record) }
      }
    }
  }

  /// Fixes the inputs of a run, together with the records of those that come from the user's files.
  public func fixInputs(_ records: [Record]) throws(StoreError) {
    try write { db in
      try db.transaction {
        for record in records { try RecordWriter(db: db).write(record) }
        try db.setFact(fixedInputsFact, "true")
      }
    }
  }

  /// Whether `fixInputs` has been called. Until then, the user may change the run's data.
  public func hasFixedInputs() throws(StoreError) -> Bool { try fact(fixedInputsFact) != nil }

  /// Whether the run has got beyond reading its inputs. Until then, all settings may change.
  public func hasStarted() throws(StoreError) -> Bool {
    if try hasFixedInputs() { return true }
    return try phase() != .preparing
  }
}

private let fixedInputsFact = "fixed_inputs"

/// Writes records within one transaction.
private struct RecordWriter {
  let db: Database

  func write(_ record: Record) throws {
    switch record {
    case .instructions(let instructions, let iteration):
      for instruction in instructions { try write(instruction, iteration: iteration) }
    case .listedAnswer(let instruction, let text):
      try insert(into: "listed_answers", [instruction.number, text])
    case .trainingImages(let images):
      for image in images {
        try insert(
          into: "training_images",
          [image.number, image.iteration, image.name, image.digest, image.label])
      }
    case .assessment(let instruction, let iteration, let assessment):
      try insert(into: "assessments", [instruction.number, iteration] + assessment.columns)
    case .proposal(let source, let iteration, let number, let outcome):
      try insert(into: "proposals", [source.number, iteration, number] + outcome.columns)
    case .score(let score):
      let key: SQLValues = [score.iteration, score.set, score.subject]
      try insert(into: "evaluations", key + [score.items, score.correct, score.credits])
      for (place, category) in score.categories.enumerated() {
        try insert(
          into: "evaluation_categories",
          key + [place, category.name, category.items, category.correct])
      }
    }
  }

  private func write(_ instruction: Instruction, iteration: Int) throws {
    let images = instruction.images.isEmpty ? nil : instruction.images.flatMap(\.bytes)
    let content: SQLValues = [
      instruction.id.number, images, instruction.text, instruction.type.name,
    ]
    let lineage: SQLValues =
      switch instruction.lineage {
      case .imported(let record, let turn): [record, turn, nil, nil]
      case .augmented(let source, let written): [nil, nil, source.number, written]
      }
    try insert(into: "instructions", content + lineage + [iteration])
    guard instruction.explicitMessages != nil || instruction.reference != nil else { return }
    let messages = instruction.explicitMessages.map { explicit in
      var writer = ByteWriter()
      writer.messages(explicit)
      return writer.bytes
    }
    try insert(
      into: "instruction_details", [instruction.id.number, messages, instruction.reference])
  }

  private func insert(into table: String, _ values: SQLValues) throws {
    let placeholders = Array(repeating: "?", count: values.count).joined(separator: ", ")
    try db.run("INSERT OR IGNORE INTO \(table) VALUES (\(placeholders))", values)
  }
}

extension Assessment {
  /// The values of the columns from `first_teacher` to `last_text`.
  fileprivate var columns: SQLValues {
    switch self {
    case .judged(let first, let second, let difficulty, let difficult):
      [first.teacher, first.student, second.teacher, second.student, difficulty, difficult, nil]
    case .unjudged(let lastText): [nil, nil, nil, nil, nil, nil, lastText]
    }
  }
}

/// The column `outcome` of `proposals`. The codes are part of the schema.
package enum ProposalCode: Int, SQLValue {
  case admitted = 0
  case empty, form, tooSimilar, failed

  package var stored: StoredValue { rawValue.stored }
}

extension ProposalOutcome {
  /// The values of `outcome`, `instruction`, `rouge_l` and `form`.
  fileprivate var columns: SQLValues {
    switch self {
    case .admitted(let id): [ProposalCode.admitted, id.number, nil, nil]
    case .rejected(.empty): [ProposalCode.empty, nil, nil, nil]
    case .rejected(.form(let words)): [ProposalCode.form, nil, nil, words]
    case .rejected(.tooSimilar(let id, let score)):
      [ProposalCode.tooSimilar, id.number, score, nil]
    case .rejected(.failed): [ProposalCode.failed, nil, nil, nil]
    }
  }
}
