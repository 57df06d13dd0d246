import ComdDistillation
import ComdDomain

// The sections `pretrain` and `finetune`.

private func readTraining(_ section: Section, defaults: TrainingArguments) -> TrainingArguments {
  var arguments = defaults
  section.take("batch_size", .integer(1...1_000_000), into: &arguments.batch)
  section.take("learning_rate", .number(above: 0, to: 1), into: &arguments.learningRate)
  section.take("warmup_ratio", .number(0...1), into: &arguments.warmupRatio)
  section.take("num_train_epochs", .integer(1...10_000), into: &arguments.epochs)
  section.take("weight_decay", .number(0...1), into: &arguments.weightDecay)
  if let betas = section.values("betas", count: 2, .number(from: 0, below: 1)) {
    arguments.beta1 = betas[0]
    arguments.beta2 = betas[1]
  }
  section.take("adam_epsilon", .number(above: 0, to: 1), into: &arguments.epsilon)
  section.take("max_grad_norm", .number(0...1e6), into: &arguments.maxGradNorm)
  section.take("trainable", .oneOf(Trainable.allCases), into: &arguments.trained)
  section.take("virtual_ranks", .integer(1...4_096), into: &arguments.virtualRanks)
  section.take("save_steps", .integer(1...1_000_000), into: &arguments.checkpointEvery)
  section.take("gradient_checkpointing", .flag, into: &arguments.gradientCheckpointing)
  section.take("optimizer_replicas", .integer(0...64), into: &arguments.optimizerReplicas)
  section.take("gradient_dtype", .oneOf, into: &arguments.gradientFormat)
  return arguments
}

func readPretraining(
  _ section: Section, into settings: inout RunSettings
) {
  readMinSteps(section, into: &settings.minSteps.pretrain)
  let defaults = RunSettings.pretrainDefault(seed: settings.method.seed)
  settings.pretrain = readTraining(section, defaults: defaults)
  if section.entry("lora") != nil {
    let problem = "projector pretraining does not support LoRA; put lora under finetune"
    section.note(.conflict(problem), "lora")
  }
  let removal = "encoder distillation was removed after comd 2.0"
  let advice =
    "\(removal). Remove this key, and use a student that was not shrunk. To limit it to one tile, "
    + "use `comd model convert --image-side`"
  for key in ["encoder_teacher", "max_images"] {
    section.refuseRemoved(key, advice: advice)
  }
}

func readFineTuning(_ section: Section, into settings: inout RunSettings) {
  readMinSteps(section, into: &settings.minSteps.finetune)
  let lora = LoRAChoice(section)
  let defaults =
    settings.task == nil
    ? RunSettings.finetuneDefault(seed: settings.method.seed)
    : readTaskFineTuning(section, lora: lora, of: settings)
  settings.finetune = readTraining(section, defaults: defaults)
  settings.usesDefaultLoRA = lora == .unspecified && defaults.adapters != nil
  if lora == .configured { settings.finetune.adapters = section.section("lora", readAdapters) }
  guard settings.finetune.adapters != nil else { return }
  if let rate = section.value("projector_learning_rate", .number(above: 0, to: 1)) {
    settings.finetune.projectorLearningRate = rate
  }
  if settings.finetune.trained != .projectorAndLanguage {
    let problem =
      "LoRA trains the projector and the adapters: set trainable: projector-and-language,"
      + " or remove lora"
    section.note(.conflict(problem), "trainable")
  }
}

/// What the key `finetune.lora` says.
private enum LoRAChoice {
  case unspecified, off, configured

  init(_ section: Section) {
    if section.entry("lora") == nil {
      self = .unspecified
    } else {
      self = section.written("lora") == "false" ? .off : .configured
    }
  }
}

/// Reads the keys of `finetune` that only a task has.
///
/// - Returns: their values, with a task's defaults for all other keys.
private func readTaskFineTuning(_ section: Section, lora: LoRAChoice, of settings: RunSettings)
  -> TrainingArguments
{
  let isExternal = settings.engine?.train != nil
  let usualParts = Trainable.projectorAndLanguage.written
  let trainsUsualParts = (section.written("trainable") ?? usualParts) == usualParts
  let usesLoRA =
    switch lora {
    case .unspecified: trainsUsualParts && !isExternal
    case .off: false
    case .configured: true
    }
  var arguments = RunSettings.taskFinetuneDefault(seed: settings.method.seed, usesLoRA: usesLoRA)
  arguments.stopsEarly = section.value("early_stopping", .flag) ?? !isExternal
  section.take("save_bf16", .flag, into: &arguments.savesBF16)
  if isExternal, arguments.stopsEarly {
    let problem = "an external trainer does not report its validation loss; set it to false"
    section.note(.conflict(problem), "early_stopping")
  }
  return arguments
}

private func readAdapters(_ section: Section) -> LoRAConfig {
  var adapters = LoRAConfig()
  section.take("r", .integer(1...4_096), into: &adapters.rank)
  section.take("lora_alpha", .number(above: 0, to: 1e5), into: &adapters.alpha)
  if let words = section.words("target_modules", of: AdaptedLayer.allCases.map(\.rawValue)) {
    adapters.targets = Set(words.compactMap { AdaptedLayer(rawValue: $0) })
  }
  return adapters
}

/// A number of epochs that is given explicitly is not raised by default.
private func readMinSteps(_ section: Section, into steps: inout Int?) {
  if section.entry("num_train_epochs") != nil { steps = nil }
  steps = section.value("min_steps", .integer(0...1_000_000)) ?? steps
}

extension ValueParser<Trainable> {
  static func oneOf(_ values: [Trainable]) -> Self {
    ValueParser(allowed: "one of: " + values.map(\.written).joined(separator: ", ")) { text in
      values.first { $0.written == text }
    }
  }
}

extension Trainable {
  /// The name in `cluster.yaml` and on the command line.
  var written: String {
    switch self {
    case .projector: "projector"
    case .projectorAndLanguage: "projector-and-language"
    case .all: "all"
    case .visionAndProjector: "vision-and-projector"
    }
  }
}
