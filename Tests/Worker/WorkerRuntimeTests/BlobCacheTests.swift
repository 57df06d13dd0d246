import ComdBlobStore
import ComdMessages
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdWorkerRuntime

private let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

@Suite("A worker's cache")
struct BlobCacheTests {
  /// A hundred bytes that are distinct for each number.
  private func bytes(_ number: Int) -> [UInt8] {
    Array(repeating: UInt8(number), count: 100)
  }

  @Test("evicts the least recently used blobs when it is full, and a tenth more")
  func leastRecentlyUsed() throws {
    let folder = try TemporaryFolder()
    let cache = try BlobCache(path: folder.path, bytesMax: 1000, log: silent)
    let blobs = try (0..<10).map { try cache.put(bytes($0)) }
    #expect(blobs.allSatisfy(cache.has))
    _ = try cache.read(blobs[0])
    let last = try cache.put(bytes(10))
    #expect(blobs.map(cache.has) == [true, false, false] + Array(repeating: true, count: 7))
    #expect(cache.has(last))
  }

  @Test("links a shared file without touching it, and drops it once it is overwritten")
  func shared() throws {
    let folder = try TemporaryFolder()
    let (file, blob) = (folder.path("model"), Digest(hashing: bytes(1)))
    let (manager, old) = (FileManager.default, Date(timeIntervalSince1970: 1_000))
    try Data(bytes(1)).write(to: URL(filePath: file))
    try manager.setAttributes([.modificationDate: old], ofItemAtPath: file)
    let cache = try BlobCache(path: folder.path("own"), shared: folder.path("shared"), log: silent)
    #expect(!cache.link(blob))
    BlobFolder(reading: folder.path("shared")).link(file, as: blob)
    #expect(try cache.link(blob) && cache.read(blob) == bytes(1))
    let attributes = try manager.attributesOfItem(atPath: file)
    #expect(attributes[.modificationDate] as? Date == old)
    #expect(
      (attributes[.referenceCount] as? NSNumber)?.intValue ?? attributes[.referenceCount] as? Int
        == 3)

    try FileHandle(forWritingTo: URL(filePath: file)).write(contentsOf: bytes(2))
    cache.folder.removeIfChanged(blob)
    #expect(!cache.has(blob) && !cache.link(blob) && manager.fileExists(atPath: file))
  }

  @Test("keeps pinned blobs until they are unpinned, even above the limit")
  func pinned() throws {
    let folder = try TemporaryFolder()
    let cache = try BlobCache(path: folder.path, bytesMax: 250, log: silent)
    let names = (0..<3).map { Digest(hashing: bytes($0)) }
    do {
      // A blob can be pinned before it is cached.
      let pin = cache.pin(names)
      for number in 0..<3 { _ = try cache.put(bytes(number)) }
      #expect(names.allSatisfy(cache.has))
      withExtendedLifetime(pin) {}
    }
    _ = try cache.put(bytes(3))
    #expect(names.filter(cache.has).count <= 1)
  }

  @Test("rejects a blob larger than its limit, and suggests a fix")
  func tooLarge() throws {
    let folder = try TemporaryFolder()
    let cache = try BlobCache(path: folder.path, bytesMax: 99, log: silent)
    let error = #expect(throws: BlobTransferError.self) { try cache.put(bytes(1)) }
    #expect("\(error!)".contains("--cache"))
    let other = try TemporaryFolder()
    try Data(bytes(1)).write(to: URL(filePath: other.path + "/file"))
    #expect(throws: BlobTransferError.self) { try cache.put(file: other.path + "/file") }
    #expect(try cache.folder.contents().isEmpty)
  }

  @Test("keeps the LRU order across a restart, and respects a lowered limit")
  func restart() throws {
    let folder = try TemporaryFolder()
    let blobs: [Digest]
    do {
      let cache = try BlobCache(path: folder.path, bytesMax: 1000, log: silent)
      blobs = try (0..<5).map { try cache.put(bytes($0)) }
      for (age, blob) in blobs.enumerated() {
        try FileManager.default.setAttributes(
          [.modificationDate: Date(timeIntervalSinceNow: -Double(1000 * (age + 1)))],
          ofItemAtPath: cache.folder.path(blob))
      }
      cache.use(blobs[4])
    }
    let cache = try BlobCache(path: folder.path, bytesMax: 300, log: silent)
    #expect(blobs.map(cache.has) == [true, false, false, false, true])
  }

  @Test("counts a partly downloaded blob, and serves its chunks to other workers")
  func arriving() throws {
    let folder = try TemporaryFolder()
    let cache = try BlobCache(path: folder.path, bytesMax: Int64(3 * chunkBytes), log: silent)
    let other = try cache.put(bytes(1))
    let content = [UInt8](repeating: 7, count: 2 * chunkBytes + 3)
    let blob = Digest(hashing: content)
    let file = try folder.write("elsewhere/file", content)
    let partial = try cache.begin(blob, try ChunkList.reading(file).chunks)
    #expect(cache.survey(blob)?.count == 0 && cache.has(other))
    try partial.put(Array(content[..<chunkBytes]), as: 0)
    #expect(cache.survey(blob)?.count == 1)
    #expect(try cache.read(blob, offset: 5, length: 2)?.bytes == [7, 7])
    #expect(try cache.read(blob, offset: Int64(chunkBytes), length: 2) == nil)
    // The partial blob counts towards the limit, so adding one more evicts the other blob.
    _ = try cache.put([UInt8](repeating: 8, count: chunkBytes))
    #expect(!cache.has(other))
    for chunk in 1...2 {
      let (offset, length) = partial.chunks.range(chunk)
      try partial.put(Array(content[Int(offset)..<(Int(offset) + length)]), as: chunk)
    }
    try cache.finish(partial)
    #expect(cache.survey(blob)?.isWhole == true && cache.largest(9) == [blob])
  }
}
