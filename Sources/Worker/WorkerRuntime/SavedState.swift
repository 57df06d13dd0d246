import ComdBlobStore
import ComdKernels
public import ComdMessages
public import ComdTransformer
import ComdWire

/// The training state as the coordinator stores it.
struct SavedState: Sendable {
  private let manifest: CheckpointManifest

  /// Fetches the blob that lists the parts of the state.
  nonisolated(nonsending) init(_ checkpoint: TrainingCheckpoint, _ blobs: BlobClient) async throws {
    try self.init(bytes: await blobs.bytes(of: checkpoint.state))
  }

  /// - Parameter bytes: the blob that lists the parts of the state.
  init(bytes: [UInt8]) throws { manifest = try CheckpointManifest(parsing: bytes) }

  /// Copies the stored weights into `weights`, (N).
  nonisolated(nonsending) func restore(_ weights: FloatBuffer, _ blobs: BlobClient) async throws {
    let wanted = Set(weightParts)
    let pin = blobs.cache.pin(wanted)
    defer { withExtendedLifetime(pin) {} }
    try await blobs.fetch(wanted)
    try restore(weights) { try blobs.cache.read($0) }
  }

  /// - Parameter read: returns the bytes of a blob.
  func restore(_ weights: FloatBuffer, read: (Digest) throws -> [UInt8]) throws {
    for (shard, digest) in weightParts.enumerated() {
      let range = shardRange(shard, of: weights.count, shards: weightParts.count)
      try fill(weights[range], from: read(digest)[...])
    }
  }

  /// Blobs of the shards' weights.
  private var weightParts: [Digest] { manifest.shards.map(\.weights) }

  /// The stored moments and master weights of a shard. `count` is the length of the whole vector.
  nonisolated(nonsending) func replicaState(
    of shard: Int, shards: Int, count: Int, _ arguments: TrainingArguments, _ blobs: BlobClient
  ) async throws -> ReplicaState {
    let range = shardRange(shard, of: count, shards: shards)
    let state = ReplicaState(zeros: range.count, arguments.gradientFormat)
    guard manifest.shards.count == shards else {
      throw TrainingStateError(bytes: manifest.shards.count, expected: shards)
    }
    let bytes = try await blobs.bytes(of: manifest.shards[shard].moments)
    let parts = state.parts
    let size = 4 * range.count
    guard bytes.count == parts.count * size else {
      throw TrainingStateError(bytes: bytes.count, expected: parts.count * size)
    }
    for (place, part) in parts.enumerated() {
      try fill(part, from: bytes[place * size..<(place + 1) * size])
    }
    return state
  }

  private func fill(_ values: FloatBuffer, from bytes: ArraySlice<UInt8>) throws {
    guard bytes.count == 4 * values.count else {
      throw TrainingStateError(bytes: bytes.count, expected: 4 * values.count)
    }
    values.withUnsafeMutableBufferPointer { target in
      bytes.withUnsafeBytes { UnsafeMutableRawBufferPointer(target).copyMemory(from: $0) }
    }
  }
}

/// The student at a training checkpoint.
///
/// - Parameters:
///   - base: the path of the student before training.
///   - read: returns the bytes of a blob.
public func student(
  of plan: TrainingPlan, at checkpoint: TrainingCheckpoint, base: String,
  read: (Digest) throws -> [UInt8]
) throws -> Model {
  let model = try Model.load(base, adapters: plan.arguments.adapters, seed: plan.arguments.seed)
  let weights = model.parameters[model.layout.range(of: plan.arguments.trained)]
  try SavedState(bytes: read(checkpoint.state)).restore(weights, read: read)
  return model.endingGeneration(asIn: try decodeTrainingSamples(read(plan.dataset)))
}
