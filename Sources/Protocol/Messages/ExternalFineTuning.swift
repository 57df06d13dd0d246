/// A fine-tuning run that a worker delegates to an external trainer, as a single job. Its outcome
/// is `JobOutcome.fineTuned`.
public struct ExternalFineTuning: Hashable, Sendable {
  /// The student before fine-tuning.
  public var student: Digest
  /// A blob: the encoded `[TrainingSample]` in the template `messages`.
  public var samples: Digest
  /// The coordinator's `engine.train`. It only makes the address depend on the command: a worker
  /// runs the command in its own settings.
  public var command: String
  public var batch: Int
  public var epochs: Int
  public var learningRate: Double
  /// Within `seeds`.
  public var seed: Int

  /// Many trainers accept only 31-bit seeds.
  public static let seeds = 0...Int(Int32.max)

  /// Stands for the external trainer wherever workers and jobs are matched by model.
  public static let model = Digest(
    words: (0x636f_6d64_2d74_756e, 0x696e_6700_0000_0000, 0, 0))

  public init(
    student: Digest, samples: Digest, command: String, batch: Int, epochs: Int,
    learningRate: Double, seed: Int
  ) {
    self.student = student
    self.samples = samples
    self.command = command
    self.batch = batch
    self.epochs = epochs
    self.learningRate = learningRate
    self.seed = seed
  }

  /// The hyperparameters, by the names of their placeholders in the command.
  public var hyperparameters: [String: String] {
    [
      "batch": "\(batch)", "epochs": "\(epochs)", "learning_rate": "\(learningRate)",
      "seed": "\(seed)",
    ]
  }
}
