import ComdBlobStore
import ComdMessages
import ComdSharedSteps
import Foundation
import TestSupport
import Testing

@testable import ComdStore

/// Simulates a killed process by copying the files while the store is open.
private func crashImage(of folder: String) throws -> String {
  let image = newFolder()
  try FileManager.default.createDirectory(atPath: image, withIntermediateDirectories: true)
  for name in ["run.sqlite", "run.sqlite-wal"] {
    try FileManager.default.copyItem(atPath: folder + "/" + name, toPath: image + "/" + name)
  }
  return image
}

@Suite("After a crash")
struct CrashTests {
  @Test("all completed commits are present, and no later ones")
  func killed() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var run = RandomRun(seed: 40)
    let store = try RunStore(folder: folder)
    for _ in 0..<20 {
      try store.commit(run.turn())
      let image = try crashImage(of: folder)
      let restarted = try RunStore(folder: image)
      #expect(try restarted.restore() == run.model.restored)
      restarted.close()
      try FileManager.default.removeItem(atPath: image)
    }
    store.close()
  }

  /// Copying a live process's files does not test power loss: that depends on the fsync.
  @Test("or power loss, commits are durable, because each one is fsynced")
  func synced() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    let level = try store.write { try $0.count("PRAGMA synchronous") }
    let mode = try store.write { try $0.rows("PRAGMA journal_mode") { try $0.text(0) }.first }
    // 2 is FULL: in WAL mode, each commit fsyncs the log.
    #expect(level == 2)
    #expect(mode == "wal")
    store.close()
  }

  @Test("with the WAL torn at any offset, transactions stay atomic")
  func tornLog() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var run = RandomRun(seed: 41)
    let store = try RunStore(folder: folder)
    var states = [RestoredRun()]
    for _ in 0..<12 {
      try store.commit(run.turn())
      states.append(run.model.restored)
    }
    let whole = try crashImage(of: folder)
    defer { try? FileManager.default.removeItem(atPath: whole) }
    let log = try Data(contentsOf: URL(filePath: whole + "/run.sqlite-wal"))
    var found: Set<Int> = []
    for cut in stride(from: 0, to: log.count, by: log.count / 60) + [log.count] {
      let image = newFolder()
      try FileManager.default.copyItem(atPath: whole, toPath: image)
      try log.prefix(cut).write(to: URL(filePath: image + "/run.sqlite-wal"))
      let restarted = try RunStore(folder: image)
      let restored = try restarted.restore()
      let place = states.firstIndex(of: restored)
      #expect(place != nil, "cut at \(cut) of \(log.count) bytes")
      found.insert(place ?? -1)
      restarted.close()
      try FileManager.default.removeItem(atPath: image)
    }
    // The full WAL yields the last state, and the truncated ones cover many earlier states.
    #expect(found.max() == states.firstIndex(of: run.model.restored))
    #expect(found.count > 3)
    store.close()
  }

  @Test("the kernel releases the folder's lock")
  func killedOwner() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    try "999999\n".write(toFile: folder + "/lock", atomically: false, encoding: .utf8)
    let store = try RunStore(folder: folder)
    store.close()
  }
}

