import ComdKernels
import ComdMessages

/// A copy of a shard's state for a checkpoint: f32, little-endian.
struct ShardCopy: Sendable {
  let weights: [UInt8]
  let moments: [UInt8]

  init(_ weights: FloatBuffer, _ state: ReplicaState) {
    self.weights = bytes(of: [weights])
    moments = bytes(of: state.parts)
  }
}

private func bytes(of vectors: [FloatBuffer]) -> [UInt8] {
  var bytes: [UInt8] = []
  bytes.reserveCapacity(vectors.reduce(0) { $0 + 4 * $1.count })
  for vector in vectors {
    vector.withUnsafeMutableBufferPointer { bytes.append(contentsOf: UnsafeRawBufferPointer($0)) }
  }
  return bytes
}

/// The state after a step, kept while a checkpoint is written. Each shard is copied when it is
/// requested or just before it changes, whichever comes first.
struct StateSnapshot {
  let training: TrainingID
  let step: Int
  /// Shards that are not copied yet.
  private(set) var left: Set<Int>
  private var copies: [Int: ShardCopy] = [:]

  init(_ training: TrainingID, step: Int, _ shards: [Int]) {
    self.training = training
    self.step = step
    left = Set(shards)
  }

  /// - Parameter copy: copies the present state of a shard; nil if it is not here.
  mutating func preserve(_ shard: Int, _ copy: (Int) -> ShardCopy?) {
    if left.remove(shard) != nil { copies[shard] = copy(shard) }
  }

  /// Returns each shard once; nil after that, and for shards, steps and training runs that are not
  /// part of the snapshot.
  mutating func take(
    _ shard: Int, of training: TrainingID, step: Int, _ copy: (Int) -> ShardCopy?
  ) -> ShardCopy? {
    guard training == self.training, step == self.step else { return nil }
    preserve(shard, copy)
    return copies.removeValue(forKey: shard)
  }
}
