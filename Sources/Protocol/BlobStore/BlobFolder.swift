public import ComdMessages
import Foundation

/// Content-addressed files, named by their SHA-256: images, models, datasets, checkpoints.
///
/// A blob is stored as `<path>/ab/ab12…`. It is written to a temporary file, made durable and then
/// renamed, so an existing name always has complete content. Only one process at a time may write
/// to a folder; its owner holds a lock.
public struct BlobFolder: Sendable {
  public let path: String
  private var temporary: String { path + "/incoming" }

  /// Creates the folder if necessary and cleans up interrupted writes. Partial blobs modified in
  /// the last day are kept, because their transfer can be resumed.
  public init(path: String) throws(BlobError) {
    self.path = path
    try naming(path) {
      try makeFolder(temporary)
      for name in try FileManager.default.contentsOfDirectory(atPath: temporary) {
        let file = temporary + "/" + name
        let changed =
          try FileManager.default.attributesOfItem(atPath: file)[.modificationDate] as? Date
        if name.hasSuffix(PartialBlob.suffix), let changed, changed.timeIntervalSinceNow > -86_400 {
          continue
        }
        try FileManager.default.removeItem(atPath: file)
      }
    }
  }

  /// Opens a folder only for reading; another process may be writing to it.
  public init(reading path: String) { self.path = path }

  /// All blobs with their sizes, least recently used first, as recorded by `touch`.
  public func contents() throws(BlobError) -> [(blob: Digest, size: Int64)] {
    var found: [(blob: Digest, size: Int64, used: Date)] = []
    let keys: Set<URLResourceKey> = [.fileSizeKey, .contentModificationDateKey]
    try naming(path) {
      let files = FileManager.default.enumerator(
        at: URL(filePath: path), includingPropertiesForKeys: Array(keys))
      while let file = files?.nextObject() as? URL {
        guard let blob = Digest(hex: file.lastPathComponent) else { continue }
        let values = try file.resourceValues(forKeys: keys)
        found.append(
          (blob, Int64(values.fileSize ?? 0), values.contentModificationDate ?? .distantPast))
      }
    }
    return found.sorted { ($0.used, $0.blob) < ($1.used, $1.blob) }.map { ($0.blob, $0.size) }
  }

  /// Updates a blob's last-used time on disk; does nothing if the blob is absent or linked.
  public func touch(_ digest: Digest) {
    if !isLinked(digest) { utimensat(AT_FDCWD, path(digest), nil, AT_SYMLINK_NOFOLLOW) }
  }

  /// Makes a file a blob without copying it, if the file system allows a hard link. Its owner may
  /// still overwrite it: see `removeIfChanged`.
  public func link(_ file: String, as digest: Digest) {
    try? makeFolder("\(path)/\(digest.hex.prefix(2))")
    linkat(AT_FDCWD, file, AT_FDCWD, path(digest), AT_SYMLINK_FOLLOW)
  }

  /// Removes a blob whose content no longer has its digest, because the file is damaged or its
  /// owner has overwritten it. It reads the whole file.
  ///
  /// - Returns: whether it has removed the blob.
  @discardableResult
  public func removeIfChanged(_ digest: Digest) -> Bool {
    (try? Digest(ofFile: path(digest))) != digest && unlink(path(digest)) == 0
  }

  private func isLinked(_ digest: Digest) -> Bool {
    var status = stat()
    return stat(path(digest), &status) == 0 && status.st_nlink > 1
  }

  public func path(_ digest: Digest) -> String {
    let name = digest.hex
    return "\(path)/\(name.prefix(2))/\(name)"
  }

  public func has(_ digest: Digest) -> Bool { size(digest) != nil }

  public func size(_ digest: Digest) -> Int64? { fileSize(path(digest)) }

  /// Stores the bytes; they are durable on return.
  @discardableResult
  public func put(_ bytes: [UInt8]) throws(BlobError) -> Digest {
    let digest = Digest(hashing: bytes)
    if has(digest) { return digest }
    return try naming(path(digest)) {
      try store { file in
        try file.write(bytes)
        return digest
      }
    }
  }

  /// Stores a copy of a file, which is read only once; the copy is durable on return.
  @discardableResult
  public func put(file: String) throws(BlobError) -> Digest {
    try naming(file) {
      try store { copy in
        var hash = IncrementalHash()
        try forEachChunk(of: file) { chunk in
          hash.update(chunk)
          try copy.write(chunk)
        }
        return hash.finish()
      }
    }
  }

