public import ComdKernels
public import ComdMessages
import ComdPlatform
public import ComdTransformer
import Foundation

/// Computes the losses and gradients of a model's LoRA adapters and projector on a device.
///
/// The weights stay in this process, where the optimizer changes them. The child gets a copy when
/// their version has changed, so it cannot make them differ from those of other workers.
public struct TorchTrainer: Sendable {
  /// The loss of some samples, and the number of their answers that add nothing to it.
  public struct Outcome: Sendable {
    public var loss: LossSum
    public var skippedAnswers: Int
  }

  /// (N): the trained parameters, in f32. Those of the projector come first.
  public let weights: FloatBuffer
  public let projectorCount: Int
  /// The name and the range in `weights` of each parameter.
  public let ranges: [(name: String, range: Range<Int>)]
  /// A hash of the parameters' names, shapes and initial values, which members have to agree on.
  public let layout: UInt64

  private let engine: TorchEngine
  private let model: TorchModel
  private let parameters: [LoadedModel.Parameter]

  /// Loads the model. If it has an adapter, that is trained further.
  ///
  /// - Throws: `TorchError`.
  public init(
    folder: String, _ arguments: TrainingArguments, cache: TorchModel.FeatureCache? = nil,
    on engine: TorchEngine
  ) throws {
    guard let lora = arguments.adapters, !arguments.trained.includesVision else {
      throw TorchError(.model, "the PyTorch engine trains only LoRA adapters and the projector")
    }
    var model = try TorchModel(folder: folder, precision: arguments.precision)
    // Other families have other names for their linear layers.
    let adaptsAll = lora.targets == LoRAConfig().targets
    model.training = TorchModel.Training(
      rank: lora.rank, alpha: lora.alpha,
      targetModules: adaptsAll ? nil : lora.orderedTargets.map(\.rawValue),
      trainsLora: arguments.trained.includesLanguage, trainsProjector: !arguments.freezesProjector,
      gradientCheckpointing: arguments.gradientCheckpointing)
    model.cache = cache
    model.trainer = UUID()
    let loaded = try engine.with(model) { _, loaded in loaded }
    self.engine = engine
    self.model = model
    parameters = loaded.parameters
    projectorCount = parameters.prefix(while: \.isProjector).reduce(0) { $0 + $1.count }
    if projectorCount == 0, arguments.projectorLearningRate != nil {
      engine.notify("the projector is frozen, so its learning rate has no effect")
    }
    weights = FloatBuffer(zeros: loaded.weights.count)
    weights.copy(from: loaded.weights)

    var ranges: [(name: String, range: Range<Int>)] = []
    for parameter in parameters {
      let start = ranges.last?.range.upperBound ?? 0
      let range = start..<start + parameter.count
      ranges.append((parameter.name, range))
      // A new adapter is all zeros, and so is that of a student with only a pretrained projector.
      if parameter.name.hasSuffix(".lora_A.weight"), let inputs = parameter.shape.last,
        weights[range].array.allSatisfy({ $0 == 0 })
      {
        drawUniform(weights[range], inputs: inputs, name: parameter.name, seed: arguments.seed)
      }
    }
    self.ranges = ranges
    var checksum = Checksum()
    checksum.take(weights)
    layout = fnv1a(parameters.map { "\($0.name) \($0.shape)\n" }.joined().utf8) ^ checksum.value
  }

  /// The loss of the samples' answers, and its gradient. Both are sums over the answers' tokens.
  ///
  /// An answer that exceeds the context length, or that the model's processor rejects, is skipped.
  ///
  /// - Parameters:
  ///   - samples: in the chat template `transformers`.
  ///   - upcoming: likely samples of the next step, whose images the child prepares meanwhile.
  ///   - version: has to change whenever `weights` has.
  ///   - image: reads an image's file; it is called from several threads.
  ///   - withGradient: gets (N) values, which it may change and must not keep. Nil for the loss
  ///     alone.
  /// - Throws: `TorchError`, `JobFailure.imageUnreadable`, or what `image` throws.
  public func loss(
    of samples: [TrainingSample], upcoming: [TrainingSample] = [], version: Int,
    image: @escaping @Sendable (Digest) throws -> [UInt8],
    withGradient: ((FloatBuffer, LossSum) -> Void)?
  ) throws -> Outcome {
    struct Arguments: Encodable {
      var examples: [TorchExample]
      var upcoming: [[TorchMessage]]
      var hasNewWeights: Bool
      var isValidation: Bool
    }
    struct Reply: Decodable {
      var nats: String
      var tokens: Int
      var skipped: [String]
    }
    let examples = samples.flatMap(\.sequences).flatMap(TorchExample.examples)
    let prompts = upcoming.compactMap { $0.sequences.first.map(TorchExample.examples)?.first }
    let own = digests(in: samples)
    let known = own.union(digests(in: upcoming))
    return try engine.with(model) { child, loaded in
      let hasNewWeights = loaded.weightsVersion != version
      if hasNewWeights { try share(with: &loaded) }
      let arguments = Arguments(
        examples: examples, upcoming: prompts.map(\.messages), hasNewWeights: hasNewWeights,
        isValidation: withGradient == nil)
      let reply: Reply
      do {
        reply = try child.call("gradient", arguments, timeout: engine.timeout) { names in
          let wanted = known.intersection(names.compactMap { Digest(hex: $0) })
          return files(of: wanted, image).compactMapValues { try? $0.get() }
        }
      } catch let error as TorchError where error.kind == .image {
        // It may have failed in an earlier call, as an upcoming image.
        for file in files(of: own, image).values { _ = try file.get() }
        throw error
      }
      loaded.weightsVersion = version
      for reason in reply.skipped { engine.notify("an answer is skipped, because \(reason)") }
      let loss = LossSum(loss: Double(reply.nats) ?? .nan, tokens: reply.tokens)
      withGradient?(loaded.gradient, loss)
      return Outcome(loss: loss, skippedAnswers: reply.skipped.count)
    }
  }

  /// Writes the weights as a PEFT adapter, which does not name its base model.
  public func save(adapter folder: String) throws {
    try engine.with(model) { child, loaded in
      try share(with: &loaded)
      let _: Nothing = try child.call("save", ["folder": folder], timeout: engine.timeout)
    }
  }

  private func share(with loaded: inout LoadedModel) throws {
    guard loaded.parameters == parameters else {
      throw TorchError(.setup, "the model has other parameters since the PyTorch engine restarted")
    }
    loaded.weightsVersion = nil
    loaded.weights.copy(from: weights)
  }

  private func digests(in samples: [TrainingSample]) -> Set<Digest> {
    Set(samples.flatMap { Prompt($0.allParts.map(\.part)).images })
  }

  private func files(of images: Set<Digest>, _ read: @escaping @Sendable (Digest) throws -> [UInt8])
    -> [String: Result<Data, any Error>]
  {
    let digests = Array(images)
    let files = concurrentMap(digests, chunk: 1) { digest in
      Result {
        let bytes = try read(digest)
        do { return try plainImageFile(bytes, name: digest.hex) } catch {
          throw JobFailure.imageUnreadable(digest, "\(error)")
        }
      }
    }
    return Dictionary(uniqueKeysWithValues: zip(digests.map(\.hex), files))
  }
}
