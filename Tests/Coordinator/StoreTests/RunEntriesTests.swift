import ComdBlobStore
import ComdMessages
import ComdSharedSteps
import Foundation
import TestSupport
import Testing

@testable import ComdStore

@Suite("Someone else's run folder", .timeLimit(.minutes(20)))
struct RunEntriesTests {
  private let folder: TemporaryFolder
  private var run: String { folder.path("run") }

  init() throws {
    folder = try TemporaryFolder()
    try RunStore(folder: folder.path("run")).close()
  }

  /// Replaces an entry of the run.
  private func plant(_ kind: StoreError.EntryKind, at name: String, to target: String) throws {
    let path = run + "/" + name
    try makeFolder((path as NSString).deletingLastPathComponent)
    try? FileManager.default.removeItem(atPath: path)
    switch kind {
    case .symbolicLink: try #require(symlink(target, path) == 0)
    case .hardLink: try #require(link(target, path) == 0)
    case .special: try #require(mkfifo(path, 0o600) == 0)
    }
  }

  @Test(
    "is neither opened, imported nor copied if it has a link or a pipe under one of comd's names",
    arguments: [StoreError.EntryKind.symbolicLink, .hardLink, .special])
  func refused(kind: StoreError.EntryKind) throws {
    let mine = try folder.write("mine", "1\n")
    let next = try RunStore(folder: folder.path("next"))
    let names = [
      "run.sqlite-wal", "run.sqlite-shm", "run.sqlite-journal", "lock", "run.sqlite.v24.bak",
      "report.html",
      "coordinator.log", "label", "label/any/new.jsonl", "keys/workers", "blobs/incoming",
      "blobs/ab", "workers/w1/log.txt", "workers/w1/models", "tensorboard/events", "run.sqlite",
    ]
    for name in names {
      try plant(kind, at: name, to: mine)
      let error = StoreError.notPlainFile(path: run + "/" + name, kind)
      #expect(throws: error) { try RunStore(folder: run) }
      #expect(throws: error) { try RunStore(reading: run) }
      #expect(throws: error) { try next.importResults(from: run) }
      #expect(throws: error) { try RunStore.backup(of: run, to: folder.path("copy"), format: .run) }
      unlink(run + "/" + name)
    }
    #expect(try String(contentsOfFile: mine, encoding: .utf8) == "1\n")
  }

  @Test("may have the links that a run makes, and any under other names")
  func allowed() throws {
    let mine = try folder.write("mine", "")
    try plant(.symbolicLink, at: "students/1", to: "../student")
    try plant(.symbolicLink, at: "workers/w1/models/0123/config.json", to: mine)
    try plant(.hardLink, at: "workers/shared/ab/ab01", to: mine)
    try plant(.hardLink, at: "student/model.safetensors", to: mine)
    try plant(.symbolicLink, at: "photos", to: folder.path)
    try plant(.special, at: "dataset/pipe", to: "")
    try RunStore.backup(of: run, to: folder.path("copy"), format: .run)
    try plant(.symbolicLink, at: "students/2", to: "../../mine")
    #expect(throws: StoreError.self) { try RunStore.checkFolder(run, format: .run) }
  }

  @Test(
    "does not become a new run while it has the answers or the review of another",
    arguments: [("label/teacher.jsonl", "label"), ("report.json", "report.json")])
  func leftovers(file: String, entry: String) throws {
    try folder.write("old/" + file, "{}")
    #expect(throws: StoreError.blob(.taken(path: folder.path("old/" + entry)))) {
      try RunStore(folder: folder.path("old"))
    }
  }

  @Test("does not get a private file copied into its student as a blob")
  func linkedBlob() throws {
    let secret = try folder.write("secret", "secret")
    let claimed = Digest(hashing: "public".utf8)
    try plant(.symbolicLink, at: "blobs/\(claimed.hex.prefix(2))/\(claimed.hex)", to: secret)
    let manifest = try ModelManifest(files: [.init(path: "notes", size: 6, sha256: claimed)])
    let blobs = try RunStore(folder: run).blobs
    #expect(throws: BlobError.self) { try blobs.materialize(manifest, at: run + "/student") }
    #expect(fileSize(run + "/student/notes") == nil && fileSize(secret) == 6)
  }
}
