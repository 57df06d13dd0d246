import ComdBackends
import ComdBlobStore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import ComdWire

/// Fetches everything that a training run needs: the student, the samples, their images and the
/// latest checkpoint.
struct TrainingLoader: Sendable {
  let library: ModelLibrary
  let blobs: BlobClient
  /// Nil for the native engine.
  var torch: TorchEngine?
  var torchCache: TorchModel.FeatureCache?
  var wrapper: (any EngineWrapper)?

  /// Runs on the caller's thread, which is the training thread.
  nonisolated(nonsending) func load(
    _ plan: TrainingPlan, compute: Compute
  ) async throws -> TrainingState {
    let samples = try decodeTrainingSamples(await blobs.bytes(of: plan.dataset))
    if samples.allSatisfy(\.isValidation) { throw InputError.empty }
    let shown = Set(samples.flatMap(\.images))
    // Images are read when their sample is used, so they must stay cached until training ends.
    let pin = blobs.cache.pin(shown)
    let objective: any TrainingObjective
    if let torch {
      let folder = try await library.path(of: plan.model)
      let baseManifest = try await library.baseManifest(of: plan.model)
      objective = TorchObjective(
        try TorchTrainer(folder: folder, plan.arguments, cache: torchCache, on: torch),
        samples: samples,
        baseManifest: baseManifest
      ) { try read($0, pin) }
    } else {
      let student = try await library.student(plan.model, plan.arguments, on: compute)
      objective = try nativeObjective(student, samples, plan.arguments, pin, on: compute)
    }
    let wrapped = wrapper?.wrap(
      objective, images: samples.filter { !$0.isValidation }.map(\.images))
    let state = TrainingState(plan: plan, wrapped ?? objective)
    try await blobs.fetch(shown)
    if let checkpoint = plan.checkpoint {
      try await SavedState(checkpoint, blobs).restore(state.weights, blobs)
    }
    return state
  }

  private func nativeObjective(
    _ student: Model, _ samples: [TrainingSample], _ arguments: TrainingArguments,
    _ pin: BlobCache.Pin, on compute: Compute
  ) throws -> NativeObjective {
    let model = student.endingGeneration(asIn: samples)
    let encoder = try PromptEncoder(model)
    func input(_ sample: TrainingSample) throws -> TrainingInput {
      let encoded = try encoder.read(sample)
      return TrainingInput(
        images: encoded.images.map { modelImage($0, model.imageProcessor, pin) },
        prefix: encoded.prefix, branches: encoded.branches)
    }
    func inputs(isValidation: Bool) -> [NativeObjective.Input] {
      samples.filter { $0.isValidation == isValidation }.map { sample in { try input(sample) } }
    }
    // A chat template that does not fit the model fails here, and not in a step.
    _ = try input(samples[0])
    return NativeObjective(
      model, arguments, inputs: inputs(isValidation: false),
      validation: inputs(isValidation: true), compute: compute)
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
      let bytes = try read(digest, pin)
      do { return try processor.pixelValues(bytes, name: digest.hex) } catch {
        throw JobFailure.imageUnreadable(digest, "\(error)")
      }
    }
  }

  private func read(_ image: Digest, _ pin: BlobCache.Pin) throws -> [UInt8] {
    defer { withExtendedLifetime(pin) {} }
    do { return try blobs.cache.read(image) } catch {
      throw JobFailure.blobUnavailable(image, "\(error)")
    }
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