@Suite("A run's folder")
struct FolderTests {
  @Test("has one owner at a time, and reports its process ID")
  func locked() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    #expect(
      throws: StoreError.locked(folder: folder, holder: "process \(getpid())")
    ) { try RunStore(folder: folder) }
    store.close()
    try RunStore(folder: folder).close()
  }

  @Test("whose database is corrupt is refused with the file's name")
  func damaged() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    let bytes = Data((0..<8192).map { UInt8(truncatingIfNeeded: $0 * 31) })
    try bytes.write(to: URL(filePath: folder + "/run.sqlite"))
    #expect {
      try RunStore(folder: folder)
    } throws: { error in
      guard case StoreError.corrupt(let path, _) = error else { return false }
      return path == folder + "/run.sqlite"
    }
  }

  @Test("with an out-of-range number in any column is rejected")
  func numbers() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    var run = RandomRun(seed: 5)
    for _ in 0..<60 { try store.commit(run.turn()) }
    try store.write(records(1))
    let database = try Database(folder + "/run.sqlite")
    let columns = try database.rows(
      """
      SELECT t.name, c.name FROM sqlite_master t JOIN pragma_table_info(t.name) c
      WHERE t.type = 'table' AND c.type = 'INTEGER' AND t.sql NOT LIKE '%VIRTUAL%'
      """
    ) { (table: try $0.text(0), column: try $0.text(1)) }
    var refused: Set<String> = []
    for (table, column) in columns {
      for value in ["9223372036854775807", "'many'"] {
        try database.execute("CREATE TEMP TABLE kept AS SELECT * FROM \(table)")
        // SQLite itself rejects some values.
        try? database.execute("UPDATE OR IGNORE \(table) SET \(column) = \(value)")
        do throws(StoreError) {
          let largest = wholeNumbers(in: try store.restore()).map(\.magnitude).max() ?? 0
          // An index in an array may come from a digest, and nothing is computed from it.
          let limit: UInt = table == "jobs" && column == "item" ? .max : 1 << 48
          #expect(largest <= limit, "\(table).\(column) = \(value)")
          _ = try store.report(run: "", sets: ["shapes"])
          _ = try store.instructions(iteration: 1)
          _ = try store.trainingImages()
        } catch {
          #expect("\(error)".contains("run.sqlite"))
          refused.insert("\(table).\(column)")
        }
        try database.execute(
          """
          DELETE FROM \(table); INSERT INTO \(table) SELECT * FROM kept; DROP TABLE kept;
          """)
      }
    }
    #expect(
      refused.isSuperset(of: [
        "steps.tokens", "job_states.attempts", "instructions.id", "jobs.item",
      ]))
    #expect(try store.restore() == run.model.restored)
    store.close()
  }

  @Test("is rejected if a model occupies the student's path, even after the run has started")
  func studentOfTheUser() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let model = folder + "/student/model.safetensors"
    func put() throws {
      try FileManager.default.createDirectory(
        atPath: folder + "/student", withIntermediateDirectories: true)
      try Data("mine".utf8).write(to: URL(filePath: model))
    }
    let refused = StoreError.blob(.taken(path: folder + "/student"))
    try put()
    #expect(throws: refused) { try RunStore(folder: folder) }
    #expect(try FileManager.default.contentsOfDirectory(atPath: folder) == ["student"])
    try FileManager.default.removeItem(atPath: folder + "/student")
    let store = try RunStore(folder: folder)
    store.close()
    try put()
    #expect(throws: refused) { try RunStore(folder: folder) }
    // A finished run has written its student.
    try FileManager.default.removeItem(atPath: folder + "/student")
    let last = try RunStore(folder: folder)
    try last.commit([.phase(.finished, firstJob: JobID(1))])
    last.close()
    try put()
    try RunStore(folder: folder).close()
  }

  @Test("is rejected if another program's database has the same name, which is left unchanged")
  func otherDatabase() throws {
    let folder = try TemporaryFolder()
    let path = folder.path("run.sqlite")
    let database = try Database(path)
    try database.execute("CREATE TABLE runs (name TEXT)")
    let before = FileManager.default.contents(atPath: path)
    #expect(throws: StoreError.blob(.taken(path: path))) { try RunStore(folder: folder.path) }
    #expect(FileManager.default.contents(atPath: path) == before)
  }

  @Test("that cannot be created is named in the error")
  func unwritable() {
    #expect {
      try RunStore(folder: "/proc/comd")
    } throws: { error in
      "\(error)".contains("/proc/comd")
    }
  }

  @Test("from a newer version is rejected and left unchanged")
  func otherVersion() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try RunStore(folder: folder).close()
    let database = try Database(folder + "/run.sqlite")
    try database.execute("PRAGMA user_version = \(DatabaseFormat.run.version + 1)")
    let error = StoreError.newerFormat(path: folder)
    #expect(throws: error) { try RunStore(folder: folder) }
    #expect(throws: error) { try RunStore(reading: folder) }
    #expect(try database.count("PRAGMA user_version") == DatabaseFormat.run.version + 1)
  }
}

@Suite("A database locked by another program")
struct HeldFileTests {
  @Test("is waited for if the lock is brief")
  func held() throws {
    let folder = newFolder()
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let other = try Database(folder + "/run.sqlite")
    let (isHeld, never) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
    let holder = Thread {
      try? other.execute("BEGIN EXCLUSIVE")
      isHeld.signal()
      _ = never.wait(timeout: .now() + .milliseconds(300))
      try? other.execute("COMMIT")
    }
    holder.start()
    isHeld.wait()
    let store = try RunStore(folder: folder)
    #expect(try store.restore().phase == .preparing)
  }
}
