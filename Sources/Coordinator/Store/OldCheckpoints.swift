import ComdBlobStore
import ComdMessages
import Foundation

extension RunStore {
  /// Removes the large checkpoints that no restart needs: all those of finished training runs, and
  /// all but the newest two of the current one. Does nothing while the run is being copied.
  public func removeOldCheckpoints() throws(StoreError) {
    let old = try read(oldStates)
    if !old.contains(where: blobs.has) { return }
    guard let lock = CopyLock(folder: folder, alone: true) else { return }
    defer { withExtendedLifetime(lock) {} }
    try naming(folder) { for state in old { try blobs.remove(state) } }
  }
}

/// Two, because a worker may still be fetching the second newest.
private let statesKept = 2

private func oldStates(_ db: Database) throws -> Set<Digest> {
  // A checkpoint is a manifest and the blobs of its shards, which several checkpoints may share.
  let all = try db.rows(
    """
    WITH blobs (blob, training, step) AS (
      SELECT state, training, step FROM checkpoints
      UNION ALL SELECT weights, training, step FROM saved_segments
      UNION ALL SELECT moments, training, step FROM saved_segments)
    SELECT b.blob, t.iteration IS NOT NULL AND t.export_model IS NULL AND
      (SELECT count(*) FROM checkpoints n WHERE n.training = b.training AND n.step > b.step) < ?
    FROM blobs b LEFT JOIN trainings t ON t.iteration = b.training
    """, [statesKept]
  ) { (state: try $0.digest(0), isKept: try $0.flag(1)) }
  return Set(all.map(\.state)).subtracting(all.filter(\.isKept).map(\.state))
}

/// A lock on a run's `blobs`: shared while copying the run, exclusive while removing blobs. The
/// kernel releases it when the process ends.
final class CopyLock {
  private let descriptor: Int32

  /// Nil if another process holds the lock, or the run has no blobs.
  ///
  /// - Parameter alone: exclusive, without waiting; otherwise shared, waiting if necessary.
  init?(folder: String, alone: Bool) {
    descriptor = open(folder + "/blobs", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    // `deinit` runs after a failure too. A file system without locks must not keep all checkpoints.
    let isLocked = flock(descriptor, alone ? LOCK_EX | LOCK_NB : LOCK_SH) == 0
    if descriptor < 0 || !isLocked && errno == EWOULDBLOCK { return nil }
  }

  deinit {
    flock(descriptor, LOCK_UN)
    close(descriptor)
  }
}
