import ChatTemplates
import Distillation
import Domain
import Foundation
import Tasks

/// Reads the whole file; reports a problem and returns nil if a required key is missing.
func readCluster(_ root: Section, _ places: PathResolver) -> ClusterSettings? {
  // Without models and data, these placeholders are never returned.
  var settings = ClusterSettings(
    models: ModelsSettings(teacher: .endpoint, student: .endpoint),
    data: DataSettings(instructions: "", images: ""))
  root.take("run", .name, into: &settings.run)
  settings.coordinator = root.section("coordinator", readCoordinator)
  let isTask = root.entry("task") != nil
  settings.task = isTask ? root.section("task") { readTask($0, places) } : nil
  let (hasModels, namesStudent) = root.section("models", required: true) {
    (readModels($0, places, isTask: isTask, into: &settings), $0.entry("student") != nil)
  }
  let data = root.section("data", required: true) { section in
    section.take("max_invalid_fraction", .number(0...1), into: &settings.reading.badRecords)
    section.take("encoding", .oneOf, into: &settings.reading.encoding)
    settings.reading.imageRoots = places.paths(section, "image_roots")
    settings.reading.instructionsPerImage = section.value(
      "instructions_per_image", .integer(BootstrapPlan.perImageRange))
    if isTask {
      refuseInTask(section, "instructions", "instructions_per_image", "max_instructions")
    }
    let generates = settings.reading.instructionsPerImage != nil
    return readData(section, places, generates: generates, isTask: isTask)
  }
  root.section("method") { section in
    if isTask {
      readTaskMethod(section, into: &settings)
    } else {
      readMethod(section, into: &settings)
    }
  }
  let seed = settings.method.seed
  settings.filters = root.section("filters") { readFilters($0, places) }
  let limits = root.section("max_new_tokens") { readTokenLimits($0, isTask: isTask) }
  settings.maxTokens = limits
  settings.task?.definition.maxTokens = limits.answer
  if isTask { settings.minSteps = ClusterSettings.taskMinSteps }
  (settings.pretrain, settings.encoderDistillation) = root.section("pretrain") { section in
    readMinSteps(section, into: &settings.minSteps.pretrain)
    let distillation = readEncoderDistillation(section, places, data)
    // A task gets an encoder teacher when its student is shrunk.
    let distills = distillation != nil || isTask && data?.hasTextForPretraining != true
    return (readPretraining(section, distills, seed: seed), distillation)
  }
  if isTask { refuseInTask(root, "prompts") }
  settings.prompts = readPrompts(root, places)
  settings.timing = root.section("timing", readTiming)
  settings.evaluate = root.list("evaluate") { readEvaluation($0, places) }.compactMap(\.self)
  settings.engine = root.entry("engine") == nil ? nil : root.section("engine", readEngine)
  settings.budget = root.value("budget", .number(above: 0, to: 1e12))
  root.take("verify", .percentage, into: &settings.verify)

  settings.data = data ?? settings.data
  if hasModels {
    let conflict = settings.classifierConflict
    if let classifier = settings.classifier {
      // The student keeps its precision.
      let student = settings.models.student
      settings.useClassifier(classifier)
      settings.models.student = student
      // If the task is invalid, that has been reported.
      if let conflict, isTask == (settings.task != nil) {
        root.note(.conflict(conflict), "models")
      }
    } else if !namesStudent, conflict == nil {
      settings.useClassifier(ClassifierSettings())
    }
  }
  root.section("finetune") { readFineTuning($0, into: &settings) }
  return hasModels && data != nil ? settings : nil
}

private func refuseInTask(_ section: Section, _ keys: String...) {
  for key in keys where section.entry(key) != nil {
    section.note(.conflict("a run with a `task` does not use it; remove one"), key)
  }
}

/// A number of epochs that is given explicitly is not raised by default.
private func readMinSteps(_ section: Section, into steps: inout Int?) {
  if section.entry("num_train_epochs") != nil { steps = nil }
  steps = section.value("min_steps", .integer(0...1_000_000)) ?? steps
}

