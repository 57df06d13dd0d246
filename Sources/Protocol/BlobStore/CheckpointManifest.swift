public import ComdMessages
import Foundation

/// The list of blobs that make up a training checkpoint. It is itself a blob, written after all
/// blobs that it lists are stored.
///
/// The sample order and the data position are derived from the seed and the step.
public struct CheckpointManifest: Hashable, Sendable, Codable {
  public struct Shard: Hashable, Sendable, Codable {
    /// f32, little-endian.
    public var weights: Digest
    /// Same layout as `SavedShard.moments`.
    public var moments: Digest
  }

  private static let currentFormat = "comd-checkpoint-1"

  private var format = currentFormat
  /// 0 for projector pretraining, otherwise the iteration.
  public var training: Int
  public var step: Int
  /// The seed for shuffling the samples.
  public var seed: UInt64
  /// The student at the start of this training run.
  public var model: Digest
  /// Ordered by offset in the parameter vector.
  public var shards: [Shard]

  public init(_ plan: TrainingPlan, step: Int, _ saved: [SavedShard]) {
    training = plan.training.iteration
    self.step = step
    seed = plan.arguments.seed
    model = plan.model
    shards = saved.sorted { $0.shard < $1.shard }
      .map { Shard(weights: $0.weights, moments: $0.moments) }
  }

  public init(parsing bytes: [UInt8]) throws(ManifestError) {
    struct Version: Decodable { var format: String }
    if let version = try? JSONDecoder().decode(Version.self, from: Data(bytes)),
      version.format != Self.currentFormat
    {
      throw .notAManifest(
        reason: "unsupported checkpoint format \(version.format); use the version that wrote it")
    }
    do {
      self = try JSONDecoder().decode(CheckpointManifest.self, from: Data(bytes))
    } catch {
      throw .notAManifest(reason: "invalid checkpoint: \(error)")
    }
    guard ClosedRange.iterations.contains(training), ClosedRange.steps.contains(step) else {
      throw .notAManifest(reason: "invalid checkpoint: step \(step) of training run \(training)")
    }
  }

  /// The deterministic encoding: equal checkpoints have equal bytes.
  public var bytes: [UInt8] {
    let encoder = JSONEncoder()
    encoder.outputFormatting = [.sortedKeys, .prettyPrinted]
    return (try? encoder.encode(self)).map(Array.init) ?? []
  }
}
