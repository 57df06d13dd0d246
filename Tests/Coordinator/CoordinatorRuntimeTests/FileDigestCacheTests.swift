import ComdBlobStore
import ComdData
import ComdMessages
import Foundation
import Testing

@testable import ComdCoordinatorRuntime

@Suite("The file digest cache")
struct InventoryTests {
  let folder = NSTemporaryDirectory() + "fileDigests-\(UUID().uuidString)"
  var blobs: BlobFolder { BlobFolder(reading: folder) }

  @Test("does not give out a file that the inventory lists under another file's digest")
  func forged() throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let inventory = folder + "/inventory.tsv"
    try Data("private".utf8).write(to: URL(filePath: folder + "/private.jpg"))
    let honest = FileDigestCache(path: inventory, blobs: blobs)
    let digest = try honest.digest(ofFile: folder + "/private.jpg")
    try honest.save()
    let claimed = Digest(hashing: [1])
    try String(contentsOfFile: inventory, encoding: .utf8).replacing(digest.hex, with: claimed.hex)
      .write(toFile: inventory, atomically: true, encoding: .utf8)
    #expect(throws: BlobError.missing(claimed)) {
      try FileDigestCache(path: inventory, blobs: blobs).content(of: claimed)
    }
  }

  @Test("persists a digest across restarts, and recomputes it when the file changes")
  func remembers() throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let file = folder + "/an image.jpg"
    try Data("one".utf8).write(to: URL(filePath: file))
    let fileDigests = FileDigestCache(path: folder + "/fileDigests.tsv", blobs: blobs)
    let first = try fileDigests.digest(ofFile: file)
    #expect(first == Digest(hashing: "one".utf8))
    #expect(fileDigests.file(of: first)?.path == file)
    #expect(fileDigests.file(of: first)?.size == 3)
    #expect(
      fileDigests.withNames("cannot read \(first): 0123456789ab")
        == "cannot read \(file): 0123456789ab")
    try fileDigests.save()

    let again = FileDigestCache(path: folder + "/fileDigests.tsv", blobs: blobs)
    #expect(again.file(of: first)?.path == file)
    try Data("three".utf8).write(to: URL(filePath: file))
    #expect(try again.digest(ofFile: file) == Digest(hashing: "three".utf8))
    // Same size, later modification time.
    try Data("seven".utf8).write(to: URL(filePath: file))
    try FileManager.default.setAttributes(
      [.modificationDate: Date(timeIntervalSinceNow: 60)], ofItemAtPath: file)
    #expect(try again.digest(ofFile: file) == Digest(hashing: "seven".utf8))
  }

  @Test("stores a large file's chunk list, so that the file is read only once")
  func chunks() async throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let (file, lists) = (folder + "/weights", folder + "/pieces")
    let chunks = [[UInt8](repeating: 1, count: chunkBytes), [2, 3]]
    try Data(chunks.joined()).write(to: URL(filePath: file))
    let blob = try ChunkLists.digest(ofFile: file, keepingListIn: lists)
    #expect(blob == Digest(hashing: chunks.joined()))
    try FileManager.default.removeItem(atPath: file)
    let size = Int64(chunkBytes + 2)
    let list = try await ChunkLists(folder: lists).list(of: blob, size: size, at: file)
    #expect(list.digests == chunks.map { Digest(hashing: $0) })
  }

  @Test("relocates images whose folder has moved, and leaves other paths unchanged")
  func moved() throws {
    let (before, now) = (folder + "/photos", folder + "/other place/photos")
    try FileManager.default.createDirectory(
      atPath: before + "/sub", withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let fileDigests = FileDigestCache(path: folder + "/fileDigests.tsv", blobs: blobs)
    // A one-pixel image.
    let encoded =
      "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGA"
      + "WjR9awAAAABJRU5ErkJggg=="
    let image = try #require(Data(base64Encoded: encoded))
    try image.write(to: URL(filePath: before + "/a deleted one.png"))
    _ = try fileDigests.digest(ofImage: "a deleted one.png", in: ImageFolder(before))
    for name in ["a deleted damaged one.png", "a.png", "sub/b.png"] {
      try Data(name.utf8).write(to: URL(filePath: "\(before)/\(name)"))
      // An invalid image, which is cached as undecodable.
      _ = try? fileDigests.digest(ofImage: name, in: ImageFolder(before))
    }
    let apart = folder + "/one apart.png"
    try Data("apart".utf8).write(to: URL(filePath: apart))
    _ = try? fileDigests.digest(ofImage: "one apart.png", in: ImageFolder(folder))
    try fileDigests.save()
    for name in ["a deleted one.png", "a deleted damaged one.png"] {
      try FileManager.default.removeItem(atPath: before + "/" + name)
    }
    try FileManager.default.createDirectory(
      atPath: folder + "/other place", withIntermediateDirectories: true)
    try FileManager.default.moveItem(atPath: before, toPath: now)

    let again = FileDigestCache(path: folder + "/fileDigests.tsv", blobs: blobs)
    again.relocate(to: now)
    for name in ["a.png", "sub/b.png"] {
      #expect(again.file(of: Digest(hashing: name.utf8))?.path == "\(now)/\(name)")
    }
    #expect(again.file(of: Digest(hashing: "apart".utf8))?.path == apart)
    #expect(again.changedFiles() == [before + "/a deleted one.png"])
  }

  @Test("does not report a file as missing while it exists at its new path")
  func movedFile() throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let (before, now) = (folder + "/before.json", folder + "/now.json")
    let fileDigests = FileDigestCache(path: folder + "/fileDigests.tsv", blobs: blobs)
    try Data("{}".utf8).write(to: URL(filePath: before))
    _ = try fileDigests.digest(ofFile: before)
    try FileManager.default.moveItem(atPath: before, toPath: now)
    #expect(fileDigests.changedFiles() == [before])
    _ = try fileDigests.digest(ofFile: now)
    #expect(fileDigests.changedFiles() == [])
    try FileManager.default.removeItem(atPath: now)
    #expect(fileDigests.changedFiles() == [before, now])
  }

  @Test("writes its inventory at the next attempt if one has failed")
  func failedSave() throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let fileDigests = FileDigestCache(path: folder + "/later/inventory.tsv", blobs: blobs)
    try Data("one".utf8).write(to: URL(filePath: folder + "/one"))
    _ = try fileDigests.digest(ofFile: folder + "/one")
    #expect(throws: (any Error).self) { try fileDigests.save() }
    try FileManager.default.createDirectory(
      atPath: folder + "/later", withIntermediateDirectories: true)
    try fileDigests.save()
    #expect(FileDigestCache(path: folder + "/later/inventory.tsv", blobs: blobs).count == 1)
  }

  @Test("detects a torn, truncated or lost inventory, and checks its files again")
  func whole() throws {
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let saved = folder + "/fileDigests.tsv"
    #expect(!FileDigestCache(path: saved, blobs: blobs).isWhole)
    let fileDigests = FileDigestCache(path: saved, blobs: blobs)
    for name in ["one", "two", "three"] {
      try Data(name.utf8).write(to: URL(filePath: "\(folder)/\(name)"))
      _ = try fileDigests.digest(ofFile: "\(folder)/\(name)")
    }
    try fileDigests.save()
    #expect(FileDigestCache(path: saved, blobs: blobs).isWhole)
    let bytes = try Data(contentsOf: URL(filePath: saved))
    for length in 0..<bytes.count - 1 {
      try bytes.prefix(length).write(to: URL(filePath: saved))
      #expect(!FileDigestCache(path: saved, blobs: blobs).isWhole, "\(length) bytes")
    }
    // Simulate the loss of a line in the middle of the file.
    var lines = String(decoding: bytes, as: UTF8.self).split(separator: "\n")
    lines[1] = "\0\0\0"
    try Data((lines.joined(separator: "\n") + "\n").utf8).write(to: URL(filePath: saved))
    #expect(!FileDigestCache(path: saved, blobs: blobs).isWhole)
  }
}
