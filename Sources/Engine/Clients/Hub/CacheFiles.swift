import ComdBlobStore
import Foundation

// Other users may share the cache, so everything in it is created with the user's umask, also
// during a run, whose own files are private.

/// Follows links; nil if there is no file.
func size(of path: String) -> Int? {
  var status = stat()
  return unsafe stat(path, &status) == 0 ? status.st_size : nil
}

func makeParent(of path: String) throws {
  let parent = URL(filePath: path).deletingLastPathComponent()
  try withUserUmask {
    try FileManager.default.createDirectory(at: parent, withIntermediateDirectories: true)
  }
}

/// Creates or replaces a file atomically.
func write(_ data: Data, to path: String) throws {
  let temporary = "\(path).\(UUID().uuidString).tmp"
  defer { unsafe unlink(temporary) }
  try openCacheFile(temporary, O_WRONLY).write(contentsOf: data)
  guard unsafe rename(temporary, path) == 0 else { throw lastError() }
}

/// Opens a file, creating it and its folder if necessary. Does not follow a link.
func openCacheFile(_ path: String, _ flags: Int32) throws -> FileHandle {
  try makeParent(of: path)
  return try withUserUmask {
    let descriptor = unsafe open(path, flags | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o666)
    guard descriptor >= 0 else { throw lastError() }
    return FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
  }
}

func lastError() -> POSIXError { POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO) }
