import ComdBlobStore
package import ComdFormats
package import ComdKernels
import ComdMessages
import ComdPlatform
import ComdTransformer
import Foundation

/// A disk cache for the outputs of frozen vision towers. It outlasts a restart, and several
/// processes may share it.
///
/// Each output has a file: a checksum, then the values, in bf16 if that is exact. When the limit is
/// reached, nothing more is added: a run cycles through its images, so LRU eviction would remove
/// each entry just before it is needed. On a read or write error, the features are recomputed.
package final class FeatureFiles: TowerCache {
  private let folder: String
  private let kernelSet: String
  private let bytesMax: Int64
  /// Nothing is added while the disk has less free space.
  private let freeBytesMin: Int64
  /// The total size of the files that were here at the start, and of those that this process has
  /// added.
  private let bytes: Mutex<Int64>

  /// - Parameter bytesMax: if nil, a quarter of the free disk space, as long as half of it stays
  ///   free.
  package init(folder: String, kernelSet: String, bytesMax: Int64?) {
    try? makeFolder(folder)
    let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
    let here = names.reduce(0) { $0 + (fileSize(folder + "/" + $1) ?? 0) }
    let free = freeBytes(at: folder) + here
    self.folder = folder
    self.kernelSet = kernelSet
    self.bytesMax = bytesMax ?? free / 4
    freeBytesMin = bytesMax == nil ? free / 2 : 0
    bytes = Mutex(here)
  }

  /// Leaves files of other names, which may be the user's.
  func removeAll() {
    let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
    for name in names where Digest(hex: name) != nil { unlink(folder + "/" + name) }
    rmdir(folder)
  }

  package func digest(of weights: [Float]) -> [UInt8] {
    var hash = IncrementalHash()
    weights.withUnsafeBytes { hash.update($0) }
    return hash.finish().bytes
  }

  package func fill(_ output: FloatBuffer, tower: String, image: PixelValues, compute: () -> Void) {
    let key = Digest(
      hashing: digest(of: image.values)
        + "\(image.height) \(image.width) \(kernelSet) \(tower)".utf8)
    let file = URL(filePath: folder + "/" + key.hex)
    // Only a regular file has a size. A pipe in someone else's run would block.
    if fileSize(file.path) != nil, let data = try? Data(contentsOf: file), read(data, into: output)
    {
      return
    }
    compute()
    let isExact = (0..<output.count).allSatisfy { output[$0].bitPattern & 0xFFFF == 0 }
    let values = (isExact ? packBF16(output) : output).withUnsafeMutableBufferPointer {
      Data(buffer: $0).prefix((isExact ? 2 : 4) * output.count)
    }
    let size = Int64(8 + values.count)
    guard freeBytes(at: folder) >= freeBytesMin, bytes.withLock({ $0 + size <= bytesMax }),
      (try? (checksum(output) + values).write(to: file, options: .atomic)) != nil
    else { return }
    bytes.withLock { $0 += size }
  }

  /// False for a file that is damaged.
  private func read(_ data: Data, into output: FloatBuffer) -> Bool {
    let values = data.dropFirst(8)
    switch values.count {
    case 2 * output.count: output.copy(from: values.withUnsafeBytes { FloatBuffer(bf16: $0) })
    case 4 * output.count: _ = output.withUnsafeMutableBufferPointer { values.copyBytes(to: $0) }
    default: return false
    }
    return checksum(output) == data.prefix(8)
  }

  private func checksum(_ values: FloatBuffer) -> Data {
    var checksum = Checksum()
    checksum.take(values)
    return withUnsafeBytes(of: checksum.value) { Data($0) }
  }
}
