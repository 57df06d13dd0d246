import Foundation

/// Makes fixed names in a folder the program's own, which it may replace and delete from then on.
///
/// Users name folders that they use for other things, too. The marker is made before everything
/// else, and only where none of the other names exists. So wherever the marker is, the program
/// made the rest, even if it was killed in between. The folder's other files are never touched.
///
/// From then on, all files that this process makes are readable by their owner alone, even where
/// the folder is open to others.
///
/// - Parameters:
///   - folder: created if it does not exist, readable by its owner alone.
///   - marker: the name of a file, which is created empty.
///   - names: everything else that the program writes in the folder. Empty folders may be there:
///     they can be the places of other disks.
/// - Throws: `BlobError.taken` for a name that the user has.
public func claim(_ folder: String, marker: String, names: [String]) throws(BlobError) {
  umask(0o077)
  try naming(folder) {
    try makeFolder(folder)
    let path = folder + "/" + marker
    if isThere(path) { return }
    do {
      try requireFree(folder, names)
    } catch {
      // Another process may have made both names since.
      if isThere(path) { return }
      throw error
    }
    // The folder was made for this, maybe by `mkdir`: what comes into it is for nobody else.
    if isEmptyFolder(folder) { chmod(folder, 0o700) }
    let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 || errno == EEXIST else { throw posixError(path) }
    if descriptor >= 0 { close(descriptor) }
    try synchronizeFolder(folder)
  }
}

/// - Throws: `BlobError.taken` if one of the names is in the folder, unless as an empty folder.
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
