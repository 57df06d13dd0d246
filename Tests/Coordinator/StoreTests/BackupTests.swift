import ComdBlobStore
import ComdMessages
import ComdSharedSteps
import Foundation
import Testing

@testable import ComdStore

@Suite("A backup of a run")
struct BackupTests {
  @Test("in progress is a consistent snapshot with its blobs, and can be resumed")
  func running() throws {
    let (folder, target) = (newFolder(), newFolder())
    defer {
      try? FileManager.default.removeItem(atPath: folder)
      try? FileManager.default.removeItem(atPath: target)
    }
    var run = RandomRun(seed: 80)
    let store = try RunStore(folder: folder)
    for _ in 0..<30 { try store.commit(run.turn()) }
    let blob = try store.blobs.put(Array("image".utf8))
    try Data("half".utf8).write(to: URL(filePath: folder + "/blobs/incoming/half"))
    try Data("1".utf8).write(to: URL(filePath: folder + "/pids.json"))
    try FileManager.default.createDirectory(
      atPath: folder + "/workers/w1", withIntermediateDirectories: true)
    try Data("result".utf8).write(to: URL(filePath: folder + "/workers/w1/spool"))
    try FileManager.default.createDirectory(
      atPath: folder + "/label", withIntermediateDirectories: true)
    let paidFor = [
      "/review-labels.jsonl", "/label/teacher.jsonl", "/schema-1.json",
    ]
    for name in paidFor { try Data("{}".utf8).write(to: URL(filePath: folder + name)) }
    // Meanwhile the coordinator holds the lock and the database, with commits in the WAL.
    try RunStore.backup(of: folder, to: target, format: .run)
    let then = run
    for _ in 0..<10 { try store.commit(run.turn()) }

    let copy = try RunStore(folder: target)
    #expect(try copy.restore() == then.model.restored)
    #expect(try copy.blobs.read(blob) == Array("image".utf8))
    for name in ["/blobs/incoming/half", "/pids.json", "/workers/w1/spool"] {
      #expect(!FileManager.default.fileExists(atPath: target + name), "\(name)")
    }
    for name in paidFor {
      #expect(FileManager.default.fileExists(atPath: target + name), "\(name)")
    }
    var own = then
    for _ in 0..<10 { try copy.commit(own.turn()) }
    #expect(try copy.restore() == own.model.restored)
    #expect(try store.restore() == run.model.restored)
    copy.close()
    store.close()
  }

  @Test("never overwrites a folder, and fails if there is no run")
  func refused() throws {
    let (folder, target) = (newFolder(), newFolder())
    defer { try? FileManager.default.removeItem(atPath: folder) }
    #expect {
      try RunStore.backup(of: target, to: folder, format: .run)
    } throws: { "\($0)".hasSuffix("there is no run in it") }
    try RunStore(folder: folder).close()
    for taken in [target, target + ".incomplete"] {
      try FileManager.default.createDirectory(atPath: taken, withIntermediateDirectories: true)
      #expect(throws: StoreError.blob(.taken(path: taken))) {
        try RunStore.backup(of: folder, to: target, format: .run)
      }
      try FileManager.default.removeItem(atPath: taken)
    }
  }
}

@Suite("A full disk")
struct FullDiskTests {
  @Test("aborts with a clear error; commits survive, and the run resumes")
  func full() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    var run = RandomRun(seed: 70)
    let store = try RunStore(folder: folder)
    for _ in 0..<20 { try store.commit(run.turn()) }
    // SQLite treats reaching this page limit as a full disk.
    try store.write { db in
      let pages = try db.count("PRAGMA page_count")
      try db.execute("PRAGMA max_page_count = \(pages + 4)")
    }
    var committed = run
    var error: StoreError?
    for _ in 0..<400 where error == nil {
      let turn = run.turn()
      do throws(StoreError) {
        try store.commit(turn)
        committed = run
      } catch let failure {
        error = failure
      }
    }
    #expect(error == .diskFull(path: folder + "/run.sqlite"))
    #expect((error.map { "\($0)" } ?? "").contains("free up space and rerun"))
    #expect(try store.restore() == committed.model.restored)
    store.close()

    let again = try RunStore(folder: folder)
    #expect(try again.restore() == committed.model.restored)
    for _ in 0..<20 { try again.commit(committed.turn()) }
    #expect(try again.restore() == committed.model.restored)
    again.close()
  }
}
