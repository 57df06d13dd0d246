public import ComdMessages
import ComdPlatform
import Foundation

/// Blobs that workers have uploaded but that the run does not reference yet.
///
/// Each worker has its own folder, `<blobs>/uploads/<worker>`, so it cannot corrupt another
/// worker's upload, even of the same blob. `take` moves a blob into the run's blob store.
public final class Uploads: Sendable {
  private let blobs: BlobFolder
  /// Held while files are moved or removed, so that a set of blobs is taken atomically.
  private let lock = Mutex(())

  /// Disk space reserved for the rest of the run, such as its database.
  package static let reservedBytes: Int64 = 256 << 20
  /// Bounded because manifests are read into memory.
  private static let manifestBytesMax: Int64 = 16 << 20

  public init(into blobs: BlobFolder) { self.blobs = blobs }

  private func folder(_ worker: String) -> String { "\(blobs.path)/uploads/\(worker)" }

  private func place(_ blob: Digest, _ worker: String) -> String {
    folder(worker) + "/" + blob.hex
  }

  /// The path of a blob that is in the run's store or was uploaded by this worker.
  private func path(_ blob: Digest, _ worker: String) -> String? {
    [blobs.path(blob), place(blob, worker)].first { fileSize($0) != nil }
  }

  /// Whether the blob is already available, so that this worker can skip the upload.
  public func has(_ blob: Digest, of worker: String) -> Bool { path(blob, worker) != nil }

  /// Starts or resumes an upload, and removes this worker's other unfinished uploads.
  ///
  /// - Parameter bytesMax: the size limit of the worker's folder; beyond it, the oldest blobs are
  ///   evicted.
  /// - Throws: `BlobError.diskFull` if too little disk space would be left.
  public func receive(
    _ blob: Digest, size: Int64, of worker: String, within bytesMax: Int64
  ) throws(BlobError) -> BlobWriter {
    let folder = folder(worker)
    let final = place(blob, worker)
    return try naming(folder) {
      try makeFolder(folder)
      let temporary = final + PartialBlob.suffix
      try lock.withLock { _ in
        try makeRoom(for: size, in: folder, within: bytesMax, keep: temporary)
      }
      let missing = size - (fileSize(temporary) ?? 0)
      var system = statvfs()
      guard statvfs(folder, &system) == 0 else { throw posixError(folder) }
      let free = Int64(clamping: system.f_bavail) * Int64(clamping: system.f_frsize)
      if free - missing < Self.reservedBytes { throw BlobError.diskFull(path: folder) }
      return try BlobWriter(digest: blob, size: size, temporary: temporary, final: final)
    }
  }

  private func makeRoom(
    for size: Int64, in folder: String, within bytesMax: Int64, keep temporary: String
  ) throws {
    var files: [(path: String, size: Int64, changed: Date)] = []
    for name in try FileManager.default.contentsOfDirectory(atPath: folder) {
      let path = folder + "/" + name
      if path == temporary { continue }
      let values = try FileManager.default.attributesOfItem(atPath: path)
      files.append(
        (path, fileSize(path) ?? 0, values[.modificationDate] as? Date ?? .distantPast))
    }
    files.sort { ($0.changed, $0.path) < ($1.changed, $1.path) }
    var used = files.reduce(0) { $0 + $1.size }
    for file in files where used > bytesMax - size || file.path.hasSuffix(PartialBlob.suffix) {
      unlink(file.path)
      used -= file.size
    }
  }

