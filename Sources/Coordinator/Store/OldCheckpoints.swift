import ComdBlobStore
import ComdMessages
import Foundation

extension RunStore {
  /// Removes the large checkpoints that no restart needs: all those of finished training runs, and
  /// all but the newest two of the current one. Does nothing while the run is being copied.
  public func removeOldCheckpoints() throws(StoreError) {
    try removeUnlessCopying(read(oldStates))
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
