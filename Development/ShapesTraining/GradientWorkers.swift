import ComdBasics
import ComdKernels
import ComdTransformer

/// Computes gradients, on a thread of its own.
protocol GradientWorker: Actor {
  /// The gradient of the summed loss over the samples with these numbers, in a buffer that the next
  /// call overwrites.
  func gradient(of samples: Range<UInt64>) throws -> (gradient: FloatBuffer, sum: LossSum)
}

/// Computes the gradient of a language model's loss.
actor LanguageWorker: GradientWorker {
  private let trainer: Trainer
  private let gradient: FloatBuffer
  private let sample: @Sendable (UInt64) -> TrainingInput

  init(
    model: Model, trained: Trainable, sample: @escaping @Sendable (UInt64) -> TrainingInput
  ) throws(KernelError) {
    trainer = Trainer(model: model, trained: trained, compute: try Compute(threads: 1))
    gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    self.sample = sample
  }

  func gradient(of samples: Range<UInt64>) throws -> (gradient: FloatBuffer, sum: LossSum) {
    let sum = try trainer.gradient(of: samples.map(sample), into: gradient)
    return (gradient, sum)
  }
}
