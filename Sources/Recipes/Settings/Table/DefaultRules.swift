package import ComdClients
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
import ComdSharedRules
import ComdTaskRules
import Foundation

// The defaults that depend on something: the kind of run or of student, the request limit, or the
// size of the model or the folder. They are the same for flags and for config files.

/// What the defaults may ask about the world. Unless these functions are replaced, nothing is
/// known, and no file or server is read.
package struct RunEnvironment {
  /// The run's folder; nil if there is none yet.
  package var folder: String?
  /// Whether a model is a vision encoder, and cannot write text.
  package var isEncoder: (_ model: String) throws -> Bool = { _ in false }
  /// Nil if the model cannot be read, which is reported when the models are opened.
  package var parameterCount: (_ model: String) throws -> Int? = { _ in nil }
  package var hasImages: (_ folder: String, _ count: Int) -> Bool = { _, _ in false }
  /// Counts the file of instructions, at least until it has taken this many requests.
  package var countInstructions: (RunSettings, _ requests: Int) -> InstructionCount = { _, _ in
    InstructionCount()
  }
  /// The name of an endpoint's only model.
  package var servedModel: (EndpointSettings) throws -> String? = { _ in nil }
  /// The number of the run's devices for the PyTorch engine; nil if they are on other machines.
  package var deviceCount: Int?
  /// Replaces the default request limit.
  package var requestLimit: Int?
  /// Gives a classifier this many iterations by default, with selection by margin.
  package var classifierIterations: Int?

  package init(folder: String? = nil) { self.folder = folder }

  /// A copy that asks no server. It takes a student from the Hub to be large enough for LoRA.
  var offline: Self {
    var copy = self
    copy.servedModel = { _ in nil }
    copy.parameterCount = { model in
      guard model.hasPrefix("/") else { return RunSettings.loRAParametersMin }
      return try? parameterCount(model)
    }
    return copy
  }
}

/// Some of the user's instructions, and the requests that it would take to answer them.
package struct InstructionCount {
  package var instructions = 0
  package var requests = 0
  /// The instructions about an image that a few words are likely to answer.
  package var shortQuestions = 0

  package init() {}

  /// Whether a request has two answers or more, on average.
  fileprivate var hasLists: Bool { instructions >= 2 * requests }
}

/// What a default is computed from.
struct DefaultContext {
  /// Only the settings above the present one in the table have their values yet.
  var settings: RunSettings
  var environment: RunEnvironment
  /// The valid values that the user has given, by key.
  var givenValues: [String: AnyValue]
  /// The folder of the config file, or else the working directory.
  var configFolder: String

  fileprivate func given<Value>(_ key: String, as: Value.Type = Value.self) -> Value? {
    givenValues[key]?.base as? Value
  }

  fileprivate func isGiven(_ key: String) -> Bool { givenValues[key] != nil }

  fileprivate var isTask: Bool { settings.task != nil }
  fileprivate var usesLoRA: Bool { settings.finetune.adapters != nil }

  /// Whether the limit leaves too few answers for the paper's batch size.
  fileprivate var hasFewAnswers: Bool {
    !isTask && settings.method.maxTeacherRequests ?? .max < Thresholds.manyRequests
  }

  /// Whether the batch begins small, and grows with the number of samples. A user who has tuned one
  /// of the values that would change keeps them all.
  fileprivate var growsBatch: Bool {
    let tuned = ["finetune.batch_size", "finetune.virtual_ranks", "finetune.learning_rate"]
    return !isTask && usesLoRA && !settings.device.usesTorch && settings.engine?.train == nil
      && !tuned.contains(where: isGiven)
  }

  fileprivate var hasSmallBatch: Bool { hasFewAnswers || growsBatch }

  /// The user's instructions, if answering all would take at least this many times the limit, so
  /// that the run could select among them. A judge that the user has asked for rules that out.
  fileprivate func instructions(beyondLimitTimes factor: Int) -> InstructionCount? {
    var settings = self.settings
    guard !isTask, isGiven("data.instructions"), let limit = settings.method.maxTeacherRequests,
      settings.method.preset != .paper, settings.judge == nil,
      given("method.scores") ?? ScoreSource.agreement == .agreement,
      given("method.answers") != AnswerSource.references,
      settings.data.instructionsLimit ?? .max >= factor * limit
    else { return nil }
    settings.turns = given("method.turns") ?? settings.turns
    let count = environment.countInstructions(settings, factor * limit)
    return count.requests >= max(1, factor * limit) ? count : nil
  }