private func readCoordinator(_ section: Section) -> CoordinatorSettings {
  var coordinator = CoordinatorSettings()
  section.take("control", .zeroMQ, into: &coordinator.control)
  section.take("bulk", .zeroMQ, into: &coordinator.bulk)
  section.take("dashboard", .dashboard, into: &coordinator.dashboard)
  section.take("journal", .bytesOrNone, into: &coordinator.journalBytesMax)
  let (control, bulk) = (coordinator.control.port, coordinator.bulk.port)
  let dashboard = coordinator.dashboard?.port ?? 0
  let pairs = [
    ("bulk", bulk, "control", control),
    ("dashboard", dashboard, "bulk", bulk),
    ("dashboard", dashboard, "control", control),
  ]
  for (key, port, other, taken) in pairs where port != 0 && port == taken {
    section.note(.conflict("port \(port) is also that of \(other); each needs its own"), key)
  }
  return coordinator
}

/// - Parameter generates: whether the teacher generates the instructions if their file is missing.
private func readData(_ section: Section, _ places: PathResolver, generates: Bool, isTask: Bool)
  -> DataSettings?
{
  let resolver = generates ? PathResolver(folder: places.folder, inputs: .unchecked) : places
  let instructions = isTask ? "" : resolver.path(section, "instructions", required: true)
  let images = places.path(section, "images", required: true)
  var data = DataSettings(instructions: instructions ?? "", images: images ?? "")
  data.captions = places.path(section, "captions")
  data.conversations = places.path(section, "conversations")
  if data.captions != nil, data.conversations != nil {
    section.note(
      .conflict("projector pretraining uses either captions or conversations; remove one"),
      "conversations")
  }
  data.instructionsLimit = section.value("max_instructions", .integer(1...1_000_000_000))
  data.captionsLimit = section.value("max_captions", .integer(1...1_000_000_000))
  data.validationSize = section.value("validation_size", .integer(0...1_000_000))
  return instructions == nil || images == nil ? nil : data
}

/// Every other key is about the judge, the augmentor or sampling; `Section.close` reports it.
private func readTaskMethod(_ section: Section, into settings: inout ClusterSettings) {
  (settings.scores, settings.answers) = (.agreement, .references)
  settings.method = Method(iterations: 1, temperature: 0, seed: section.value("seed", .seed) ?? 1)
  section.take("iterations", .integer(1...1_000), into: &settings.method.iterations)
  readSelection(section, into: &settings.method)
}

private func readMethod(_ section: Section, into settings: inout ClusterSettings) {
  var method = Method()
  section.take("iterations", .integer(0...1_000), into: &method.iterations)
  section.take("threshold", .number(0...10), into: &method.threshold)
  method.minNewInstructions = section.value("min_new_instructions", .integer(0...10_000_000))
  section.take("max_rouge_l", .number(above: 0, to: 1), into: &method.rougeLMax)
  section.take("temperature", .number(0...10), into: &method.temperature)
  section.take("judge_attempts", .integer(1...100), into: &method.judgeAttempts)
  section.take("seed", .seed, into: &method.seed)
  section.take("max_turns", .integer(1...1_000), into: &method.turnsMax)
  section.take(
    "max_instruction_chars", .integer(1...100_000), into: &method.instructionCharactersMax)
  method.checksJudge = section.value("check_judge", .flag) ?? true
  method.maxTeacherRequests = section.value(
    "max_teacher_requests", .integer(TaskSettings.maxTeacherRequestsRange))
  readSelection(section, into: &method)
  let isPaper = section.value("preset", .oneOf) == MethodPreset.paper
  if isPaper {
    (settings.trainOn, settings.samples) = (.new, .multiTurn)
    (settings.images, settings.turns) = (.same, .split)
    method.minNewInstructions = method.minNewInstructions ?? 0
  }
  // Under a limit, requests go to a judge only if the user asks for one.
  if method.maxTeacherRequests != nil, !isPaper { settings.scores = .agreement }
  section.take("scores", .oneOf, into: &settings.scores)
  method.paysJudge = method.maxTeacherRequests != nil && settings.scores != .agreement
  if method.paysJudge, section.entry("judge_attempts") == nil { method.judgeAttempts = 1 }
  settings.method = method
  section.take("train_on", .oneOf, into: &settings.trainOn)
  section.take("samples", .oneOf, into: &settings.samples)
  section.take("images", .oneOf, into: &settings.images)
  section.take("turns", .oneOf, into: &settings.turns)
  section.take("answers", .oneOf, into: &settings.answers)
  if method.paysJudge, settings.answers == .references {
    let problem = "max_teacher_requests cannot cover judging all references: set scores: agreement"
    section.note(.conflict(problem), "answers")
  }
}

