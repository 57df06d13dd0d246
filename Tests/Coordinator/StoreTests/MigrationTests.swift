import ComdBlobStore
import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdSharedSteps
@testable import ComdStore

// python/tests/test_upgrades.py has the runs that earlier releases have written.

@Suite("A migration")
struct MigrationTests {
  private struct Interrupted: Error {}

  private let folder: TemporaryFolder
  private let db: Database

  init() throws {
    folder = try TemporaryFolder()
    db = try Database(folder.path("db"))
    try db.execute("CREATE TABLE log (step); PRAGMA user_version = 2")
  }

  private func step(_ from: Int, _ to: Int) -> Migration {
    Migration(
      from: from, to: to, forReaders: { try $0.run("INSERT INTO log VALUES (?)", [from]) },
      forWriters: { db, _ in try db.run("INSERT INTO log VALUES (?)", [-from]) })
  }

  private func log(of db: Database) throws -> [Int] {
    try db.rows("SELECT step FROM log") { try $0.integer(0, in: -9...9) }
  }

  @Test("takes the steps from the stored version on, in order, after a private backup")
  func ordered() throws {
    let format = DatabaseFormat(version: 6, migrations: [step(1, 2), step(2, 5), step(5, 6)])
    let backup = try #require(try format.migrate(db, named: "db"))
    #expect(try log(of: db) == [2, -2, 5, -5] && db.formatVersion() == 6)
    #expect(try log(of: Database(backup)) == [] && Database(backup).formatVersion() == 2)
    let mode = try FileManager.default.attributesOfItem(atPath: backup)[.posixPermissions]
    #expect(mode as? Int == 0o600)
    #expect(try format.migrate(db, named: "db") == nil)
  }

  @Test("changes nothing if a later step fails")
  func atomic() throws {
    let failing = Migration(from: 3, to: 4, forWriters: { _, _ in throw Interrupted() })
    let format = DatabaseFormat(version: 4, migrations: [step(2, 3), failing])
    #expect(throws: Interrupted.self) { try format.migrate(db, named: "db") }
    #expect(try log(of: db) == [] && db.formatVersion() == 2)
  }

  @Test("refuses a format at which no step starts, without a backup")
  func refused() throws {
    #expect(throws: StoreError.newerFormat(path: "db")) {
      try DatabaseFormat(version: 1, migrations: []).migrate(db, named: "db")
    }
    #expect(throws: StoreError.unknownFormat(path: "db", format: 2)) {
      try DatabaseFormat(version: 4, migrations: [step(3, 4)]).migrate(db, named: "db")
    }
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path) == ["db"])
  }

  @Test("leads from every released format to the present one")
  func gapless() {
    for format in [DatabaseFormat.run, .ledger] {
      let targets = (format.migrations.map(\.from) + [format.version]).dropFirst()
      #expect(format.migrations.map(\.to) == Array(targets))
    }
  }

  @Test("is not needed to recognize a newer checkpoint, whatever its other keys are")
  func checkpoint() {
    let error = #expect(throws: ManifestError.self) {
      try CheckpointManifest(parsing: Array(#"{"format": "comd-checkpoint-2"}"#.utf8))
    }
    #expect(String(describing: error).contains("comd-checkpoint-2"))
  }

  @Test("carries over the review, and the answers of a person, that 3.0 has kept in files")
  func files() throws {
    let address = Digest(hashing: [1])
    try folder.write(
      "old/review.json",
      """
      {"drawn": [], "references": {"ab": {"request": "\(address.hex)", "prior": "cd"}},
       "decisions": [{"teacherIsRight": true, "studentIsRight": true},
         {"teacherIsRight": true, "studentIsRight": true, "cannotTell": false},
         {"teacherIsRight": true, "studentIsRight": false}]}
      """)
    try folder.write(
      "old/recent-answers.json",
      #"{"total": 7, "answers": [{"address": "\#(address.hex)", "text": "cat"}]}"#)
    let store = try RunStore(folder: folder.path("run"))
    try store.write { db in
      try db.importReview(from: folder.path("old"))
      try db.importHumanAnswers(from: folder.path("old"))
    }

    struct Decision: Decodable { var cannotTell: Bool }
    struct Review: Decodable {
      var requests: [String: Digest]
      var decisions: [Decision]
    }
    let review: Review = try #require(try store.value("review_state"))
    #expect(review.requests == ["ab": address])
    #expect(review.decisions.map(\.cannotTell) == [true, false, false])
    #expect(try store.ledger.results(for: [address])[address]?.text == "cat")
    #expect(try store.fact("human_answers") == "7")
  }
}

@Suite("A run that is planned again")
struct ReplanningTests {
  @Test("gives each paid answer to one request that differs only in its seed")
  func carried() throws {
    let folder = try TemporaryFolder()
    let store = try RunStore(folder: folder.path("run"))
    let paid = job(1, JobArray("answers", role: .teacher)[1])
    try store.commit([.jobsCreated([paid])])
    let result = GenerationResult(text: "cat", tokens: [], stop: .stopToken, promptTokens: 3)
    try store.ledger.keep(result, at: paid.address)
    try store.write { try $0.replan {} }

    var requests = Array(repeating: try #require(paid.request.generation), count: 3)
    requests[0].sampling.temperature = 1
    requests[1].sampling.seed = 2
    requests[2].sampling.seed = 3
    let addresses = requests.map { Digest(hashing: $0.canonicalBytes) }
    try store.adoptCarriedAnswers(for: Array(zip(addresses, requests)))
    #expect(try store.ledger.results(for: addresses) == [addresses[1]: result])
    #expect(try !store.hasOutlivedRecipe())
  }
}

@Suite("A run that is only read")
struct ReadOnlyTests {
  @Test("follows a coordinator that starts and stops, and leaves no file behind")
  func follows() throws {
    let folder = try TemporaryFolder()
    let run = folder.path("run")
    try RunStore(folder: run).close()
    let names = try FileManager.default.contentsOfDirectory(atPath: run).sorted()
    let reader = try RunStore(reading: run)
    #expect(try reader.fact("a") == nil)
    let writer = try RunStore(folder: run)
    try writer.setFact("a", "1")
    #expect(try reader.fact("a") == "1")
    try writer.setFact("a", "2")
    writer.close()
    #expect(try reader.fact("a") == "2")
    #expect(try FileManager.default.contentsOfDirectory(atPath: run).sorted() == names)
  }

  @Test("opens wherever a kill has cut its WAL short", arguments: [0, 31, 32, 33, 5_000])
  func killed(logBytes: Int) throws {
    let folder = try TemporaryFolder()
    try RunStore(folder: folder.path("run")).close()
    let writer = try RunStore(folder: folder.path("run"))
    for count in 0..<3 { try writer.setFact("a", "\(count)") }
    try FileManager.default.copyItem(atPath: folder.path("run"), toPath: folder.path("killed"))
    try #require(truncate(folder.path("killed/run.sqlite-wal"), logBytes) == 0)
    #expect(try RunStore(reading: folder.path("killed")).phase() == .preparing)
  }
}