  /// Whether a request has several answers. If the user's instructions use up the limit, the
  /// teacher writes none, so that depends on how many of them share an image.
  fileprivate var hasAnswerLists: Bool {
    guard settings.method.usesAnswerLists else { return false }
    return instructions(beyondLimitTimes: 1).map(\.hasLists) ?? true
  }

  /// Whether the run is like those in which selection has beaten a random sample. They used LoRA,
  /// and single questions with short answers, of which the limit covered at most half.
  fileprivate func instructionSelectionPays() throws -> Bool {
    guard hasFewAnswers, let limit = settings.method.maxTeacherRequests,
      limit >= Thresholds.instructionSelectionRequests,
      let count = instructions(beyondLimitTimes: 2), !count.hasLists,
      2 * count.shortQuestions > count.instructions
    else { return false }
    return try given("finetune.lora") ?? defaultsToLoRA()
  }

  /// Whether the settings ask for selection among instructions, for a student with LoRA.
  fileprivate var selectsWithLoRA: Bool {
    !isTask && usesLoRA && settings.method.selection == .margin && settings.method.iterations > 1
  }

  fileprivate func defaultsToLoRA() throws -> Bool {
    if settings.device.usesTorch { return true }
    guard prefersLoRA else { return false }
    let count = try environment.parameterCount(settings.models.student.path)
    return count ?? 0 >= RunSettings.loRAParametersMin
  }

  /// One for each device of the PyTorch engine, because each rank's gradient is copied to the host.
  /// Nil for the native engine.
  fileprivate var deviceRanks: Int? {
    settings.device.usesTorch ? environment.deviceCount ?? Thresholds.clusterDevices : nil
  }

  /// Whether a student that is large enough gets LoRA.
  fileprivate var prefersLoRA: Bool {
    let parts = given("finetune.trainable") ?? Trainable.projectorAndLanguage
    return given("finetune.lora")
      ?? (parts == .projectorAndLanguage && settings.engine?.train == nil)
  }
}

extension RunSettings {
  /// A smaller student has little to adapt, and its weights take little memory to train.
  package static let loRAParametersMin = 100_000_000
}

private enum Thresholds {
  static let manyRequests = 10_000
  /// A coordinator does not know how many workers will join.
  static let clusterDevices = 4
  /// Selection by margin pays in runs that are at least this large. It costs feature extraction for
  /// several times as many images.
  static let selectionRequests = 1_000
  static let selectionImagesPerRequest = 4
  /// Selection among instructions was measured at 1,200 requests. This includes the default limit.
  static let instructionSelectionRequests = 800
}

// MARK: - Models and data

extension DefaultValue<String> {
  static let runName = chosen("the name of the run's folder") { context in
    context.environment.folder.map(ComdSettings.runName(ofFolder:)) ?? "comd"
  }

  static let instructionsFile = derived("questions.json in the run's folder") { context in
    absolutePath((context.environment.folder ?? context.configFolder) + "/questions.json")
  }

  static let servedModel = chosen("the endpoint's only model") { context in
    try context.environment.servedModel(context.settings[endpointOf: .teacher])
  }
}

/// A valid run name for a folder of any name: `Ubung-2` for `Übung 2`.
package func runName(ofFolder folder: String) -> String {
  let name = URL(filePath: absolutePath(folder)).lastPathComponent
  let unaccented = name.decomposedStringWithCanonicalMapping.unicodeScalars.filter {
    !$0.properties.isGraphemeExtend
  }
  let words = String(unaccented).matches(of: /[A-Za-z0-9._-]+/).map(\.output)
  let valid = words.joined(separator: "-").drop { $0 == "." }.prefix(64)
  return valid.isEmpty ? "run" : String(valid)
}

extension DefaultValue<ClassifierSettings> {
  static let encoder = derived("auto, if no student is named and the answers are classes") {
    let isPossible = !$0.isGiven("models.student.path") && $0.settings.classifierConflict == nil
    return isPossible ? ClassifierSettings() : nil
  }
}

extension DefaultValue<TaskSettings.Resolution> {
  static let teacherResolution = derived("auto; original for a local model with the preset paper") {
    $0.settings.method.preset == .paper && $0.settings.endpoints[.teacher] == nil
      ? .original : .auto
  }
}

// MARK: - Method

extension DefaultValue<MethodPreset> {
  /// With the standard prompts, SmolVLM-500M writes answers or single words, and not instructions.
  /// The built-in models, which are smaller still, follow no prompt.
  static let preset = chosen(
    """
    standard; small-teacher for a local teacher of 100 million to a billion parameters, unless you \
    set \(key: "prompts")
    """
  ) { context in
    guard context.settings.endpoints[.teacher] == nil, !context.isGiven("prompts"),
      let count = try? context.environment.parameterCount(context.settings.models.teacher.path)
    else { return .standard }
    return (100_000_000..<1_000_000_000).contains(count) ? .smallTeacher : .standard
  }
}

