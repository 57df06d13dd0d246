import ComdMessages
import ComdSharedSteps
import TestSupport
import Testing

@testable import ComdStore

@Suite("A connection to SQLite")
struct DatabaseTests {
  private let folder: TemporaryFolder
  private let db: Database

  init() throws {
    folder = try TemporaryFolder()
    db = try Database(folder.path("a.sqlite"))
    try db.execute("CREATE TABLE t (x)")
  }

  @Test("round-trips strings, and distinguishes empty values from NULL")
  func values() throws {
    for text in ["", "a\0b", "é", nil] {
      #expect(try db.rows("SELECT ?", [text]) { try $0.optionalText(0) } == [text])
    }
    #expect(try db.rows("SELECT ?", [[UInt8]()]) { try $0.data(0) } == [[]])
    #expect(try db.rows("SELECT ?", [UInt64.max]) { try $0.word(0) } == [.max])
  }

  @Test("rolls back a failed transaction, and can begin the next")
  func rollback() throws {
    #expect(throws: DatabaseError.self) {
      try db.transaction {
        try db.run("INSERT INTO t VALUES (1)")
        try db.run("INSERT INTO missing VALUES (1)")
      }
    }
    #expect(try db.transaction { try db.count("SELECT count(*) FROM t") } == 0)
  }

  @Test("supports nested execution of the same query")
  func nested() throws {
    try db.execute("INSERT INTO t VALUES (1), (2), (3)")
    let sql = "SELECT x FROM t"
    for _ in 0..<2 {
      #expect(try db.rows(sql) { _ in try db.rows(sql) { _ in }.count } == [3, 3, 3])
    }
  }

  @Test("of a read-only or closed store cannot write")
  func readOnly() throws {
    let store = try RunStore(folder: folder.path("run"))
    let reading = try RunStore(reading: store.folder)
    try store.setFact("a", "1")
    #expect(throws: StoreError.self) { try reading.setFact("a", "2") }
    store.close()
    #expect(throws: StoreError.self) { try store.setFact("a", "3") }
    #expect(try reading.fact("a") == "1")
  }
}
