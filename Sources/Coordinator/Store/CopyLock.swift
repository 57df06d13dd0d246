import ComdBlobStore
public import ComdMessages
import Foundation

extension RunStore {
  /// Removes blobs that the run no longer needs, unless a backup in progress may still need them.
  public func removeUnlessCopying(_ unused: Set<Digest>) throws(StoreError) {
    guard unused.contains(where: blobs.has), let lock = CopyLock(folder: folder, alone: true) else {
      return
    }
    defer { withExtendedLifetime(lock) {} }
    try naming(folder) { for blob in unused { try blobs.remove(blob) } }
  }
}

/// A lock on a run's `blobs`: shared while copying the run, exclusive while removing blobs. The
/// kernel releases it when the process ends.
final class CopyLock {
  private let descriptor: Int32
  /// False on a file system without locks. Blobs are removed there too, or the disk would fill up.
  let isEffective: Bool

  /// Nil if another process holds the lock, or the run has no blobs.
  ///
  /// - Parameter alone: exclusive, without waiting; otherwise shared, waiting if necessary.
  init?(folder: String, alone: Bool) {
    descriptor = open(folder + "/blobs", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    // `deinit` runs after a failure too.
    isEffective = flock(descriptor, alone ? LOCK_EX | LOCK_NB : LOCK_SH) == 0
    if descriptor < 0 || !isEffective && errno == EWOULDBLOCK { return nil }
  }

  deinit {
    flock(descriptor, LOCK_UN)
    close(descriptor)
  }
}
