import Foundation

/// A new folder for a command's temporary files.
///
/// It is locked until `remove` is called or the process ends. The next command can therefore tell
/// which folders killed processes have left, and removes those.
package struct ScratchFolder {
  package let path: String
  private let lockDescriptor: Int32

  /// - Throws: `ComdError.failed` if the temporary directory is not writable.
  package init(for command: String) throws {
    // This is not the name that comd 1.x uses, whose folders have no lock and may be in use.
    let prefix = "comd-scratch-\(command)-"
    Self.removeAbandonedFolders(prefix: prefix)
    path = NSTemporaryDirectory() + prefix + UUID().uuidString

    // The folder gets its name once it is locked, so that nobody takes it for abandoned.
    let unlockedPath = path + "~"
    let isMade = mkdir(unlockedPath, 0o700) == 0
    lockDescriptor = open(unlockedPath, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    flock(lockDescriptor, LOCK_EX | LOCK_NB)
    guard isMade, rename(unlockedPath, path) == 0 else {
      close(lockDescriptor)
      throw ComdError.failed(
        "\(NSTemporaryDirectory()) is not writable; set TMPDIR to a writable folder")
    }
  }

  /// Deletes the folder with its files. Call it once.
  package func remove() {
    try? FileManager.default.removeItem(atPath: path)
    close(lockDescriptor)
  }

  /// Removes this user's scratch folders that no process holds a lock on.
  private static func removeAbandonedFolders(prefix: String) {
    let names = (try? FileManager.default.contentsOfDirectory(atPath: NSTemporaryDirectory())) ?? []
    for name in names where name.hasPrefix(prefix) {
      guard UUID(uuidString: String(name.dropFirst(prefix.count))) != nil else { continue }
      let path = NSTemporaryDirectory() + name
      let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
      defer { close(descriptor) }
      var status = stat()
      let isOurs = fstat(descriptor, &status) == 0 && status.st_uid == getuid()
      if isOurs, flock(descriptor, LOCK_EX | LOCK_NB) == 0 {
        try? FileManager.default.removeItem(atPath: path)
      }
    }
  }
}
