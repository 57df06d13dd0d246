import ComdBackends
import ComdBlobStore
import ComdFormats
package import ComdKernels
package import ComdMessages
package import ComdTransformer
import Foundation

/// What an engine contributes to training: a vector of weights, and the gradient of its loss.
///
/// Samples are named by their index among the training samples, or among the validation samples.
/// `step` tells an engine whether the weights may have changed since the last call.
package protocol TrainingObjective: AnyObject {
  /// Called with each finished part of a gradient: see `Trainer.gradient`.
  typealias Finished = (Range<Int>, FloatBuffer, LossSum) -> Void

  /// (N): the trained parameters, which the optimizer changes in place.
  var weights: FloatBuffer { get }
  /// The number of weights at the beginning that belong to the projector.
  var projectorCount: Int { get }
  /// See `TrainingProgress.layout`.
  var layout: UInt64 { get }
  var sampleCount: Int { get }
  var validationCount: Int { get }

  /// The gradient of the summed token losses; zeros if there are no samples.
  func gradient(of samples: [Int], step: Int, into gradient: FloatBuffer?, finished: Finished?)
    throws -> LossSum
  func validationLoss(of samples: [Int], step: Int) throws -> LossSum

  /// Names the samples that will probably come a step after those of the next `gradient`.
  func expect(_ samples: [Int])

  /// The cost of the work since the last call, and the number of answers that it has skipped.
  func takeWork() -> (cost: WorkCost, skippedAnswers: Int)

  /// Returns a function that writes the student into a folder. It may be called on another thread,
  /// as long as the weights do not change.
  func exporter() -> @Sendable (_ folder: String) throws -> Void
}

extension TrainingObjective {
  /// Only an engine with a device of its own can prepare samples while it computes others.
  package func expect(_ samples: [Int]) {}
}

/// Stands between a worker and its engine. A benchmark makes a tiny model as slow as a real one.
package protocol EngineWrapper: Sendable {
  func wrap(_ backend: any Backend) -> any Backend
  /// - Parameter images: those of each training sample.
  func wrap(_ objective: any TrainingObjective, images: [[Digest]]) -> any TrainingObjective
}

/// Training with the native engine.
final class NativeObjective: TrainingObjective {
  /// Tokenizes a sample when it is used, because each worker of a cluster uses only a few of them.
  typealias Input = () throws -> TrainingInput

  let model: Model
  let weights: FloatBuffer
  /// The model's digest and the kernel set determine the layout.
  let layout: UInt64 = 0
  private let arguments: TrainingArguments
  private let trainer: Trainer
  private let inputs: [Input]
  private let validation: [Input]

  /// - Parameter model: with the arguments' LoRA adapters. Training modifies it in place, so
  ///   nothing else may use it.
  init(
    _ model: Model, _ arguments: TrainingArguments, inputs: [Input],
    validation: [Input] = [], compute: Compute
  ) {
    self.model = model.with(matmul: arguments.precision == .bf16 ? .bf16 : .f32)
    self.arguments = arguments
    self.inputs = inputs
    self.validation = validation
    trainer = Trainer(
      model: self.model, trained: arguments.trained, compute: compute,
      gradientCheckpointing: arguments.gradientCheckpointing)
    weights = self.model.parameters[trainer.trainedRange]
  }

  var projectorCount: Int { model.layout.range(of: ParameterLayout.Part.projector).count }
  var sampleCount: Int { inputs.count }
  var validationCount: Int { validation.count }

  /// How the student is saved. In f32 inference, rounding it would change answers; in any other
  /// precision, its weights are rounded at least as much when they are loaded.
  var encoding: TensorEncoding {
    arguments.savesBF16 && arguments.inferencePrecision != .f32
      && model.adapterShareKeptInBF16 >= 0.9 ? .bf16 : .f32
  }

  func gradient(of samples: [Int], step: Int, into gradient: FloatBuffer?, finished: Finished?)
    throws -> LossSum
  {
    try trainer.gradient(of: samples.map { try inputs[$0]() }, into: gradient, finished: finished)
  }

  func validationLoss(of samples: [Int], step: Int) throws -> LossSum {
    try trainer.loss(of: samples.map { try validation[$0]() })
  }

  func takeWork() -> (cost: WorkCost, skippedAnswers: Int) {
    defer { trainer.cost = WorkCost() }
    return (trainer.cost, 0)
  }

  func exporter() -> @Sendable (String) throws -> Void {
    { [model, encoding] in try model.save(folder: $0, precision: encoding) }
  }
}

/// Training with the PyTorch engine. The student is a PEFT adapter, which refers to its base model.
final class TorchObjective: TrainingObjective {
  private let trainer: TorchTrainer
  private let samples: [TrainingSample]
  private let validation: [TrainingSample]
  private let baseManifest: [UInt8]
  private let image: @Sendable (Digest) throws -> [UInt8]
  private var upcoming: [TrainingSample] = []
  private var work = (cost: WorkCost(), skippedAnswers: 0)

  /// - Parameters:
  ///   - samples: those for training and those for validation.
  ///   - baseManifest: see `ModelManifest.baseFileName`.
  ///   - image: reads an image's file.
  init(
    _ trainer: TorchTrainer, samples: [TrainingSample], baseManifest: [UInt8],
    image: @escaping @Sendable (Digest) throws -> [UInt8]
  ) {
    self.trainer = trainer
    self.samples = samples.filter { !$0.isValidation }
    validation = samples.filter(\.isValidation)
    self.baseManifest = baseManifest
    self.image = image
  }

  var weights: FloatBuffer { trainer.weights }
  var projectorCount: Int { trainer.projectorCount }
  var layout: UInt64 { trainer.layout }
  var sampleCount: Int { samples.count }
  var validationCount: Int { validation.count }

  func expect(_ indices: [Int]) { upcoming = indices.map { samples[$0] } }

  func gradient(of indices: [Int], step: Int, into gradient: FloatBuffer?, finished: Finished?)
    throws -> LossSum
  {
    let whole = 0..<weights.count
    guard !indices.isEmpty else {
      let loss = LossSum(loss: 0, tokens: 0)
      gradient?.fill(0)
      finished?(whole, gradient ?? FloatBuffer(zeros: weights.count), loss)
      return loss
    }
    return try loss(of: indices.map { samples[$0] }, step: step) { shared, loss in
      gradient?.copy(from: shared)
      finished?(whole, gradient ?? shared, loss)
    }
  }

  func validationLoss(of indices: [Int], step: Int) throws -> LossSum {
    try loss(of: indices.map { validation[$0] }, step: step, withGradient: nil)
  }

  private func loss(
    of samples: [TrainingSample], step: Int, withGradient: ((FloatBuffer, LossSum) -> Void)?
  ) throws -> LossSum {
    let start = ContinuousClock.now
    let outcome = try trainer.loss(
      of: samples, upcoming: upcoming, version: step, image: image, withGradient: withGradient)
    upcoming = []
    work.cost.trainingSeconds += (.now - start) / .seconds(1)
    work.cost.images += Set(samples.flatMap(\.images)).count
    work.skippedAnswers += outcome.skippedAnswers
    return outcome.loss
  }

  func takeWork() -> (cost: WorkCost, skippedAnswers: Int) {
    defer { work = (WorkCost(), 0) }
    return work
  }

  func exporter() -> @Sendable (String) throws -> Void {
    { [trainer, baseManifest] folder in
      try trainer.save(adapter: folder)
      try Data(baseManifest).write(to: URL(filePath: folder + "/" + ModelManifest.baseFileName))
    }
  }
}