  /// Moves this worker's uploaded blobs into the run's store, unless they are already there.
  ///
  /// - Parameter bytesMax: the maximum total size of the blobs.
  /// - Throws: `BlobError.missing` or `.tooLarge`, in which case nothing is moved.
  public func take(
    _ wanted: [Digest], from worker: String, within bytesMax: Int64 = .max
  ) throws(BlobError) {
    try lock.withLock { _ throws(BlobError) in
      var bytes: Int64 = 0
      for blob in wanted {
        guard let size = path(blob, worker).flatMap(fileSize) else { throw .missing(blob) }
        bytes += size
        if bytes > bytesMax { throw .tooLarge(blob, bytes: bytes, limit: bytesMax) }
      }
      for blob in wanted where !blobs.has(blob) {
        try naming(blobs.path(blob)) { try move(place(blob, worker), to: blobs.path(blob)) }
      }
    }
  }

  /// Moves a model: its manifest and the files listed in it.
  public func take(model: Digest, from worker: String) throws(BlobError) {
    guard let path = path(model, worker), let size = fileSize(path) else { throw .missing(model) }
    guard size <= Self.manifestBytesMax else {
      throw .tooLarge(model, bytes: size, limit: Self.manifestBytesMax)
    }
    let manifest: ModelManifest
    do {
      manifest = try ModelManifest(parsing: readFile(path, offset: 0, length: Int(size)))
    } catch {
      throw .io(path: path, reason: "\(error)")
    }
    for file in manifest.files where self.path(file.sha256, worker).flatMap(fileSize) != file.size {
      throw .missing(file.sha256)
    }
    try take(manifest.files.map(\.sha256) + [model], from: worker)
  }

  /// Removes all unreferenced uploads at the end of a run.
  public func removeAll() { try? FileManager.default.removeItem(atPath: "\(blobs.path)/uploads") }
}

/// A blob whose bytes arrive in order. It is complete when its SHA-256 has been verified.
///
/// An interrupted transfer leaves its partial file on disk. After a restart, `resume` rehashes it.
public final class BlobWriter {
  public let digest: Digest
  public let size: Int64
  /// Bytes received and hashed so far: the offset of the next chunk.
  public private(set) var received: Int64 = 0
  /// The size of the partial file found on disk at the start.
  private let kept: Int64
  private var file: TemporaryFile?
  private var hash = IncrementalHash()
  private let final: String

  init(digest: Digest, size: Int64, temporary: String, final: String) throws {
    self.digest = digest
    self.size = size
    self.final = final
    if let kept = fileSize(temporary), kept <= size {
      self.kept = kept
      file = try TemporaryFile(extending: temporary)
    } else {
      kept = 0
      file = try TemporaryFile(path: temporary)
    }
  }

  /// Hashes the next chunk of the partial file found on disk.
  /// - Returns: whether more remains; call repeatedly until false.
  public func resume() throws(BlobError) -> Bool {
    guard received < kept, let path = file?.path else { return false }
    let chunk = try readFile(path, offset: received, length: chunkBytes)
    if chunk.isEmpty { throw .io(path: path, reason: "file was truncated") }
    hash.update(chunk)
    received += Int64(chunk.count)
    return received < kept
  }

  public func append(_ chunk: [UInt8]) throws(BlobError) {
    guard received >= kept, Int64(chunk.count) <= size - received, file != nil else {
      throw .chunk(digest, bytes: chunk.count, received: received, size: size)
    }
    try naming(final) { try file?.write(chunk) }
    hash.update(chunk)
    received += Int64(chunk.count)
  }

  /// Checks the SHA-256 of the whole blob, then stores it durably under its name.
  public func finish() throws(BlobError) {
    guard received == size, let whole = file.take() else {
      throw .chunk(digest, bytes: 0, received: received, size: size)
    }
    let found = hash.finish()
    guard found == digest else {
      whole.discard()
      throw .mismatch(expected: digest, found: found)
    }
    do {
      // Large blobs are checkpoints and models, which are written far more often than read.
      try whole.publish(as: final, isReadSoon: size < chunkBytes)
    } catch {
      try naming(final) { throw error }
    }
  }

  /// Cancels the transfer and deletes the partial file.
  public func abandon() {
    guard let part = file.take() else { return }
    part.discard()
  }
}