  /// - Parameter write: fills a temporary file, and returns the digest of its content.
  private func store(_ write: (borrowing TemporaryFile) throws -> Digest) throws -> Digest {
    let name = temporary + "/" + UUID().uuidString
    defer { unlink(name) }
    let file = try TemporaryFile(path: name)
    let digest = try write(file)
    if has(digest) { return digest }
    try file.publish(as: path(digest))
    return digest
  }

  /// The whole blob, verified against its digest.
  public func read(_ digest: Digest) throws(BlobError) -> [UInt8] {
    guard let size = size(digest) else { throw .missing(digest) }
    let bytes = try read(digest, offset: 0, length: Int(size))
    guard Digest(hashing: bytes) == digest else { throw quarantined(digest) }
    return bytes
  }

  /// Reads a byte range without verifying it; the result may be shorter at the end of the blob.
  public func read(
    _ digest: Digest, offset: Int64, length: Int
  ) throws(BlobError) -> [UInt8] {
    precondition(offset >= 0 && length >= 0, "a range within a blob expected")
    guard has(digest) else { throw .missing(digest) }
    return try readFile(path(digest), offset: offset, length: length)
  }

  private func quarantined(_ digest: Digest) -> BlobError {
    let path = path(digest)
    rename(path, path + ".corrupt")
    return .corrupt(digest, path: path)
  }

  public func remove(_ digest: Digest) throws(BlobError) {
    let path = path(digest)
    try naming(path) {
      guard unlink(path) == 0 || errno == ENOENT else { throw posixError(path) }
    }
  }

  /// Starts or resumes receiving a blob whose chunks arrive in any order.
  public func receive(_ digest: Digest, in chunks: ChunkList) throws(BlobError) -> PartialBlob {
    let temporary = "\(temporary)/\(digest.hex)\(PartialBlob.suffix)"
    return try naming(temporary) {
      try PartialBlob(digest: digest, chunks: chunks, temporary: temporary, final: path(digest))
    }
  }

  /// How the files of a model's folder refer to the blobs.
  public enum Layout: Sendable {
    /// Copies, which the user may edit. Never hard links: an edit would change the blob too.
    case files
    /// Symbolic links, which break when the blobs are deleted.
    case references
  }

  /// Creates a folder with a model's files.
  ///
  /// - Throws: `BlobError.taken` if the layout is `files` and a different file is in the way. A
  ///   folder of `references` is replaced unless all its files exist with the expected sizes.
  public func materialize(
    _ manifest: ModelManifest, at folder: String, as layout: Layout = .files
  ) throws(BlobError) {
    let new = folder + ".new"
    try naming(folder) {
      if layout == .files, isThere(folder) { return try complete(folder, with: manifest) }
      if manifest.files.allSatisfy({ fileSize(folder + "/" + $0.path) == $0.size }) { return }
      let files = FileManager.default
      if files.fileExists(atPath: new) { try files.removeItem(atPath: new) }
      try makeFolder(new)
      for file in manifest.files { try add(file, to: new, as: layout) }
      if files.fileExists(atPath: folder) { try files.removeItem(atPath: folder) }
      guard rename(new, folder) == 0 else { throw posixError(folder) }
    }
  }

  /// Adds a model's missing files to a folder that may also contain the user's files.
  private func complete(_ folder: String, with manifest: ModelManifest) throws {
    let missing = try manifest.files.filter { file in
      let target = folder + "/" + file.path
      if !isThere(target) { return true }
      guard fileSize(target) == file.size, try Digest(ofFile: target) == file.sha256 else {
        throw BlobError.taken(path: target)
      }
      return false
    }
    for file in missing { try add(file, to: folder, as: .files) }
  }

  private func add(_ file: ModelManifest.File, to folder: String, as layout: Layout) throws {
    guard has(file.sha256) else { throw BlobError.missing(file.sha256) }
    let target = folder + "/" + file.path
    try makeFolder((target as NSString).deletingLastPathComponent)
    switch layout {
    case .references:
      let blob = URL(filePath: path(file.sha256)).standardizedFileURL.path
      try FileManager.default.createSymbolicLink(atPath: target, withDestinationPath: blob)
    case .files: try copy(file.sha256, to: target)
    }
  }

  /// Uses a temporary name: an interrupted copy would look like a user's file.
  private func copy(_ blob: Digest, to target: String) throws {
    let temporary = "\(target).\(UUID().uuidString)"
    defer { unlink(temporary) }
    let file = try TemporaryFile(path: temporary)
    try file.copy(from: path(blob))
    // In someone else's folder, a blob may be a link to a private file.
    guard try Digest(ofFile: temporary) == blob else { throw quarantined(blob) }
    try file.publish(as: target, isReadSoon: false)
  }
}
