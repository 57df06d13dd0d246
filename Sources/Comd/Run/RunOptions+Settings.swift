import ComdBlobStore
import ComdClients
import ComdData
import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdPlatform
package import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTransformer
import Foundation

// Resolves options with what the defaults need to know about the models, the endpoint and the
// images. `SettingsResolver` has the order of precedence, and `DefaultRules.swift` the defaults.

extension RunOptions {
  /// The fact with a run's `ChosenDefaults`.
  static let chosenDefaultsFact = "chosen_defaults"

  /// The settings that these options stand for. A run that has started in `folder` keeps the
  /// defaults that it chose. Nothing is written, and no weights are downloaded.
  ///
  /// - Throws: `SettingsError`, or `ComdError.invalidInput` if a model or the endpoint is unusable.
  package func resolve(
    in folder: String?, inputs: RunSettings.Inputs = .mustExist, deviceCount: Int? = nil,
    _ reporter: Reporter
  ) throws -> ResolvedSettings {
    let kept = try folder.flatMap(Self.keptDefaults)
    try requireSafeTeacher()
    try requireOmittedValues()
    var environment = blindEnvironment(in: folder)
    environment.deviceCount = deviceCount
    environment.servedModel = { try Teacher.onlyModel(of: $0) }
    environment.hasImages = { folder, count in
      // A folder that cannot be listed is reported when the run starts.
      (try? countImages(in: folder, upTo: count)) == count
    }
    var counted: (upTo: Int, count: InstructionCount)?
    environment.countInstructions = { settings, requests in
      if let counted, counted.upTo >= requests { return counted.count }
      let count = InstructionCount(of: settings, upToRequests: requests)
      counted = (requests, count)
      return count
    }
    environment.parameterCount = { try parameterCount(of: $0, reporter) }
    environment.isEncoder = { model in
      let path = try ModelSource.path(of: model, weights: false, reporter)
      return (try? ModelConfig(folder: path)).map { $0.decoder == nil } ?? false
    }
    let resolved = try given.resolve(
      inputs: inputs, environment: environment, keeping: kept ?? ChosenDefaults())

    if !resolved.skippedKeys.isEmpty {
      let keys = resolved.skippedKeys.joined(separator: ", ")
      reporter.warning(
        "these keys of \(given.file ?? "") belong to what has been replaced, so this run does not "
          + "use them: \(keys)")
    }
    // The run that saved a file has warned of its keys.
    let ineffective = resolved.ineffective.filter { !$0.isFromFile || !hasSavedConfig }
    for warning in ineffective.warnings { reporter.warning(warning) }
    if kept == nil {
      reportChoices(resolved, reporter)
    } else if let endpoint = resolved.settings.endpoints[.teacher],
      resolved.chosenDefaults.contains(SettingsTable.shared.teacherEndpoint.servedModel.key)
    {
      try Teacher.requireStillServed(endpoint)
    }
    return resolved
  }

  /// Without them, the teacher would be asked differently, and paid again for stored answers.
  private func requireOmittedValues() throws {
    if given.omittedKeys.isEmpty { return }
    throw ComdError.invalidInput(
      "\(given.file ?? "") was saved without what may be a secret in "
        + "\(given.omittedKeys.joined(separator: ", ")). Give the whole value again, with its "
        + "flag or --set. If the file is complete, delete its line that begins with `# Omitted`")
  }

  /// An environment that reads no model and asks no server.
  func blindEnvironment(in folder: String?) -> RunEnvironment {
    var environment = RunEnvironment(folder: folder)
    environment.requestLimit = defaults.maxTeacherRequests
    environment.classifierIterations = defaults.classifierIterations
    return environment
  }

  /// Nil unless a run has started in the folder.
  static func keptDefaults(in folder: String) throws -> ChosenDefaults? {
    guard fileSize(folder + "/run.sqlite") ?? 0 > 0 else { return nil }
    let store = try RunStore(reading: folder)
    guard try store.hasStarted() else { return nil }
    let kept: ChosenDefaults = try store.value(chosenDefaultsFact) ?? ChosenDefaults()
    // While the settings of training may change, so do the defaults that follow from them.
    return kept.releasing(try store.unusedSections().intersection(["pretrain", "finetune"]))
  }

  /// Whether the config file is one that a run has saved in its folder, and is unedited.
  private var hasSavedConfig: Bool {
    guard let file = given.file else { return false }
    let folder = URL(filePath: absolutePath(file)).deletingLastPathComponent().path
    return (try? RunStore(reading: folder).fact(Self.configTextFact)) == given.fileText
  }