extension DefaultValue<Int> {
  private static let requestsForSingleAnswers = 2_000
  /// A list costs about four times as much as a single answer, and about half of these requests are
  /// lists. So both limits cost about the same.
  private static let requestsForAnswerLists = 900

  /// The user's own wording must not be replaced by the built-in prompt for lists, an answer in a
  /// list has no logprobs of its own, and another augmentor's answers would not be the teacher's.
  static let answersPerRequest = derived(
    """
    15; 1 with the preset small-teacher, with \(key: "filters.confidence"), with \
    \(key: "models.augmentor"), or with your own prompts for the augmentor but no pair_list.txt
    """
  ) { context in
    let method = context.settings.method
    let needsSingleAnswers =
      method.preset == .smallTeacher || context.isGiven("filters.confidence")
      || method.hasOwnAugmentor || context.settings.hasAugmentorPromptWithoutAnswers
    return needsSingleAnswers ? 1 : 15
  }

  static let instructionsPerImage = derived("3 without \(key: "data.instructions")") { context in
    context.isGiven("data.instructions") ? nil : 3
  }

  static let requestLimit = derived(
    """
    \(TaskSettings.defaultMaxTeacherRequests) with \(key: "task.prompt"), otherwise \
    \(requestsForAnswerLists), or \(requestsForSingleAnswers) if \
    \(key: "method.answers_per_request") is 1; none for `comd label`
    """
  ) { context in
    if let limit = context.environment.requestLimit { return limit }
    if context.isTask { return TaskSettings.defaultMaxTeacherRequests }
    return context.settings.method.usesAnswerLists
      ? requestsForAnswerLists : requestsForSingleAnswers
  }

  /// Without a prompt, one iteration is plain distillation. More iterations pay only where the
  /// student selects from the user's data: see docs/results.md.
  static let iterations = chosen(
    """
    1; 4 with LoRA, at least \(Thresholds.instructionSelectionRequests) requests and twice as many \
    single questions with short answers; 4 for a classifier with at least \
    \(Thresholds.selectionRequests) requests and \(Thresholds.selectionImagesPerRequest) images \
    per request; in `comd label`, a classifier continues as long as that saves requests
    """
  ) { context in
    let maySelect = context.given("method.selection") != SelectionRule.random
    guard context.settings.classifier != nil else {
      return try maySelect && context.instructionSelectionPays() ? 4 : 1
    }
    if let iterations = context.environment.classifierIterations { return iterations }
    let limit = context.settings.plannedRequestLimit
    let selectionPays =
      maySelect && limit >= Thresholds.selectionRequests
      && context.environment.hasImages(
        context.settings.data.images, Thresholds.selectionImagesPerRequest * limit)
    return selectionPays ? 4 : 1
  }

  /// A limit would have to keep requests back for every possible retry.
  static let judgeAttempts = derived("1 under a request limit, otherwise 3") { context in
    context.settings.method.maxTeacherRequests == nil ? 3 : 1
  }

  static let answerTokens = derived(
    "\(ImageTask.defaultMaxTokens) with \(key: "task.prompt"), otherwise \(TokenLimits().answer)"
  ) { $0.isTask ? ImageTask.defaultMaxTokens : TokenLimits().answer }
}

extension DefaultValue<SelectionRule> {
  static let selection = chosen(
    """
    margin for several iterations on more instructions than the limit covers, or if comd chooses \
    several iterations for a classifier; otherwise random
    """
  ) { context in
    guard context.settings.classifier != nil else {
      let selects =
        context.settings.method.iterations > 1 && context.instructions(beyondLimitTimes: 1) != nil
      return selects ? .margin : .random
    }
    let choseSeveral =
      !context.isGiven("method.iterations") && context.settings.method.iterations > 1
    return choseSeveral || context.environment.classifierIterations != nil ? .margin : .random
  }
}

extension DefaultValue<ScoreSource> {
  static let scores = derived("expected with \(key: "models.judge")") { context in
    context.settings.judge == nil ? nil : .expected
  }
}

// MARK: - Training

// These values are tuned for SmolVLM-256M: on handwriting and receipts for a task, and on about a
// thousand requests for instructions. The paper's are for a 7B student and a large dataset.

extension DefaultValue<Int> {
  private static let taskSteps = 150

