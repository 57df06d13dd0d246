import ComdBlobStore
import ComdMessages
import ComdPlatform
import Foundation

/// The chunk lists of blobs that workers fetch from each other, stored in `RUN/pieces`. Lists for
/// the user's models are built during hashing, the others on first request.
///
/// Runs on its own thread: reading a model of several gigabytes takes seconds.
actor ChunkLists {
  private let executor = ThreadExecutor(label: "chunk lists")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private let folder: String
  /// The most recently loaded lists, newest last.
  private var known: [(blob: Digest, chunks: ChunkList)] = []
  private static let knownMax = 64

  init(folder: String) { self.folder = folder }

  /// - Parameter path: the file that contains the blob.
  /// - Throws: `BlobError`; `.corrupt` when the file no longer has the blob's digest.
  func list(of blob: Digest, size: Int64, at path: String) throws(BlobError) -> ChunkList {
    if let list = known.first(where: { $0.blob == blob })?.chunks { return list }
    let list: ChunkList
    if let kept = read("\(folder)/\(blob.hex)", size: size) {
      list = kept
    } else {
      let (made, found) = try ChunkList.reading(path)
      guard found == blob else { throw .corrupt(blob, path: path) }
      list = made
      Self.write(list, of: blob, into: folder)
    }
    known.append((blob, list))
    if known.count > Self.knownMax { known.removeFirst() }
    return list
  }

  /// Hashes a file and stores its chunk list in the folder, so that the file is read only once.
  static func digest(ofFile path: String, keepingListIn folder: String) throws -> Digest {
    let (list, blob) = try ChunkList.reading(path)
    if list.count > 1 { write(list, of: blob, into: folder) }
    return blob
  }

  /// A stored list ends with the digest of its content; a corrupt list is rebuilt.
  private func read(_ file: String, size: Int64) -> ChunkList? {
    guard let bytes = FileManager.default.contents(atPath: file), bytes.count > 32,
      Digest(bytes: bytes.suffix(32)) == Digest(hashing: bytes.dropLast(32))
    else { return nil }
    return ChunkList(size: size, bytes: Array(bytes.dropLast(32)))
  }

  /// Ignores errors: a list that cannot be stored is rebuilt after a restart.
  private static func write(_ list: ChunkList, of blob: Digest, into folder: String) {
    let bytes = list.bytes
    try? FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    try? Data(bytes + Digest(hashing: bytes).bytes).write(
      to: URL(filePath: "\(folder)/\(blob.hex)"), options: .atomic)
  }
}
