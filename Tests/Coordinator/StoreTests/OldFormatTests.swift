import ComdBlobStore
import ComdDomain
import Foundation
import TestSupport
import Testing

@testable import ComdStore

@Suite("A run of comd 3.0")
struct OldFormatTests {
  private let folder: TemporaryFolder
  private var run: String { folder.path("old") }
  private let answered = job(1)
  private let result = GenerationResult(text: "cat", tokens: [], stop: .stopToken, promptTokens: 3)
  private let selected = Digest(hashing: [2])

  /// It has one valid result, one result of a faulty worker, and two training images.
  init() throws {
    folder = try TemporaryFolder()
    try makeFolder(run)
    let db = try Database(run + "/run.sqlite")
    try db.execute(String(contentsOfFile: fixture("EarlierVersions/run-3.0.sql"), encoding: .utf8))
    try db.execute(
      """
      PRAGMA journal_mode = WAL;
      DELETE FROM results; DELETE FROM training_images; DELETE FROM workers;
      INSERT INTO facts VALUES ('task_plan', 'a digest');
      INSERT INTO workers (name, incarnation, kernel_set, joined) VALUES ('w', 1, 'avx2', 1);
      INSERT INTO results VALUES
        (1, x'\(answered.address.hex)', 1, 1, 1, 0, 0, 3, 'cat', x'', NULL),
        (2, x'32', 2, 1, 1, 0, 0, 3, 'retracted', x'', NULL);
      INSERT INTO training_images (number, iteration, name, digest) VALUES
        (1, 1, 'a.png', x'\(Digest(hashing: [1]).hex)'), (2, 2, 'b.png', x'\(selected.hex)');
      """)
  }

  private var databaseBytes: Data? { FileManager.default.contents(atPath: run + "/run.sqlite") }

  @Test("is neither resumed nor shown, stays unchanged, and the error says what to do")
  func refused() throws {
    let before = databaseBytes
    let error = StoreError.otherVersion(folder: run, format: 24)
    #expect(throws: error) { try RunStore(folder: run) }
    #expect(throws: error) { try RunStore(reading: run) }
    #expect(databaseBytes == before)
    #expect(try FileManager.default.contentsOfDirectory(atPath: run) == ["run.sqlite"])
    #expect("\(error)".contains("comd 3.0") && "\(error)".contains("--results-from \(run)"))
  }

  @Test("gives its valid results and its kernel set to a new run")
  func imported() throws {
    let before = databaseBytes
    let store = try RunStore(folder: folder.path("new"))
    #expect(try store.importResults(from: run) == 1)
    #expect(try store.ledger.results(for: [answered.address]) == [answered.address: result])
    #expect(try store.kernelSet() == "avx2")
    store.close()
    #expect(databaseBytes == before)
  }

  @Test("can be read for what a new run reuses")
  func reused() throws {
    let before = databaseBytes
    let old = try RunStore(reusing: run)
    #expect(try old.fact("task_plan") == "a digest")
    #expect(try old.ledger.results(for: [answered.address]) == [answered.address: result])
    #expect(try old.selectedImages() == [selected])
    #expect(try old.selectedImages(upTo: 1).isEmpty)
    old.close()
    #expect(databaseBytes == before)
  }

  @Test("is the oldest whose results are reused")
  func older() throws {
    try Database(run + "/run.sqlite").execute("PRAGMA user_version = 22")
    let error = StoreError.otherVersion(folder: run, format: 22)
    #expect(throws: error) { try RunStore(reusing: run) }
    #expect(throws: error) { try RunStore(folder: folder.path("new")).importResults(from: run) }
  }
}
