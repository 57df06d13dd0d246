import ComdDomain
import ComdExchangePlan
import ComdFormats
import ComdBlobStore
import ComdKernels
import ComdPromptEncoding
import ComdWireFormat
import ComdTransformer

/// Fetches everything that a training run needs: the student, the samples, their images and the
/// latest checkpoint.
struct TrainingLoader: Sendable {
  let library: ModelLibrary
  let blobs: BlobClient

  /// Runs on the caller's thread, which is the training thread.
  nonisolated(nonsending) func load(
    _ plan: TrainingPlan, compute: Compute
  ) async throws -> TrainingState {
    let samples = try decodeTrainingSamples(await blobs.bytes(of: plan.dataset))
    let student = try await library.student(plan.model, plan.arguments, on: compute)
    let shown = Set(samples.flatMap(\.images))
    // Images are read when their sample is used, so they must stay cached until training ends.
    let pin = blobs.cache.pin(shown)
    let model = student.endingGeneration(asIn: samples)
    let encoder = try PromptEncoder(model)
    let inputs = try samples.map { sample in
      let encoded = try encoder.read(sample)
      return TrainingInput(
        images: encoded.images.map { modelImage($0, model.imageProcessor, pin) },
        prefix: encoded.prefix, branches: encoded.branches)
    }
    let training = zip(samples, inputs).filter { !$0.0.isValidation }
    let validation = zip(samples, inputs).filter(\.0.isValidation)
    if training.isEmpty { throw InputError.empty }
    let state = TrainingState(
      plan: plan, model: model, inputs: training.map(\.1), validation: validation.map(\.1),
      compute: compute)
    try await blobs.fetch(shown)
    if let checkpoint = plan.checkpoint {
      try await SavedState(checkpoint, blobs).restore(state.weights, blobs)
    }
    return state
  }

  /// The moments and master weights of a shard at the start of training or at a checkpoint.
  /// - Parameter weights: (N), the weights at that point.
  nonisolated(nonsending) func replicaState(
    of shard: Int, shards: Int, weights: FloatBuffer, _ base: TrainingBase,
    _ arguments: TrainingArguments
  ) async throws -> ReplicaState {
    let range = shardRange(shard, of: weights.count, shards: shards)
    switch base {
    case .beginning:
      return ReplicaState(from: weights[range], arguments.gradientFormat)
    case .checkpoint(let checkpoint):
      return try await SavedState(checkpoint, blobs)
        .replicaState(of: shard, shards: shards, count: weights.count, arguments, blobs)
    }
  }

  private func modelImage(
    _ digest: Digest, _ processor: ImageProcessor?, _ pin: BlobCache.Pin
  ) -> ModelImage {
    ModelImage(key: digest.hex) {
      guard let processor else { throw PromptEncoder.Mismatch.noVision }
      return try decode(digest, pin) { try processor.pixelValues($0, name: digest.hex) }
    }
  }

  private func decode(
    _ digest: Digest, _ pin: BlobCache.Pin, _ process: ([UInt8]) throws -> PixelValues
  ) throws -> PixelValues {
    defer { withExtendedLifetime(pin) {} }
    let bytes: [UInt8]
    do { bytes = try blobs.cache.read(digest) } catch {
      throw JobFailure.blobUnavailable(digest, "\(error)")
    }
    do { return try process(bytes) } catch { throw JobFailure.imageUnreadable(digest, "\(error)") }
  }
}

extension TrainingSample {
  /// The images in the sample.
  var images: [Digest] {
    allParts.compactMap { if case .image(let digest) = $0.part { digest } else { nil } }
  }
}

extension Model {
  /// The model, with the special tokens that end the training answers recorded as its stop tokens.
  /// Other programs need them too.
  func endingGeneration(asIn samples: [TrainingSample]) -> Model {
    var ends: Set<String> = []
    for sample in samples {
      for part in sample.allParts where part.trained {
        if case .special(let name) = part.part { ends.insert(name) }
      }
    }
    return endingGeneration(at: ends.sorted().compactMap { tokenizer?.specialToken($0) })
  }
}