private func readSelection(_ section: Section, into method: inout Method) {
  if let rule: SelectionRule = section.value("selection", .oneOf) { method.selection = rule }
  method.candidatesPerAnswer = section.value(
    "candidates_per_answer", .integer(Method.candidatesPerAnswerRange))
}

private func readTokenLimits(_ section: Section, isTask: Bool) -> TokenLimits {
  var limits = TokenLimits()
  if isTask { limits.answer = ImageTask.defaultMaxTokens }
  section.take("answer", .integer(1...100_000), into: &limits.answer)
  section.take("judge", .integer(1...100_000), into: &limits.judge)
  section.take("instruction", .integer(1...100_000), into: &limits.instruction)
  return limits
}

private func readTraining(
  _ section: Section, defaults: TrainingArguments,
  among trainable: [Trainable] = Trainable.allCases.filter { $0 != .heads }
) -> TrainingArguments {
  var arguments = defaults
  section.take("batch_size", .integer(1...1_000_000), into: &arguments.batch)
  section.take("learning_rate", .number(above: 0, to: 1), into: &arguments.learningRate)
  section.take("warmup_ratio", .number(0...1), into: &arguments.warmupRatio)
  section.take("num_train_epochs", .integer(1...10_000), into: &arguments.epochs)
  section.take("weight_decay", .number(0...1), into: &arguments.weightDecay)
  if let betas = section.values("betas", count: 2, .number(from: 0, below: 1)) {
    (arguments.beta1, arguments.beta2) = (betas[0], betas[1])
  }
  section.take("adam_epsilon", .number(above: 0, to: 1), into: &arguments.epsilon)
  section.take("max_grad_norm", .number(0...1e6), into: &arguments.maxGradNorm)
  section.take("trainable", .oneOf(trainable), into: &arguments.trained)
  section.take("virtual_ranks", .integer(1...4_096), into: &arguments.virtualRanks)
  section.take("save_steps", .integer(1...1_000_000), into: &arguments.checkpointEvery)
  section.take("gradient_checkpointing", .flag, into: &arguments.gradientCheckpointing)
  section.take("optimizer_replicas", .integer(0...64), into: &arguments.optimizerReplicas)
  section.take("gradient_dtype", .oneOf, into: &arguments.gradientFormat)
  return arguments
}

private func readPretraining(_ section: Section, _ distillsEncoder: Bool, seed: UInt64)
  -> TrainingArguments
{
  let defaults =
    distillsEncoder ? ClusterSettings.encoderDistillationDefault : ClusterSettings.pretrainDefault
  let arguments = readTraining(section, defaults: defaults(seed))
  if distillsEncoder, arguments.trained != .visionAndProjector {
    let problem = "with an encoder_teacher, set trainable: vision-and-projector, or remove it"
    section.note(.conflict(problem), "trainable")
  }
  if section.entry("lora") != nil {
    let problem = "projector pretraining does not support LoRA; put lora under finetune"
    section.note(.conflict(problem), "lora")
  }
  return arguments
}

