import Foundation

/// A file that is written under a temporary name and then renamed atomically: readers never see a
/// partial file, even after a power failure.
struct TemporaryFile: ~Copyable {
  let path: String
  private let handle: FileHandle

  init(path: String) throws {
    guard FileManager.default.createFile(atPath: path, contents: nil) else {
      throw CocoaError(.fileWriteUnknown, userInfo: [NSFilePathErrorKey: path])
    }
    let handle = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
    self.path = path
    self.handle = handle
  }

  /// Opens an existing file for appending.
  init(extending path: String) throws {
    let handle = try FileHandle(forWritingTo: URL(fileURLWithPath: path))
    try handle.seekToEnd()
    self.path = path
    self.handle = handle
  }

  func write(_ bytes: [UInt8]) throws { try handle.write(contentsOf: bytes) }

  /// Fills the empty file with another file's bytes. On file systems with reflinks, such as XFS and
  /// Btrfs, the two share their blocks until one is changed.
  func copy(from source: String) throws {
    let original = try FileHandle(forReadingFrom: URL(fileURLWithPath: source))
    defer { try? original.close() }
    let cloneRequest: UInt = 0x4004_9409  // FICLONE
    if ioctl(handle.fileDescriptor, cloneRequest, original.fileDescriptor) == 0 { return }
    while let chunk = try original.read(upToCount: chunkBytes), !chunk.isEmpty {
      try handle.write(contentsOf: chunk)
    }
  }

  /// Makes the bytes durable, then renames the file and makes its name durable.
  ///
  /// - Parameter isReadSoon: whether the system should keep the bytes in its page cache. If not,
  ///   the next write reuses that memory, which is much faster than using new memory.
  consuming func publish(as final: String, isReadSoon: Bool = true) throws {
    try handle.synchronize()
    if !isReadSoon { posix_fadvise(handle.fileDescriptor, 0, 0, Int32(POSIX_FADV_DONTNEED)) }
    try handle.close()
    try move(path, to: final)
  }

  consuming func discard() {
    try? handle.close()
    unlink(path)
  }
}

/// Renames a file durably, and creates the folder of its new name if necessary.
func move(_ path: String, to final: String) throws {
  let folder = (final as NSString).deletingLastPathComponent
  try makeFolder(folder)
  guard rename(path, final) == 0 else { throw posixError(final) }
  try synchronizeFolder(folder)
}

/// Calls fsync on a folder, which makes its entries durable.
package func synchronizeFolder(_ path: String) throws {
  let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
  guard descriptor >= 0 else { throw posixError(path) }
  defer { close(descriptor) }
  guard fsync(descriptor) == 0 else { throw posixError(path) }
}

/// Durably creates a data folder and its missing parents. Only the owner can read them, because
/// they hold instructions, images, answers and keys.
public func makeFolder(_ path: String) throws {
  if FileManager.default.fileExists(atPath: path) { return }
  // `deletingLastPathComponent` crashes on a path that is a single letter.
  let parent = String(path.reversed().drop { $0 == "/" }.drop { $0 != "/" }.reversed())
  if !parent.isEmpty { try makeFolder(parent) }
  guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw posixError(path) }
  try synchronizeFolder(parent.isEmpty ? "." : parent)
}

func posixError(_ path: String) -> any Error {
  let code = errno
  if code == ENOSPC || code == EDQUOT { return CocoaError(.fileWriteOutOfSpace) }
  return BlobError.io(path: path, reason: String(cString: strerror(code)))
}

/// A regular file that is open for reading. `FileHandle` takes several times as long for an image.
private struct OpenFile: ~Copyable {
  private let descriptor: Int32
  private let path: String
  private let size: Int64

  init(_ path: String) throws {
    // The file is opened without blocking, because the name may be that of a pipe.
    let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
    guard descriptor >= 0 else { throw posixError(path) }
    var status = stat()
    guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
      close(descriptor)
      throw BlobError.io(path: path, reason: "it is not a regular file")
    }
    self.descriptor = descriptor
    self.path = path
    size = Int64(status.st_size)
  }

  deinit { close(descriptor) }

  /// Fewer bytes only at the end of the file.
  func read(at offset: Int64, length: Int) throws -> [UInt8] {
    let wanted = max(0, min(length, Int(size - offset)))
    return try [UInt8](unsafeUninitializedCapacity: wanted) { bytes, count in
      while count < wanted, let start = bytes.baseAddress {
        let more = pread(descriptor, start + count, wanted - count, Int(offset) + count)
        if more == 0 { return }
        if more < 0, errno != EINTR { throw posixError(path) }
        count += max(0, more)
      }
    }
  }
}

/// Calls `body` with each chunk of the file, in order.
func forEachChunk(of path: String, _ body: ([UInt8]) throws -> Void) throws {
  let file = try OpenFile(path)
  var offset: Int64 = 0
  while case let chunk = try file.read(at: offset, length: chunkBytes), !chunk.isEmpty {
    try body(chunk)
    offset += Int64(chunk.count)
  }
}

/// Reads a byte range; the result may be shorter at the end of the file.
public func readFile(
  _ path: String, offset: Int64, length: Int
) throws(BlobError) -> [UInt8] {
  try naming(path) { try OpenFile(path).read(at: offset, length: length) }
}

/// Size in bytes of a regular file, following links; nil when there is none.
public func fileSize(_ path: String) -> Int64? {
  var status = stat()
  guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return nil }
  return Int64(status.st_size)
}

/// The free space on the file system that contains `path`; 0 if unknown.
public func freeBytes(at path: String) -> Int64 {
  (try? FileManager.default.attributesOfFileSystem(forPath: path)[.systemFreeSize] as? Int64) ?? 0
}
