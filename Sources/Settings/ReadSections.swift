import ComdChatTemplates
import ComdDistillation
import ComdDomain
import Foundation
import ComdTasks

/// Reads the whole file; reports a problem and returns nil if a required key is missing.
func readRunSettings(_ root: Section, _ places: PathResolver)
  -> RunSettings?
{
  // These placeholders are replaced below, or else nil is returned.
  var settings = RunSettings(
    models: ModelsSettings(teacher: .endpoint, student: .endpoint),
    data: DataSettings(instructions: "", images: ""))
  root.take("run", .name, into: &settings.run)
  settings.coordinator = root.section("coordinator", readCoordinator)

  // This is also true of an invalid task, for which `settings.task` stays nil.
  let isTask = root.entry("task") != nil
  if isTask {
    settings.task = root.section("task") { readTask($0, places) }
    settings.minSteps = RunSettings.taskMinSteps
  }
  var namesStudent = false
  let hasModels = root.section("models", required: true) { section in
    let areValid = readModels(section, places, isTask: isTask, into: &settings)
    namesStudent = section.entry("student") != nil
    return areValid
  }
  let data = root.section("data", required: true) { section in
    settings.reading = readReading(section, places)
    let generates = settings.reading.instructionsPerImage != nil
    return readData(section, places, generates: generates, isTask: isTask)
  }
  if let data { settings.data = data }

  if isTask { refuseInTask(root, "prompts") }
  settings.prompts = readPrompts(root, places)
  root.section("method") { section in
    if isTask {
      readTaskMethod(section, into: &settings)
    } else {
      readCompetitiveMethod(section, into: &settings)
    }
  }
  settings.filters = root.section("filters") { readFilters($0, places) }
  let limits = root.section("max_new_tokens") { readTokenLimits($0, isTask: isTask) }
  settings.maxTokens = limits
  settings.task?.definition.maxTokens = limits.answer
  root.section("pretrain") { readPretraining($0, into: &settings) }
  settings.timing = root.section("timing", readTiming)
  settings.evaluate = root.list("evaluate") { readEvaluation($0, places) }.compactMap(\.self)
  if root.entry("engine") != nil { settings.engine = root.section("engine", readEngine) }
  settings.budget = root.value("budget", .number(above: 0, to: 1e12))
  root.take("verify", .percentage, into: &settings.verify)

  // The kind of student depends on the sections above, and sets the defaults of fine-tuning.
  if hasModels {
    chooseKindOfStudent(root, isTask: isTask, namesStudent: namesStudent, in: &settings)
  }
  if settings.classifier == nil {
    root.section("finetune") { readFineTuning($0, into: &settings) }
  } else if root.entry("finetune") != nil {
    let problem = "a classifier is not fine-tuned: remove this, or name a vision-language model"
    root.note(.conflict(problem), "finetune")
  }
  return hasModels && data != nil ? settings : nil
}

/// The student is a classifier if the file names an encoder, or if it names no student and the task
/// allows a classifier.
private func chooseKindOfStudent(
  _ root: Section, isTask: Bool, namesStudent: Bool, in settings: inout RunSettings
) {
  let conflict = settings.classifierConflict
  guard let classifier = settings.classifier else {
    if !namesStudent, conflict == nil { settings.useClassifier(ClassifierSettings()) }
    return
  }
  // The student keeps its precision.
  let student = settings.models.student
  settings.useClassifier(classifier)
  settings.models.student = student
  // An invalid task has been reported already.
  let hasInvalidTask = isTask && settings.task == nil
  if let conflict, !hasInvalidTask { root.note(.conflict(conflict), "models") }
}

private func refuseInTask(_ section: Section, _ keys: String...) {
  for key in keys where section.entry(key) != nil {
    section.note(.conflict("a run with a `task` does not use it; remove one"), key)
  }
}

