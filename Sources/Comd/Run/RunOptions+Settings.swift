import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdFormats
import ComdLocations
import ComdSchemas
import ComdSettings
import ComdStore
import ComdTasks
import ComdTransformer

// Turns options into settings. A value comes from the first of these sources that has it:
//
// 1. An option that is set.
// 2. The settings saved in the run's folder, but only for the choices that comd made by looking at
//    the endpoint, the images or the limit: the served model, the iterations and the batch size. A
//    resumed run has to keep those, even if the endpoint, the images or the limit have changed.
// 3. The defaults.

extension RunOptions {
  /// The settings that these options stand for.
  ///
  /// - Parameter saved: the settings in the run's folder, if there are any.
  func settings(in folder: String, saved: RunSettings?, _ reporter: Reporter) throws -> RunSettings
  {
    var settings = try defaultSettings(in: folder, saved: saved)

    // The order matters. The student depends on the task and the seed. Choosing it resets the
    // fine-tuning settings, and the iterations depend on its kind.
    applyGeneralOptions(to: &settings, in: folder)
    if var task = settings.task {
      apply(to: &task)
      settings.task = task
      try chooseStudent(of: task, in: &settings, reporter)
    } else {
      try chooseFineTuningOnInstructions(of: &settings, in: folder, saved: saved, reporter)
      if saved == nil { warnIfTeacherIsSmall(reporter) }
    }
    try applyDescriptions(to: &settings)
    try applyFineTuning(to: &settings)
    chooseIterations(of: &settings, in: folder, saved: saved, reporter)
    applyTokenLimit(to: &settings)
    return settings
  }

  private func applyGeneralOptions(to settings: inout RunSettings, in folder: String) {
    settings.run = runName(ofFolder: folder)
    if let seed { settings.method.seed = seed }
    if let budget = teacher.budget { settings.budget = budget }
    if let validationSize { settings.data.validationSize = validationSize }
  }

  private func applyTokenLimit(to settings: inout RunSettings) {
    let answerTokens = maxNewTokens ?? settings.maxTokens.answer
    settings.maxTokens.answer = answerTokens
    settings.task?.definition.maxTokens = answerTokens
  }

  private func apply(to task: inout TaskSettings) {
    task.labels += labels.map { absolutePath($0) }.filter { !task.labels.contains($0) }
    if let maxTeacherRequests {
      task.maxTeacherRequests = maxTeacherRequests
    } else if let limit = defaults.maxTeacherRequests {
      task.maxTeacherRequests = limit
    }
    if let resolution { task.resolution = resolution }
    if let resolution = teacher.resolution { task.teacherResolution = resolution }
    if let target { task.target = target }
    if let grouping { task.grouping = grouping }
    if !calibrates { task.calibrates = false }
    task.imageOptions = imageOptions
  }

  private func applyDescriptions(to settings: inout RunSettings) throws {
    if descriptions.isEmpty { return }
    guard settings.classifier != nil, let labels = settings.task?.definition.heads?.labels else {
      throw ComdError.invalidInput("--describe is for a classifier, and this student is none")
    }
    if let unknown = Set(descriptions.keys).subtracting(labels).min() {
      throw ComdError.invalidInput(
        "--describe: '\(unknown)' is not a class of the task, such as '\(labels[0])'")
    }
    settings.task?.descriptions.merge(descriptions) { _, new in new }
  }

  private func applyFineTuning(to settings: inout RunSettings) throws {
    guard let learningRate else { return }
    guard settings.classifier == nil else {
      throw ComdError.invalidInput("a classifier is not fine-tuned, so it has no --learning-rate")
    }
    settings.finetune.learningRate = learningRate
  }
}

// MARK: - Defaults

extension RunOptions {
  private static let smallBatchSize = 4

  /// The teacher, the data and the task of these options, with defaults for everything else.
  private func defaultSettings(in folder: String, saved: RunSettings?) throws -> RunSettings {
    let task = try ImageTask(prompt: prompt, choices: choices, schema: schema, maxTokens: nil)
    try requireConsistency()
    var teacher = teacher
    try teacher.keepServedModel(saved?.endpoints[.teacher]?.model)
    let endpoint = try teacher.endpointInRun(of: task)
    let models = ModelsSettings(
      teacher: endpoint == nil ? .teacher(named: teacher.model) : .endpoint,
      student: .student(named: studentModel ?? TaskSettings.defaultStudent))
    var data = DataSettings(instructions: "", images: absolutePath(images))
    data.captions = captions.map { absolutePath($0) }

    var settings: RunSettings
    if let task {
      let schemaFile = schema.map { absolutePath($0) }
      settings = RunSettings(
        task: TaskSettings(task, schemaFile: schemaFile), models: models, data: data)
    } else {
      settings = competitiveSettings(models, data, in: folder)
    }
    settings.endpoints[.teacher] = endpoint
    return settings
  }

