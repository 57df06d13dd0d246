import Foundation

/// Why a file cannot be opened.
enum FileFailure: Error, CustomStringConvertible {
  case missing
  /// The path is not a regular file, or the system refuses access.
  case other(String)

  var description: String {
    switch self {
    case .missing: "there is no such file"
    case .other(let reason): reason
    }
  }
}

/// Checks that a path leads to a regular file, following symbolic links. Opening a pipe or a device
/// could block forever.
func checkFile(_ path: String) throws(FileFailure) {
  var status = stat()
  guard stat(path, &status) == 0 else {
    if errno == ENOENT || errno == ENOTDIR { throw .missing }
    throw .other(String(cString: strerror(errno)))
  }
  switch status.st_mode & S_IFMT {
  case S_IFREG: return
  case S_IFDIR: throw .other("it is a folder, not a file")
  default: throw .other("it is a pipe, socket or device; save its content as a file, and name that")
  }
}

func openFile(_ path: String) throws(FileFailure) -> FileHandle {
  try checkFile(path)
  do {
    return try FileHandle(forReadingFrom: URL(filePath: path))
  } catch {
    throw .other(reason(error))
  }
}

/// The system's error message about a file.
func reason(_ error: any Error) -> String {
  (error as NSError).localizedDescription
}
