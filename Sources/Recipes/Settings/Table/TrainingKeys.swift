public import ComdMessages

/// The settings that projector pretraining and fine-tuning both have.
public struct TrainingKeys: Sendable {
  enum Stage: String, Hashable, Sendable { case pretrain, finetune }

  public let trainable: Setting<Trainable>
  public let batchSize: Setting<Int>
  public let epochs: Setting<Int>
  public let learningRate: Setting<Double>
  public let warmupRatio: Setting<Double>
  public let minSteps: Setting<Int>
  public let weightDecay: Setting<Double>
  public let betas: Setting<[Double]>
  public let adamEpsilon: Setting<Double>
  public let maxGradNorm: Setting<Double>
  public let virtualRanks: Setting<Int>
  public let saveSteps: Setting<Int>
  public let optimizerReplicas: Setting<Int>
  public let gradientCheckpointing: Setting<Bool>
  public let gradientFormat: Setting<FloatFormat>

  /// The values of `paper` are those of its section 4.1.3. They are also the defaults of
  /// pretraining.
  init(_ stage: Stage) {
    let section = stage.rawValue
    let isFineTuning = stage == .finetune
    let scopes: [Scope] = isFineTuning ? [.fineTuning] : []
    // An external trainer is given only the batch size, the epochs and the learning rate.
    let anyTrainer: [Scope] = isFineTuning ? [.training] : [.pretraining]
    let builtInTrainer = anyTrainer + (isFineTuning ? [.builtInTrainer] : [])

    trainable = Setting(
      section + ".trainable", .trainable, in: .member(\.[training: stage].trained), for: scopes,
      needs: builtInTrainer,
      help: "The weights that are trained.")
    batchSize = Setting(
      section + ".batch_size", .integer(1...1_000_000), in: .member(\.[training: stage].batch),
      for: scopes, needs: anyTrainer, default: isFineTuning ? .batchSize : .initial, paper: 16,
      help: "The number of samples in a step, over all workers.")
    epochs = Setting(
      section + ".num_train_epochs", .integer(1...10_000), in: .member(\.[training: stage].epochs),
      for: scopes, needs: anyTrainer, default: isFineTuning ? .epochs : .initial, paper: 1,
      help: "The number of passes over the training data.")
    learningRate = Setting(
      section + ".learning_rate", .number(above: 0, to: 1),
      in: .member(\.[training: stage].learningRate), for: scopes, needs: anyTrainer,
      default: isFineTuning ? .learningRate : .initial, paper: isFineTuning ? 2e-5 : 2e-3,
      flag: isFineTuning ? SettingFlag("learning-rate", "rate", in: .student) : nil,
      help: "The peak learning rate.")
    warmupRatio = Setting(
      section + ".warmup_ratio", .number(0...1), in: .member(\.[training: stage].warmupRatio),
      for: scopes, needs: builtInTrainer, default: isFineTuning ? .warmupRatio : .initial,
      paper: 0.03,
      help: "The fraction of the steps over which the learning rate rises. Cosine decay follows.")
    minSteps = Setting(
      section + ".min_steps", .integer(0...1_000_000),
      in: isFineTuning ? .optional(\.minSteps.finetune) : .optional(\.minSteps.pretrain),
      for: scopes, needs: anyTrainer, default: isFineTuning ? .fineTuningSteps : .pretrainingSteps,
      paper: isFineTuning ? 0 : nil,
      help: """
        Raises the number of epochs, up to \(TrainingArguments.extendedEpochsMax), until training \
        has this many steps.
        """)
    weightDecay = Setting(
      section + ".weight_decay", .number(0...1), in: .member(\.[training: stage].weightDecay),
      for: scopes, needs: builtInTrainer, help: "AdamW's weight decay.")
    betas = Setting(
      section + ".betas",
      ValueType.number(from: 0, below: 1)
        .list(count: 2...2, allowed: "a list of 2, each a number from 0, below 1"),
      in: .betas(of: stage), for: scopes, needs: builtInTrainer,
      help: "AdamW's decay rates of the two moments.")
    adamEpsilon = Setting(
      section + ".adam_epsilon", .number(above: 0, to: 1), in: .member(\.[training: stage].epsilon),
      for: scopes, needs: builtInTrainer, help: "AdamW's epsilon.")
    maxGradNorm = Setting(
      section + ".max_grad_norm", .number(0...1e6), in: .member(\.[training: stage].maxGradNorm),
      for: scopes, needs: builtInTrainer,
      help: "The norm at which gradients are clipped; 0 disables clipping.")
    virtualRanks = Setting(
      section + ".virtual_ranks", .integer(1...4_096),
      in: .member(\.[training: stage].virtualRanks), for: scopes, needs: builtInTrainer,
      default: isFineTuning ? .virtualRanks : .pretrainingRanks, paper: 16,
      help: """
        The number of data-parallel shards of each batch. It is fixed, so that results do not \
        depend on the number of workers. Use at least the largest number of workers.
        """)
    saveSteps = Setting(
      section + ".save_steps", .integer(1...1_000_000),
      in: .member(\.[training: stage].checkpointEvery), for: scopes, needs: builtInTrainer,
      help: "The number of steps between two checkpoints.")
    optimizerReplicas = Setting(
      section + ".optimizer_replicas", .integer(0...64),
      in: .member(\.[training: stage].optimizerReplicas), for: scopes, needs: builtInTrainer,
      help: """
        The number of copies of each optimizer shard. With 2, training survives the loss of a \
        worker; 0 keeps a copy on every worker.
        """)
    gradientCheckpointing = Setting(
      section + ".gradient_checkpointing", .boolean,
      in: .member(\.[training: stage].gradientCheckpointing), for: scopes, needs: builtInTrainer,
      help: "Saves memory, and takes a third longer. The results are bit-identical.")
    gradientFormat = Setting(
      section + ".gradient_dtype", .oneOf, in: .member(\.[training: stage].gradientFormat),
      for: scopes, needs: builtInTrainer,
      help: "For slow networks, bf16 rounds the gradients and halves their traffic.")
  }
}

/// The settings of LoRA in fine-tuning.
public struct LoRAKeys: Sendable {
  public let isEnabled = Setting(
    "finetune.lora", .boolean, in: .usesLoRA, for: [.fineTuning], needs: [.builtInTrainer],
    default: .lora, paper: false,
    help: """
      Whether LoRA adapters are trained instead of the language model's weights, and merged at the \
      end. A mapping with any of the next three keys means true.
      """)
  public let rank = Setting(
    "finetune.lora.r", .integer(1...4_096), in: .member(\.adapters.rank),
    for: [.fineTuning, .lora], needs: [.builtInTrainer],
    help: "The rank of the adapters.")
  public let alpha = Setting(
    "finetune.lora.lora_alpha", .number(above: 0, to: 1e5), in: .member(\.adapters.alpha),
    for: [.fineTuning, .lora], needs: [.builtInTrainer],
    help: "The adapters' output is scaled by lora_alpha / r.")
  public let targetModules = Setting<[AdaptedLayer]>(
    "finetune.lora.target_modules", .layers, in: .adaptedLayers, for: [.fineTuning, .lora],
    needs: [.builtInTrainer],
    help: "The layers that get adapters, in every block of the language model.")
}
