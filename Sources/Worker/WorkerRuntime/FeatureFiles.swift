import Domain
import Formats
import Foundation
import BlobStore
import Kernels
import Locks
import Transformer

/// A disk cache for the outputs of frozen vision towers, which lasts as long as the process.
///
/// Each tower has an unlinked file, so nothing is left after a crash. When the limit is reached,
/// nothing more is added: a run cycles through its images, so LRU eviction would remove each entry
/// just before it is needed. On a read or write error, the features are recomputed.
final class FeatureFiles: TowerCache {
  private struct Entry {
    var offset: UInt64
    var checksum: UInt64
  }

  private struct Tower {
    var identity: String
    var file: FileHandle
    var bytes: UInt64 = 0
    var entries: [Digest: Entry] = [:]
  }

  private let folder: String
  private let bytesMax: UInt64
  /// Nothing is added while the disk has less free space: other workers may share it.
  private let freeBytesMin: Int64
  /// Most recently used last.
  private let towers = Mutex<[Tower]>([])

  /// One for each role of a model.
  private static let towersMax = ModelRole.allCases.count

  /// - Parameter bytesMax: if nil, a tenth of the free disk space, as long as half of it stays
  ///   free.
  init(folder: String, bytesMax: Int64?) {
    let free = freeBytes(at: folder)
    self.folder = folder
    self.bytesMax = UInt64(clamping: bytesMax ?? free / 10)
    freeBytesMin = bytesMax == nil ? free / 2 : 0
  }

  func digest(of weights: [Float]) -> [UInt8] {
    var hash = IncrementalHash()
    weights.withUnsafeBytes { hash.update($0) }
    return hash.finish().bytes
  }

  func fill(_ output: FloatBuffer, tower: String, image: PixelValues, compute: () -> Void) {
    let key = Digest(
      hashing: digest(of: image.values) + "\(image.height) \(image.width)".utf8)
    if (try? read(key, of: tower, into: output)) == true { return }
    compute()
    try? keep(output, key, of: tower)
  }

  private func read(_ key: Digest, of identity: String, into output: FloatBuffer) throws -> Bool {
    try towers.withLock { towers in
      guard let place = towers.firstIndex(where: { $0.identity == identity }) else { return false }
      towers.append(towers.remove(at: place))
      guard let tower = towers.last, let entry = tower.entries[key] else { return false }
      try tower.file.seek(toOffset: entry.offset)
      let bytes = try tower.file.read(upToCount: 4 * output.count) ?? Data()
      let count = output.withUnsafeMutableBufferPointer { bytes.copyBytes(to: $0) }
      return count == 4 * output.count && checksum(output) == entry.checksum
    }
  }

  private func keep(_ output: FloatBuffer, _ key: Digest, of identity: String) throws {
    try towers.withLock { towers in
      if !towers.contains(where: { $0.identity == identity }) {
        if towers.count == Self.towersMax { towers.removeFirst() }
        towers.append(Tower(identity: identity, file: try unnamedFile()))
      }
      let size = UInt64(4 * output.count)
      guard let place = towers.firstIndex(where: { $0.identity == identity }),
        towers.reduce(size, { $0 + $1.bytes }) <= bytesMax, freeBytes(at: folder) >= freeBytesMin
      else { return }
      let (file, offset) = (towers[place].file, towers[place].bytes)
      try file.seek(toOffset: offset)
      try file.write(contentsOf: output.withUnsafeMutableBufferPointer { Data(buffer: $0) })
      towers[place].entries[key] = Entry(offset: offset, checksum: checksum(output))
      towers[place].bytes += size
    }
  }

  private func unnamedFile() throws -> FileHandle {
    var path = Array("\(folder)/features-XXXXXX".utf8CString)
    let descriptor = mkstemp(&path)
    guard descriptor >= 0 else { throw CocoaError(.fileWriteUnknown) }
    unlink(path)
    _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
    return FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
  }

  private func checksum(_ values: FloatBuffer) -> UInt64 {
    var checksum = Checksum()
    checksum.take(values)
    return checksum.value
  }
}