  /// With lists, a sample has about four times as many answers.
  static let batchSize = chosen(
    """
    8 for a task; otherwise 16, but 2 with lists of answers and 4 without, if the batch grows by \
    default or the limit is below \(Thresholds.manyRequests) requests; with \(key: "device"), at \
    least 2 for each virtual rank
    """
  ) { context in
    var usual = context.isTask ? 8 : 16
    if context.hasSmallBatch { usual = context.hasAnswerLists ? 2 : 4 }
    guard let ranks = context.deviceRanks else { return usual }
    return max(usual, 2 * (context.given("finetune.virtual_ranks") ?? ranks))
  }

  static let virtualRanks = chosen(
    """
    4 for a task; otherwise 16, but 2 if the batch grows by default or the limit is below \
    \(Thresholds.manyRequests) requests; with \(key: "device"), one for each device, or \
    \(Thresholds.clusterDevices) for `comd coordinator`
    """
  ) { $0.deviceRanks ?? ($0.isTask ? 4 : $0.hasSmallBatch ? 2 : 16) }

  static let maxBatchSize = chosen(
    """
    64 for instructions with LoRA on the native engine, unless you set \
    \(key: "finetune.batch_size"), \(key: "finetune.virtual_ranks") or \
    \(key: "finetune.learning_rate")
    """
  ) { $0.growsBatch ? 64 : nil }

  static let pretrainingRanks = chosen("16; with \(key: "device"), as for fine-tuning") {
    $0.deviceRanks
  }

  /// A student that continues through several iterations sees the earlier answers again anyway.
  /// With lists, one epoch has more tokens than two have without.
  static let epochs = chosen(
    """
    1, but for instructions without lists of answers, under a limit below \
    \(Thresholds.manyRequests) requests: 2 for one iteration, and 3 for selection by margin \
    with LoRA
    """
  ) { context in
    guard context.hasFewAnswers, !context.hasAnswerLists else { return 1 }
    if context.selectsWithLoRA, context.instructions(beyondLimitTimes: 1) != nil { return 3 }
    return context.settings.method.iterations == 1 ? 2 : 1
  }

  static let fineTuningSteps = chosen(
    """
    unless the epochs are given, \(taskSteps) for a task, and otherwise 15 under a limit below \
    \(Thresholds.manyRequests) requests
    """
  ) { context in
    if context.isGiven("finetune.num_train_epochs") { return nil }
    return context.isTask ? taskSteps : context.hasFewAnswers ? 15 : nil
  }

  static let pretrainingSteps = derived("\(taskSteps) for a task, unless the epochs are given") {
    $0.isTask && !$0.isGiven("pretrain.num_train_epochs") ? taskSteps : nil
  }
}

extension DefaultValue<Bool> {
  /// Pretraining puts the projector into the adapter anyway.
  static let freezesProjector = derived(
    "true with the PyTorch engine, unless the projector is pretrained or given a learning rate"
  ) { context in
    context.settings.device.usesTorch && !context.settings.hasPretraining
      && !context.isGiven("finetune.projector_learning_rate")
  }

  static let lora = chosen(
    """
    true for a student of at least \(RunSettings.loRAParametersMin / 1_000_000) million \
    parameters, unless \(key: "finetune.trainable") or \(key: "engine.train") rules it out; true \
    with \(key: "device")
    """
  ) { try $0.defaultsToLoRA() }

  static let earlyStopping = derived("true without \(key: "engine.train")") { context in
    context.settings.engine?.train == nil
  }
}

extension DefaultValue<Double> {
  static let learningRate = derived(
    """
    with LoRA, 1e-3 for a task and 5e-4 for instructions, or 2.5e-4 for selection by margin with 3 \
    epochs or more; without LoRA, 5e-5 and 2e-5. A task's student that is too small for LoRA keeps \
    1e-3
    """
  ) { context in
    if context.selectsWithLoRA, context.settings.finetune.epochs >= 3 { return 2.5e-4 }
    if context.isTask { return context.prefersLoRA ? 1e-3 : 5e-5 }
    return context.usesLoRA ? 5e-4 : 2e-5
  }

  static let warmupRatio = derived("0.05 for a task or with LoRA, otherwise 0.03") { context in
    context.isTask || context.usesLoRA ? 0.05 : 0.03
  }

  /// At the adapters' rate, the projector forgets kinds of image that the run does not have.
  static let projectorLearningRate = derived(
    "1e-4 for a task, at most 1e-4 with replay, and otherwise the learning rate"
  ) { context in
    let rate = 1e-4
    if context.settings.finetune.freezesProjector { return nil }
    if context.isTask { return rate }
    let settings = context.settings
    return settings.method.replays && settings.finetune.learningRate > rate ? rate : nil
  }
}