  /// The settings of a run without a prompt.
  private func competitiveSettings(
    _ models: ModelsSettings, _ data: DataSettings, in folder: String
  ) -> RunSettings {
    var settings = RunSettings(models: models, data: data)
    settings.data.instructions = absolutePath(instructions ?? folder + "/questions.json")
    if instructions == nil {
      settings.reading.instructionsPerImage =
        instructionsPerImage ?? Self.defaultInstructionsPerImage
    }
    settings.use(preset ?? .standard)
    settings.method.maxTeacherRequests = maxTeacherRequests ?? Self.defaultRequestsForInstructions
    settings.method.judgeAttempts = 1
    if preset != .paper { settings.method.iterations = Self.defaultIterationsForInstructions }
    settings.models.student.resolution = resolution ?? .auto
    if !teacher.isEndpoint { settings.models.teacher.resolution = teacher.resolution ?? .auto }
    return settings
  }

  /// The paper's fine-tuning is for a 7B student and a large dataset. These values were
  /// measured with SmolVLM-256M and about a thousand instructions: see docs/log/loop.md.
  private func chooseFineTuningOnInstructions(
    of settings: inout RunSettings, in folder: String, saved: RunSettings?, _ reporter: Reporter
  ) throws {
    if needsSmallBatches(settings, in: folder, saved: saved) {
      settings.finetune.batch = Self.smallBatchSize
      settings.finetune.virtualRanks = 2
      settings.minSteps.finetune = 15
      // In several iterations, the student sees the earlier answers again anyway.
      let trainsOnce = (iterations ?? settings.method.iterations) == 1
      if trainsOnce, preset != .paper { settings.finetune.epochs = 2 }
    }
    guard try isLargeEnoughForLoRA(settings.models.student, saved: saved, reporter) else { return }
    settings.finetune.adapters = LoRAConfig()
    settings.finetune.learningRate = 5e-4
    settings.finetune.warmupRatio = 0.05
  }

  /// Whether the limit leaves too few answers for the paper's batch size. A run that has started
  /// keeps its choice, even if the limit has changed.
  private func needsSmallBatches(_ settings: RunSettings, in folder: String, saved: RunSettings?)
    -> Bool
  {
    if let saved, (try? RunStore(reading: folder).hasStarted()) == true {
      return saved.finetune.batch == Self.smallBatchSize
    }
    let fewRequestsMax = 10_000
    return settings.method.maxTeacherRequests ?? .max < fewRequestsMax
  }

  /// With the default prompts, SmolVLM-500M writes answers or single words instead of instructions.
  private func warnIfTeacherIsSmall(_ reporter: Reporter) {
    // A teacher that cannot be read is reported when the models are resolved.
    guard preset == nil, !teacher.isEndpoint,
      let path = try? ModelSource.path(of: teacher.model, weights: false, reporter),
      let outline = try? ModelOutline(path), ParameterLayout(outline.config).count < 1_000_000_000
    else { return }
    reporter.warning(
      "the teacher has under a billion parameters, and may not follow the default prompts: check "
        + "its instructions with --preview, and try --preset small-teacher")
  }

  private func isLargeEnoughForLoRA(
    _ student: ModelSettings, saved: RunSettings?, _ reporter: Reporter
  ) throws -> Bool {
    // A resumed run must not depend on the Hub.
    if let saved, saved.task == nil, saved.models.student.path == student.path {
      return saved.finetune.adapters != nil
    }
    let path = try ModelSource.path(of: student.path, weights: false, reporter)
    // A student that cannot be read is reported when the models are resolved.
    guard let outline = try? ModelOutline(path) else { return false }
    return ParameterLayout(outline.config).count >= RunSettings.loRAParametersMin
  }
}

// MARK: - The student of a task

extension RunOptions {
  /// Sets a task's student, and the defaults for its kind.
  private func chooseStudent(
    of task: TaskSettings, in settings: inout RunSettings, _ reporter: Reporter
  ) throws {
    guard let classifier = try namedOrDefaultClassifier(reporter) else {
      try useVisionLanguageStudent(for: task, in: &settings, reporter)
      return
    }
    if let conflict = settings.classifierConflict {
      if let studentModel {
        throw ComdError.invalidInput(
          "--student \(studentModel) is a vision encoder, but \(conflict)")
      }
      // The classifier was only the default, so another kind of student may take its place.
      try useVisionLanguageStudent(for: task, in: &settings, reporter)
    } else {
      settings.useClassifier(classifier)
    }
  }