private func readFineTuning(_ section: Section, into settings: inout ClusterSettings) {
  readMinSteps(section, into: &settings.minSteps.finetune)
  if settings.classifier != nil {
    settings.finetune = readTraining(section, defaults: settings.finetune, among: [.heads, .all])
    return readAugmentation(section, into: &settings.finetune.augmentation)
  }
  let (lora, isExternal) = (section.entry("lora"), settings.engine?.train != nil)
  let isOff = section.written("lora") == "false"
  var defaults = ClusterSettings.finetuneDefault(seed: settings.method.seed)
  if settings.task != nil {
    let trainable = section.written("trainable") ?? defaults.trained.written
    defaults = ClusterSettings.taskFinetuneDefault(
      seed: settings.method.seed,
      usesLoRA: lora == nil ? trainable == defaults.trained.written && !isExternal : !isOff)
    defaults.stopsEarly = section.value("early_stopping", .flag) ?? !isExternal
    section.take("save_bf16", .flag, into: &defaults.savesBF16)
    if isExternal, defaults.stopsEarly {
      let problem = "an external trainer does not report its validation loss; set it to false"
      section.note(.conflict(problem), "early_stopping")
    }
  }
  settings.finetune = readTraining(section, defaults: defaults)
  settings.usesDefaultLoRA = lora == nil && defaults.adapters != nil
  if lora != nil, !isOff { settings.finetune.adapters = section.section("lora", readAdapters) }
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

private func readAdapters(_ section: Section) -> LoRAConfig {
  var adapters = LoRAConfig()
  section.take("r", .integer(1...4_096), into: &adapters.rank)
  section.take("lora_alpha", .number(above: 0, to: 1e5), into: &adapters.alpha)
  if let words = section.words("target_modules", of: AdaptedLayer.allCases.map(\.rawValue)) {
    adapters.targets = Set(words.compactMap { AdaptedLayer(rawValue: $0) })
  }
  return adapters
}

private func readPrompts(_ root: Section, _ places: PathResolver) -> String? {
  guard let folder = places.path(root, "prompts") else { return nil }
  if places.inputs == .mustExist, FileManager.default.fileExists(atPath: folder) {
    do throws(SettingsError) {
      _ = try loadPrompts(folder: folder)
    } catch {
      for problem in error.problems { root.log.note(problem) }
    }
  }
  return folder
}

private func readTiming(_ section: Section) -> Timing {
  var timing = Timing()
  let longer = ValueParser<Duration>.time(.milliseconds(100) ... .seconds(86_400))
  section.take("heartbeat", .time(.milliseconds(10) ... .seconds(60)), into: &timing.heartbeatEvery)
  section.take("suspect_after", longer, into: &timing.suspectAfter)
  section.take("gone_after", longer, into: &timing.goneAfter)
  section.take("lease", longer, into: &timing.leaseDuration)
  section.take("first_step", longer, into: &timing.firstStepPatience)
  let order = [
    ("suspect_after", timing.suspectAfter, "two heartbeats", timing.heartbeatEvery * 2),
    ("gone_after", timing.goneAfter, "suspect_after", timing.suspectAfter),
    ("lease", timing.leaseDuration, "two heartbeats", timing.heartbeatEvery * 2),
  ]
  for (key, time, other, least) in order where time < least {
    let problem = "\(time.written) is less than \(other), \(least.written); increase it"
    section.note(.conflict(problem), key)
  }
  return timing
}

private func readEvaluation(_ section: Section, _ places: PathResolver) -> EvaluationSettings? {
  let name: EvaluationFormat? = section.required("name", .oneOf)
  let path = places.path(section, "path", required: true)
  let limit = section.value("limit", .integer(1...1_000_000_000))
  let temperature = section.value("temperature", .number(0...10))
  guard let name, let path else { return nil }
  var evaluation = EvaluationSettings(name: name, path: path, limit: limit)
  if let temperature { evaluation.temperature = temperature }
  return evaluation
}

extension ValueParser<ChatTemplate> {
  static let conversation = ValueParser(
    allowed: "one of: own, " + ChatTemplate.names.joined(separator: ", ")
  ) {
    ChatTemplate.named($0)
  }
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
    case .heads: "heads"
    }
  }
}