  /// A run saves the teacher's URL and the name of its key, so neither may be a secret.
  private func requireSafeTeacher() throws {
    guard given.isOverridden(section: SettingsTable.shared.teacher.name.key) else { return }
    let teacher = teacher
    if teacher.model.contains("://"), !RedactedURL(teacher.model).secrets.isEmpty {
      throw SettingsError(
        key: SettingsTable.shared.teacher.name.key,
        "the URL may contain a secret, which a run does not save: give it as env:NAME")
    }
    // In `env:$NAME`, the shell has put the secret itself in place of the name.
    if teacher.isEndpoint { _ = try EndpointSettings.readURL(teacher.model) }
    if case .environment = teacher.apiKey { _ = try teacher.apiKey?.read() }
  }

  /// Tells the user of a new run about the defaults that they may want to override.
  private func reportChoices(_ resolved: ResolvedSettings, _ reporter: Reporter) {
    let settings = resolved.settings
    let table = SettingsTable.shared
    if settings.method.selection == .margin, settings.method.iterations > 1,
      resolved.chosenDefaults.contains(table.iterations.key), defaults.classifierIterations == nil
    {
      let choice =
        settings.classifier == nil
        ? "the student chooses among your instructions"
        : "the classifier chooses its training images"
      reporter.info(
        "\(choice), which takes longer but makes it more accurate; for a random sample, pass "
          + "--iterations 1")
    }
  }
}

extension InstructionCount {
  /// A file with more invalid records is not read any further. The run reports them when it starts.
  private static let invalidRecordsMax = 1_000

  /// Counts the beginning of the file of instructions, without opening an image.
  fileprivate init(of settings: RunSettings, upToRequests requests: Int) {
    self.init()
    var file = InstructionFile(settings.data.instructions, encoding: settings.reading.encoding)
    var read: [Instruction] = []
    var invalidRecords = 0
    var hasEnded = false
    while !hasEnded, self.requests < requests {
      // An image's questions may be scattered over the file, so it takes more to find its lists.
      let wanted = max(4 * requests, 2 * read.count)
      while !hasEnded, read.count < wanted {
        switch file.next() {
        case .success(let record):
          read += Self.instructions(of: record, turns: settings.turns)
        case .failure:
          invalidRecords += 1
          hasEnded = invalidRecords > Self.invalidRecordsMax
        case nil:
          hasEnded = true
        }
      }
      self.requests = settings.method.answerGroups(of: read).count
    }
    instructions = read.count
    shortQuestions = read.count { !$0.images.isEmpty && $0.expectsShortAnswer }
  }

  /// The digest of an image's name stands for that of its content.
  private static func instructions(of record: InstructionRecord, turns: TurnHandling)
    -> [Instruction]
  {
    let digests = record.images.map { Digest(hashing: $0.utf8) }
    let firstAnswered = record.questions.firstIndex { $0.reference != nil } ?? .max
    return record.questions.enumerated().map { position, question in
      var messages = question.alone(digests)
      if turns == .context {
        // It matters only that there are earlier turns, and copying them would take quadratic time.
        messages =
          position > firstAnswered || question.asFollowUp(digests) != nil
          ? [.assistant("")] + messages : question.withContext(digests)
      }
      let lineage = Lineage.imported(record: record.name, turn: 0)
      return InstructionDraft(messages: messages, type: record.type, lineage: lineage).instruction
    }
  }
}

/// Nil for a model that cannot be read, which is reported when the models are resolved.
private func parameterCount(of model: String, _ reporter: Reporter) throws -> Int? {
  let path = try ModelSource.path(of: model, weights: false, reporter)
  return (try? ModelOutline(path)).map { ParameterLayout($0.config).count }
}

extension RunSettings {
  /// Refuses what can be found unusable before any weights are downloaded, so that it is not saved.
  func requireUsableInputs(_ reporter: Reporter) throws {
    try requireEnoughImages()
    try requireInstructionFormat()
    for role in localRoles where !isExternal(role) {
      guard let name = model(of: role)?.hubName else { continue }
      _ = try ModelConfig(folder: ModelSource.path(of: name.description, weights: false, reporter))
    }
    if let classifier, !classifier.isAutomatic {
      for encoder in classifier.encoders {
        // This throws if the encoder does not support the resolution or the number of layers.
        _ = try ClassifierConfig(
          encoderAt: ModelSource.path(of: encoder.model, weights: false, reporter),
          side: encoder.pixels ?? models.student.resolution.side, layers: encoder.layers)
      }
    } else if classifier == nil, !isExternal(.student), let side = models.student.resolution.side {
      let path = try ModelSource.path(of: models.student.path, weights: false, reporter)
      try ModelOutline(path).requireWholeTile(at: side)
    }
  }

  /// Refuses a file of instructions that is unreadable or in an unknown format.
  private func requireInstructionFormat() throws {
    guard task == nil, instructionsToGenerate == nil else { return }
    var file = InstructionFile(data.instructions)
    guard case .failure(let problem) = file.next(), !problem.isRecordProblem else { return }
    switch problem.kind {
    case .unreadable, .unknownFormat: throw ComdError.invalidInput("\(problem)")
    default: return
    }
  }
}
