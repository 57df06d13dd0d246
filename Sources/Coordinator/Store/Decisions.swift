import ComdDomain
import Foundation

/// Results were retracted while a recipe was working with them, so it has to run from the top.
public struct ResultsRetracted: Error {
  public init() {}
}

// What a recipe stores so that it does not decide anything twice. A retraction deletes the
// decisions and records since the last finished training run.
//
// A recipe runs concurrently with the state machine. Each write therefore names the number of
// retractions that the recipe knows of, and is refused if there has been another.
extension RunStore {
  /// How often results of faulty workers have been retracted in this run.
  public func retractions() throws(StoreError) -> Int {
    try read { try $0.retractions() }
  }

  /// The value that is stored under a name; nil if there is none.
  public func decision<Value: Decodable>(_ name: String) throws(StoreError) -> Value? {
    try read { db in
      try db.rows("SELECT value FROM decisions WHERE name = ?", [name]) { fields in
        try fields.decoded(0) { try JSONDecoder().decode(Value.self, from: Data($0)) }
      }.first
    }
  }

  /// - Throws: `ResultsRetracted` or `StoreError`.
  public func setDecision(_ name: String, _ value: some Encodable, knownRetractions: Int) throws {
    let bytes = [UInt8](try JSONEncoder().encode(value))
    try writeDerived(knownRetractions: knownRetractions) { db in
      try db.run(
        "INSERT OR REPLACE INTO decisions VALUES (?, ?, \(finishedTrainings))", [name, bytes])
    }
  }

  /// Writes records in one transaction. Writing a record again has no effect.
  ///
  /// - Throws: `ResultsRetracted` or `StoreError`.
  public func write(_ records: [Record], knownRetractions: Int) throws {
    if records.isEmpty { return }
    try writeDerived(knownRetractions: knownRetractions) { db in
      let writer = RecordWriter(db: db, afterTraining: try db.count("SELECT \(finishedTrainings)"))
      for record in records { try writer.write(record) }
    }
  }

  /// Fixes the inputs of a run, together with the records of those that come from the user's files.
  /// No retraction deletes these.
  public func fixInputs(_ records: [Record]) throws(StoreError) {
    try write { db in
      try db.transaction {
        let writer = RecordWriter(db: db, afterTraining: nil)
        for record in records { try writer.write(record) }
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

  private func writeDerived(knownRetractions: Int, _ body: (Database) throws -> Void) throws {
    let isCurrent = try write { db in
      try db.transaction {
        guard try db.retractions() == knownRetractions else { return false }
        try body(db)
        return true
      }
    }
    if !isCurrent { throw ResultsRetracted() }
  }
}

private let fixedInputsFact = "fixed_inputs"

extension Database {
  fileprivate func retractions() throws -> Int { try count("SELECT retractions FROM run") }
}