  private func useVisionLanguageStudent(
    for task: TaskSettings, in settings: inout RunSettings, _ reporter: Reporter
  ) throws {
    let defaults = RunSettings(task: task, models: settings.models, data: settings.data)
    settings.classifier = nil
    settings.finetune = defaults.finetune
    settings.minSteps = defaults.minSteps
    settings.usesDefaultLoRA = true
    settings.models.student = .student(named: studentModel ?? TaskSettings.defaultStudent)
    // The run checks this too, but only after it has downloaded the weights.
    if let side = resolution?.side {
      let path = try ModelSource.path(of: settings.models.student.path, weights: false, reporter)
      try ModelOutline(path).requireWholeTile(at: side)
    }
  }

  /// Nil if the named student is a model that writes text.
  private func namedOrDefaultClassifier(_ reporter: Reporter) throws -> ClassifierSettings? {
    guard let name = studentModel else { return ClassifierSettings() }
    let encoder = ClassifierSettings.Encoder(name)
    let path = try ModelSource.path(of: encoder.model, weights: false, reporter)
    if encoder.pixels == nil {
      // With pixels in its name, even a vision-language model stands for its vision encoder.
      guard let config = try? ModelConfig(folder: path), config.decoder == nil else { return nil }
    } else if resolution?.side != nil {
      throw ComdError.invalidInput("--student \(name) has its resolution: omit --resolution")
    }
    // This throws if the encoder does not support the resolution or the number of layers.
    _ = try ClassifierConfig(
      encoderAt: path, side: encoder.pixels ?? resolution?.side, layers: encoder.layers)
    return ClassifierSettings([encoder])
  }
}

// MARK: - Iterations

extension RunOptions {
  /// Selection by margin has paid in runs that are at least this large: see docs/results.md.
  private static let selectionRequestsMin = 1_000
  private static let selectionImagesPerRequestMin = 4
  /// The iterations of a run for which comd chooses selection by margin.
  private static let selectionIterations = 4

  /// Sets the number of iterations, and how they select their training data.
  private func chooseIterations(
    of settings: inout RunSettings, in folder: String, saved: RunSettings?, _ reporter: Reporter
  ) {
    let hasClassifier = settings.classifier != nil
    // --iterations and random selection each override the default.
    let mayDefaultToMargin = iterations == nil && selection != .random
    if hasClassifier, let classifierIterations = defaults.classifierIterations {
      settings.method.iterations = classifierIterations
      settings.method.selection = .margin
    } else if mayDefaultToMargin, hasClassifier, selectionPays(settings, in: folder, saved: saved) {
      settings.method.iterations = Self.selectionIterations
      settings.method.selection = .margin
      reporter.info(
        "the classifier chooses its training images, which takes longer but makes it more "
          + "accurate; for a random sample, pass --iterations 1")
    }
    if let iterations { settings.method.iterations = iterations }
    if let selection { settings.method.selection = selection }
  }

  /// Whether a classifier's run is large enough for selection by margin. A run that has started
  /// keeps its choice, even if images were added.
  private func selectionPays(_ settings: RunSettings, in folder: String, saved: RunSettings?)
    -> Bool
  {
    if let saved, (try? RunStore(reading: folder).hasStarted()) == true {
      return saved.choseSelectionByMargin
    }
    guard let requests = settings.task?.maxTeacherRequests, requests >= Self.selectionRequestsMin
    else { return false }
    let imagesMin = Self.selectionImagesPerRequestMin * requests
    // A folder that cannot be listed is reported when the run starts.
    return (try? countImages(in: settings.data.images, upTo: imagesMin)) == imagesMin
  }
}

// MARK: - Choices of a resumed run

// The config file has no key for this choice, so it is inferred from the value that it sets.
extension RunSettings {
  /// A task has one iteration by default, and comd adds more only to select by margin.
  fileprivate var choseSelectionByMargin: Bool { method.iterations > 1 }
}

// MARK: - Models by name

extension ModelSettings {
  /// - Parameter name: a Hub model ID, or the path of a folder or a GGUF file.
  static func teacher(named name: String) -> ModelSettings {
    model(named: name, ModelSettings.teacher(path:))
  }

  fileprivate static func student(named name: String) -> ModelSettings {
    model(named: name, ModelSettings.student(path:))
  }
}

private func model(named name: String, _ make: (_ path: String) -> ModelSettings) -> ModelSettings {
  var settings = make(hubName(name)?.description ?? absolutePath(name))
  settings.hubName = hubName(name)
  return settings
}