private func readCoordinator(_ section: Section) -> CoordinatorSettings {
  var coordinator = CoordinatorSettings()
  section.take("control", .zeroMQ, into: &coordinator.control)
  section.take("bulk", .zeroMQ, into: &coordinator.bulk)
  section.take("dashboard", .dashboard, into: &coordinator.dashboard)
  section.refuseRemoved("journal", advice: "comd no longer records a journal; remove this key")

  func requireDistinct(_ endpoint: Endpoint, _ key: String, from other: Endpoint, _ name: String) {
    let takesAnyPort = endpoint.port == 0
    if takesAnyPort || endpoint.port != other.port { return }
    let problem = "port \(endpoint.port) is also that of \(name); each needs its own"
    section.note(.conflict(problem), key)
  }
  requireDistinct(coordinator.bulk, "bulk", from: coordinator.control, "control")
  if let dashboard = coordinator.dashboard {
    requireDistinct(dashboard, "dashboard", from: coordinator.bulk, "bulk")
    requireDistinct(dashboard, "dashboard", from: coordinator.control, "control")
  }
  return coordinator
}

/// Reads the keys of `data` that say how its files are read.
private func readReading(_ section: Section, _ places: PathResolver) -> ReadingSettings {
  var reading = ReadingSettings()
  section.take("max_invalid_fraction", .number(0...1), into: &reading.badRecords)
  section.take("encoding", .oneOf, into: &reading.encoding)
  reading.imageRoots = places.paths(section, "image_roots")
  reading.instructionsPerImage = section.value(
    "instructions_per_image", .integer(BootstrapPlan.perImageRange))
  return reading
}

/// - Parameter generates: whether the teacher generates the instructions if their file is missing.
private func readData(_ section: Section, _ places: PathResolver, generates: Bool, isTask: Bool)
  -> DataSettings?
{
  if isTask { refuseInTask(section, "instructions", "instructions_per_image", "max_instructions") }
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
private func readTaskMethod(_ section: Section, into settings: inout RunSettings) {
  settings.answers = .references
  settings.method = Method(iterations: 1, temperature: 0, seed: section.value("seed", .seed) ?? 1)
  settings.method.requestedScores = .agreement
  section.take("iterations", .integer(1...1_000), into: &settings.method.iterations)
  readSelection(section, into: &settings.method)
}

private func readCompetitiveMethod(_ section: Section, into settings: inout RunSettings) {
  settings.use(section.value("preset", .oneOf) ?? .standard)
  section.take("iterations", .integer(0...1_000), into: &settings.method.iterations)
  section.take("temperature", .number(0...10), into: &settings.method.temperature)
  section.take("seed", .seed, into: &settings.method.seed)
  settings.method.maxTeacherRequests = section.value(
    "max_teacher_requests", .integer(TaskSettings.maxTeacherRequestsRange))
  section.take("turns", .oneOf, into: &settings.turns)
  section.take("answers", .oneOf, into: &settings.answers)
  readSelection(section, into: &settings.method)
  readJudging(section, into: &settings)
  readAugmenting(section, into: &settings)
}

private func readJudging(_ section: Section, into settings: inout RunSettings) {
  let namesJudge = settings.judge != nil
  settings.method.requestedScores =
    section.value("scores", .oneOf) ?? (namesJudge ? .expected : nil)
  section.take("threshold", .number(0...10), into: &settings.method.threshold)
  section.take("check_judge", .flag, into: &settings.method.checksJudge)
  // A limit would have to keep requests back for every possible retry.
  if settings.method.maxTeacherRequests != nil { settings.method.judgeAttempts = 1 }
  section.take("judge_attempts", .integer(1...100), into: &settings.method.judgeAttempts)
}

private func readAugmenting(_ section: Section, into settings: inout RunSettings) {
  if let count = section.value("min_new_instructions", .integer(0...10_000_000)) {
    settings.method.minNewInstructions = count
  }
  section.take("duplicates", .oneOf, into: &settings.method.duplicates)
  settings.method.hasListPrompt = !settings.hasOnlySingleAugmentorPrompt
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

  func require(_ time: Duration, _ key: String, atLeast minimum: Duration, _ name: String) {
    guard time < minimum else { return }
    let problem = "\(time.written) is less than \(name), \(minimum.written); increase it"
    section.note(.conflict(problem), key)
  }
  let twoHeartbeats = timing.heartbeatEvery * 2
  require(timing.suspectAfter, "suspect_after", atLeast: twoHeartbeats, "two heartbeats")
  require(timing.goneAfter, "gone_after", atLeast: timing.suspectAfter, "suspect_after")
  require(timing.leaseDuration, "lease", atLeast: twoHeartbeats, "two heartbeats")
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
  static let chatTemplate = ValueParser(
    allowed: "one of: own, " + ChatTemplate.names.joined(separator: ", ")
  ) {
    ChatTemplate.named($0)
  }
}
