import Foundation

/// What `claim` does to the umask of the process.
private enum UmaskPolicy {
  /// The process belongs to a program that uses comd as a library.
  case unchanged
  case restrictOnClaim
  case restricted(userUmask: mode_t)
}

private nonisolated(unsafe) var umaskPolicy = UmaskPolicy.unchanged
/// Guards `umaskPolicy` and the process's umask.
private let umaskLock = NSLock()
private let privateUmask: mode_t = 0o077

/// From the first `claim` on, every file that the process creates is readable only by its owner,
/// even in a shared folder, except within `withUserUmask`.
///
/// The umask belongs to the whole process, so only a program's `main` calls this.
public func restrictUmaskOnClaim() {
  umaskLock.withLock {
    if case .unchanged = umaskPolicy { umaskPolicy = .restrictOnClaim }
  }
}

/// Reserves fixed file names in a folder, so that the program may later overwrite and delete them.
///
/// The folder may also contain the user's files, which are never touched. The marker is created
/// first, and only if none of the reserved names exists. So if the marker is present, the program
/// created the reserved files, even if it was killed partway.
///
/// A new or empty folder becomes private, and with it everything in it. A folder that has other
/// files keeps its mode: see `restrictUmaskOnClaim`.
///
/// - Parameters:
///   - folder: created if it does not exist, readable only by its owner.
///   - marker: the name of a file, which is created empty.
///   - names: everything else that the program writes in the folder. These may already exist as
///     empty folders, such as mount points.
/// - Throws: `BlobError.taken` if one of the names is already in use.
public func claim(_ folder: String, marker: String, names: [String]) throws(BlobError) {
  umaskLock.withLock {
    if case .restrictOnClaim = umaskPolicy {
      umaskPolicy = .restricted(userUmask: umask(privateUmask))
    }
  }
  try naming(folder) {
    try makeFolder(folder)
    let path = folder + "/" + marker
    if isThere(path) { return }
    do {
      try requireFree(folder, names)
    } catch {
      // Another process may have created both the marker and the files in the meantime.
      if isThere(path) { return }
      throw error
    }
    // The folder is dedicated to us, perhaps created by `mkdir`: keep its contents private.
    if isEmptyFolder(folder) { chmod(folder, 0o700) }
    let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 || errno == EEXIST else { throw posixError(path) }
    if descriptor >= 0 { close(descriptor) }
    try synchronizeFolder(folder)
  }
}

/// Creates files that do not belong to a claimed folder, with the permissions that the user has
/// chosen for other programs.
///
/// The umask applies to all threads, so `body` must only create the files, not fill them.
public func withUserUmask<Value>(_ body: () throws -> Value) throws -> Value {
  umaskLock.lock()
  defer { umaskLock.unlock() }
  guard case .restricted(let userUmask) = umaskPolicy else { return try body() }
  umask(userUmask)
  defer { umask(privateUmask) }
  return try body()
}

/// - Throws: `BlobError.taken` if one of the names exists and is not an empty folder.
public func requireFree(_ folder: String, _ names: [String]) throws(BlobError) {
  for path in names.map({ folder + "/" + $0 }) where isThere(path) && !isEmptyFolder(path) {
    throw .taken(path: path)
  }
}

/// Whether the path exists, even as a broken link.
func isThere(_ path: String) -> Bool {
  var status = stat()
  return lstat(path, &status) == 0
}

/// Follows links.
private func isEmptyFolder(_ path: String) -> Bool {
  (try? FileManager.default.contentsOfDirectory(atPath: path))?.isEmpty == true
}
