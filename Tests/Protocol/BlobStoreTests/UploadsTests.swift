import ComdBlobStore
import ComdMessages
import Foundation
import TestSupport
import Testing

private let content = randomBytes(2 * chunkBytes + 5)
private let blob = Digest(hashing: content)

/// The uploads of workers, and the run's own blobs.
private final class Folders {
  let folder: TemporaryFolder
  let blobs: BlobFolder
  let uploads: Uploads

  init(in folder: TemporaryFolder? = nil) throws {
    self.folder = try folder ?? TemporaryFolder()
    blobs = try BlobFolder(path: self.folder.path("blobs"))
    uploads = Uploads(into: blobs)
  }

  func begin(
    _ blob: Digest = blob, size: Int64 = Int64(content.count), by worker: String = "w1",
    within bytesMax: Int64 = 1 << 30
  ) throws -> BlobWriter {
    try uploads.receive(blob, size: size, of: worker, within: bytesMax)
  }

  @discardableResult
  func upload(_ bytes: [UInt8], by worker: String = "w1", within bytesMax: Int64 = 1 << 30) throws
    -> Digest
  {
    let writer = try begin(
      Digest(hashing: bytes), size: Int64(bytes.count), by: worker, within: bytesMax)
    try writer.append(bytes)
    try writer.finish()
    return writer.digest
  }
}

@Suite("A blob that a worker uploads")
struct BlobWriterTests {
  @Test("is stored once it is complete and its digest matches")
  func arrives() throws {
    let folders = try Folders()
    let writer = try folders.begin()
    #expect(try !writer.resume())
    for start in stride(from: 0, to: content.count, by: 700_000) {
      #expect(writer.received == Int64(start))
      try writer.append(Array(content[start..<min(content.count, start + 700_000)]))
      #expect(!folders.uploads.has(blob, of: "w1"))
    }
    try writer.finish()
    #expect(folders.uploads.has(blob, of: "w1"))
    try folders.uploads.take([blob], from: "w1")
    #expect(try folders.blobs.read(blob) == content)
  }

  @Test("is rejected and cleaned up if its content or size is wrong")
  func mismatch() throws {
    let folders = try Folders()
    #expect(throws: BlobError.mismatch(expected: blob, found: Digest(hashing: [1, 2, 3]))) {
      let writer = try folders.begin(size: 3)
      try writer.append([1, 2, 3])
      try writer.finish()
    }
    let writer = try folders.begin(size: 3)
    #expect(writer.received == 0)
    #expect(throws: BlobError.self) { try writer.append([1, 2, 3, 4]) }
    #expect(throws: BlobError.self) { try writer.finish() }
    #expect(!folders.uploads.has(blob, of: "w1"))
  }

  @Test("resumes after a restart from the bytes on disk")
  func restart() throws {
    let folder = try TemporaryFolder()
    let half = Array(content.prefix(chunkBytes + 9))
    try Folders(in: folder).begin().append(half)
    let folders = try Folders(in: folder)
    let writer = try folders.begin()
    #expect(throws: BlobError.self) { try writer.append([1]) }
    while try writer.resume() {}
    #expect(writer.received == Int64(half.count))
    try writer.append(Array(content.dropFirst(half.count)))
    try writer.finish()
    #expect(folders.uploads.has(blob, of: "w1"))
  }
}

@Suite("The set of unreferenced uploads")
struct UploadsTests {
  @Test("has a per-worker limit that evicts the oldest, without affecting other workers")
  func limit() throws {
    let folders = try Folders()
    func bytes(_ number: Int) -> [UInt8] { Array(repeating: UInt8(number), count: 100) }
    let other = try folders.upload(bytes(0), by: "w2")
    var blobs: [Digest] = []
    for number in 1...5 {
      blobs.append(try folders.upload(bytes(number), within: 300))
      let path = folders.blobs.path + "/uploads/w1/\(blobs[number - 1].hex)"
      try FileManager.default.setAttributes(
        [.modificationDate: Date(timeIntervalSinceNow: Double(number) - 99)], ofItemAtPath: path)
    }
    #expect(blobs.map { folders.uploads.has($0, of: "w1") } == [false, false, true, true, true])
    #expect(folders.uploads.has(other, of: "w2") && !folders.uploads.has(other, of: "w1"))
  }

  @Test("keeps one unfinished blob per worker, and reserves some disk space")
  func unfinished() throws {
    let folders = try Folders()
    for number in 0..<3 {
      try folders.begin(Digest(hashing: [UInt8(number)]), size: 9).append([1])
    }
    let path = folders.blobs.path + "/uploads/w1"
    #expect(try FileManager.default.contentsOfDirectory(atPath: path).count == 1)
    #expect(throws: BlobError.diskFull(path: path)) {
      try folders.begin(size: 1 << 60, within: .max)
    }
  }

  @Test("is moved into the run atomically")
  func take() throws {
    let folders = try Folders()
    let (first, second) = (try folders.upload([1]), try folders.upload([2, 2]))
    let absent = Digest(hashing: [3])
    #expect(throws: BlobError.missing(absent)) {
      try folders.uploads.take([first, absent], from: "w1")
    }
    #expect(throws: BlobError.missing(first)) { try folders.uploads.take([first], from: "w2") }
    #expect(throws: BlobError.tooLarge(second, bytes: 3, limit: 2)) {
      try folders.uploads.take([first, second], from: "w1", within: 2)
    }
    #expect(!folders.blobs.has(first) && !folders.blobs.has(second))
    // Identical checkpoint shards share one blob, and unchanged ones are already stored.
    try folders.uploads.take([first, first], from: "w1")
    try folders.uploads.take([first, second], from: "w1")
    #expect(try folders.blobs.read(first) == [1] && folders.blobs.read(second) == [2, 2])
    #expect(folders.uploads.has(first, of: "w2"))
  }

  @Test("is accepted as a model when all its files are present with the expected sizes")
  func model() throws {
    let folders = try Folders()
    func manifest(size: Int64) throws -> [UInt8] {
      try ModelManifest(files: [.init(path: "a", size: size, sha256: Digest(hashing: [1, 1]))])
        .canonicalBytes
    }
    let model = try folders.upload(manifest(size: 2))
    #expect(throws: BlobError.self) { try folders.uploads.take(model: model, from: "w1") }
    try folders.upload([1, 1])
    let other = try folders.upload(manifest(size: 3))
    #expect(throws: BlobError.self) { try folders.uploads.take(model: other, from: "w1") }
    let noManifest = try folders.upload([5])
    #expect(throws: BlobError.self) { try folders.uploads.take(model: noManifest, from: "w1") }
    try folders.uploads.take(model: model, from: "w1")
    #expect(folders.blobs.has(model) && folders.blobs.has(Digest(hashing: [1, 1])))
    #expect(!folders.blobs.has(other))
  }
}
