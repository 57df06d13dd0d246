import Datasets
public import Distillation
import Domain
import Formats
import Foundation
import Locations
public import Settings
import Store
public import Tasks
import Transformer

/// The options of a run without a config file: those of `comd run`. Nil selects the default.
public struct RunOptions: Hashable, Sendable {
  public var teacher: Teacher
  /// The folder of images; subfolders are included.
  public var images: String
  /// A model folder, GGUF file or Hub model ID; a run without a prompt needs one. A vision encoder,
  /// also as `MODEL:PIXELS:LAYERS`, becomes a classifier. For a task, the default is `auto`: a
  /// classifier that is chosen by cross-validation or, for free text, a small vision-language
  /// model.
  public var student: String?
  /// The most requests that the teacher gets in the whole run, with previews and retries.
  public var maxTeacherRequests: Int?
  /// Rounds of asking the teacher and fine-tuning.
  public var iterations: Int?
  /// How later iterations choose from the data that the limit on requests does not cover.
  public var selection: SelectionRule?
  /// The token limit of an answer.
  public var maxNewTokens: Int?
  /// The student's input. For a task, the default is chosen by measurement.
  public var resolution: TaskSettings.Resolution?
  /// The peak learning rate of fine-tuning.
  public var learningRate: Double?
  /// For the split, the order of samples, and sampling.
  public var seed: UInt64?
  /// A file of captioned images, for projector pretraining and for new instructions.
  public var captions: String?

  /// What is asked about every image. Without it, the student learns to follow instructions, by
  /// competitive distillation.
  public var prompt: String?
  /// With a prompt: the allowed answers, or the file of a JSON Schema that they match.
  public var choices: [String]?
  public var schema: String?
  /// With a prompt: files or class folders with human labels.
  public var labels: [String] = []
  /// With a prompt: the agreement with the teacher at which the student is good enough. It may be
  /// changed after the run, which then only computes its verdict again.
  public var target: Double?
  /// With a prompt: which images stay on one side of the validation split, and count as one.
  public var grouping: Grouping?
  /// The number of images or instructions that are kept out of training.
  public var validationSize: Int?
  /// With a prompt: whether the teacher's choices are corrected for its bias.
  public var calibrates = true
  /// With a prompt: how images of 16 bits or with an alpha channel are read, and whether most
  /// images may be blank.
  public var imageOptions = ImageOptions()
  /// For a classifier: whether its encoder is fine-tuned after the heads are fitted.
  public var finetunesEncoder = false

  /// See `TaskSettings.agreement`.
  package var agreement: Double?

  /// Without a prompt: a dataset of instructions, or else how many the teacher generates per image.
  public var instructions: String?
  public var instructionsPerImage: Int?

  public static let defaultInstructionsPerImage = 3

  public init(teacher: Teacher, images: String, prompt: String? = nil, choices: [String]? = nil) {
    (self.teacher, self.images, self.prompt, self.choices) = (teacher, images, prompt, choices)
  }
}

extension ImageTask {
  /// The task that options describe; nil without a prompt.
  package init?(prompt: String?, choices: [String]?, schema: String?, maxTokens: Int?) throws {
    guard let prompt else {
      if choices == nil, schema == nil { return nil }
      throw ComdError.invalidInput("--choices and --schema need a --prompt")
    }
    if prompt.allSatisfy(\.isWhitespace) { throw ComdError.invalidInput("--prompt is empty") }
    if choices != nil, schema != nil {
      throw ComdError.invalidInput("pass --choices or --schema, not both")
    }
    do {
      let answer: AnswerType =
        try choices.map { .choice(try Choices($0)) } ?? schema.map { try .init(schemaFile: $0) }
        ?? .text
      self.init(prompt: prompt, answer: answer, maxTokens: maxTokens ?? Self.defaultMaxTokens)
    } catch {
      throw ComdError.invalidInput("\(schema ?? "--choices"): \(error)")
    }
  }
}

// MARK: - From options to settings

extension RunOptions {
  var pixels: Int? { resolution?.side }

  /// - Parameters:
  ///   - saved: the settings in the run's folder, if there are any. A resumed run keeps what was
  ///     chosen by looking at the endpoint, the images or the student.
  ///   - earlier: a task's run, whose settings these options change if they lack the teacher or
  ///     the images. The teacher then gets no requests, unless `maxTeacherRequests` is set.
  func settings(
    in folder: String, saved: ClusterSettings?, after earlier: String? = nil, _ reporter: Reporter
  ) throws
    -> ClusterSettings
  {
    let base =
      teacher.model.isEmpty || images.isEmpty
      ? try earlier.map { try inheritedSettings(of: $0, reporter) } : nil
    var settings = try base ?? newSettings(in: folder, saved: saved, reporter)
    settings.run = runName(ofFolder: folder)
    settings.method.seed = seed ?? settings.method.seed
    settings.budget = teacher.budget ?? settings.budget
    settings.data.validationSize = validationSize ?? settings.data.validationSize
    if var task = settings.task {
      task.labels += labels.map { absolutePath($0) }.filter { !task.labels.contains($0) }
      let usual =
        agreement == nil ? task.maxTeacherRequests : TaskSettings.maxTeacherRequestsRange.upperBound
      task.maxTeacherRequests = maxTeacherRequests ?? (base == nil ? usual : 0)
      task.agreement = agreement
      task.resolution = resolution ?? (student == nil ? task.resolution : .auto)
      task.teacherResolution = teacher.resolution ?? task.teacherResolution
      task.target = target ?? task.target
      task.grouping = grouping ?? task.grouping
      task.calibrates = task.calibrates && calibrates
      task.imageOptions = imageOptions.overriding(task.imageOptions)
      settings.task = task
      if base == nil || student != nil { try chooseStudent(of: task, in: &settings, reporter) }
    }
    if finetunesEncoder {
      guard settings.classifier != nil else {
        throw ComdError.invalidInput(
          "--finetune-encoder is for a classifier, and this student is none")
      }
      settings.finetune.trained = .all
    } else if learningRate != nil, settings.finetune.trained == .heads {
      throw ComdError.invalidInput("for a classifier, --learning-rate needs --finetune-encoder")
    }
    if agreement != nil, settings.classifier != nil {
      (settings.method.iterations, settings.method.selection) = (LabelingPlan.iterations, .margin)
    } else if base?.classifier != nil, settings.classifier == nil {
      (settings.method.iterations, settings.method.selection) = (1, .random)
    } else if base == nil, iterations == nil, selection != .random, settings.classifier != nil,
      selectionPays(settings, in: folder, saved: saved)
    {
      (settings.method.iterations, settings.method.selection) = (4, .margin)
      reporter.info(
        "the classifier chooses its training images, which takes longer but makes it more "
          + "accurate; for a random sample, pass --iterations 1")
    }
    settings.method.iterations = iterations ?? settings.method.iterations
    settings.method.selection = selection ?? settings.method.selection
    settings.maxTokens.answer = maxNewTokens ?? settings.maxTokens.answer
    settings.task?.definition.maxTokens = settings.maxTokens.answer
    settings.finetune.learningRate = learningRate ?? settings.finetune.learningRate
    return settings
  }

  /// Whether a classifier's run is like those in which selection by margin has paid: see
  /// docs/results.md. A run that has started keeps its choice, even if images were added.
  private func selectionPays(
    _ settings: ClusterSettings, in folder: String, saved: ClusterSettings?
  ) -> Bool {
    if let saved, let phase = try? RunStore(reading: folder).phase(), phase != .preparing {
      return saved.method.iterations > 1
    }
    guard let requests = settings.task?.maxTeacherRequests, requests >= 1_000 else { return false }
    var count = 0
    _ = try? ImageListing(folder: settings.data.images) { _ in
      count += 1
      return count < 4 * requests
    }
    return count >= 4 * requests
  }

  private func newSettings(in folder: String, saved: ClusterSettings?, _ reporter: Reporter) throws
    -> ClusterSettings
  {
    let task = try ImageTask(prompt: prompt, choices: choices, schema: schema, maxTokens: nil)
    try requireConsistency()
    var teacher = teacher
    try teacher.keepServedModel(saved?.endpoints[.teacher]?.model)
    let endpoint = try teacher.endpoint(for: task)
    let models = ModelsSettings(
      teacher: endpoint == nil ? named(teacher.model, ModelSettings.teacher) : .endpoint,
      student: named(student ?? TaskSettings.defaultStudent, ModelSettings.student))
    var data = DataSettings(instructions: "", images: absolutePath(images))
    data.captions = captions.map { absolutePath($0) }
    var settings =
      if let task {
        ClusterSettings(
          task: TaskSettings(task, schemaFile: schema.map { absolutePath($0) }), models: models,
          data: data)
      } else {
        try loopSettings(models, data, in: folder, saved: saved, reporter)
      }
    settings.endpoints[.teacher] = endpoint
    return settings
  }

  /// The run may be a stranger's, so its file decides neither what listens nor who gets a request
  /// or a key.
  private func inheritedSettings(of run: String, _ reporter: Reporter) throws -> ClusterSettings {
    guard [prompt, schema, instructions, captions, choices?.first].allSatisfy({ $0 == nil }),
      instructionsPerImage == nil
    else {
      throw ComdError.invalidInput(
        "the task is that of \(run): for another one, also pass --teacher and --images")
    }
    let (file, exists) = (run + "/cluster.yaml", FileManager.default.fileExists(atPath:))
    // They are saved again without commands.
    guard exists(file), var settings = Optional(try ClusterSettings.load(file: file)),
      let task = settings.task, !settings.redacted.hasPrefix("#")
    else {
      throw ComdError.invalidInput(
        "\(run) was not started with --prompt, so it has no options to keep: pass --config, or "
          + "--teacher and --images")
    }
    for path in task.labels where !exists(path) {
      reporter.warning("\(path), which had labels for \(run), is gone")
    }
    settings.task?.labels = task.labels.filter(exists)
    settings.coordinator = CoordinatorSettings()
    if !images.isEmpty { settings.data.images = absolutePath(images) }
    let paths = (images.isEmpty ? [settings.data.images] : []) + (settings.task?.labels ?? [])
    if !paths.isEmpty { reporter.info("as in \(run), reading \(paths.joined(separator: ", "))") }
    var endpoint = settings.endpoints[.teacher]
    var teacher = teacher
    (teacher.resolution, settings.data.validationSize) = (nil, nil)
    let side =
      self.teacher.resolution.map { $0.teacherSide(for: task.definition) }
      ?? endpoint.map(\.imageSide)
    if teacher != Teacher("") {
      try teacher.keepServedModel(endpoint?.model)
      endpoint = try teacher.endpoint(for: task.definition)
      settings.models.teacher =
        endpoint == nil ? named(teacher.model, ModelSettings.teacher) : .endpoint
    } else if endpoint != nil, maxTeacherRequests ?? 0 > 0 {
      throw ComdError.invalidInput("to send new requests to an endpoint, name it with --teacher")
    } else {
      endpoint?.key = nil
    }
    if let side { endpoint?.imageSide = side }
    settings.endpoints = endpoint.map { [.teacher: $0] } ?? [:]
    return settings
  }

  /// Refuses options that would have no effect.
  private func requireConsistency() throws {
    if prompt == nil, student ?? ClassifierSettings.automatic == ClassifierSettings.automatic {
      throw ComdError.invalidInput("pass --prompt or --student")
    }
    if prompt == nil, !labels.isEmpty || grouping != nil || !calibrates {
      throw ComdError.invalidInput("--labels, --group-by and --no-calibration need --prompt")
    }
    if prompt == nil, imageOptions != ImageOptions() {
      throw ComdError.invalidInput("--pixel-range, --alpha and --allow-blank-images need --prompt")
    }
    if prompt == nil, target != nil { throw ComdError.invalidInput("--target needs --prompt") }
    if prompt == nil, resolution?.isAdjusted == true {
      throw ComdError.invalidInput("--resolution \(resolution ?? .auto) needs --prompt")
    }
    if prompt == nil, !teacher.isEndpoint, teacher.resolution != nil {
      throw ComdError.invalidInput("for a local teacher, --teacher-resolution needs --prompt")
    }
    if [prompt != nil, instructions != nil, instructionsPerImage != nil].count(where: \.self) > 1 {
      throw ComdError.invalidInput(
        "pass only one of --prompt, --instructions and --instructions-per-image")
    }
    if teacher.model.contains("://"), !RedactedURL(teacher.model).secrets.isEmpty {
      throw ComdError.invalidInput(
        "the teacher's URL may contain a secret, which a run does not save: give it as env:NAME")
    }
  }

  /// Sets a task's student, and the defaults for its kind.
  private func chooseStudent(
    of task: TaskSettings, in settings: inout ClusterSettings, _ reporter: Reporter
  ) throws {
    let name = student == ClassifierSettings.automatic ? nil : student
    if let classifier = try classifier(named: name, reporter) {
      guard let conflict = settings.classifierConflict else {
        return settings.useClassifier(classifier)
      }
      if let name {
        throw ComdError.invalidInput("--student \(name) is a vision encoder, but \(conflict)")
      }
    }
    let usual = ClusterSettings(task: task, models: settings.models, data: settings.data)
    (settings.classifier, settings.finetune, settings.minSteps) = (
      nil, usual.finetune, usual.minSteps
    )
    settings.usesDefaultLoRA = true
    settings.models.student = named(name ?? TaskSettings.defaultStudent, ModelSettings.student)
    // The student is shrunk when the run starts: see `prepareStudent`.
    guard let pixels else { return }
    let path = try ModelSource.path(of: settings.models.student.path, weights: false, reporter)
    if try !distillsEncoder(of: path), try pixels < ModelOutline(path).tileSide ?? 0 {
      settings.fineTuneAllWeights()
    }
  }

  /// Nil if the name is that of a model that writes text.
  private func classifier(named name: String?, _ reporter: Reporter) throws -> ClassifierSettings? {
    guard let name else { return ClassifierSettings() }
    let encoder = ClassifierSettings.Encoder(name)
    let path = try ModelSource.path(of: encoder.model, weights: false, reporter)
    guard
      encoder.pixels != nil || (try? ModelConfig(folder: path)).map({ $0.decoder == nil }) == true
    else { return nil }
    if encoder.pixels != nil, pixels != nil {
      throw ComdError.invalidInput("--student \(name) has its resolution: omit --resolution")
    }
    _ = try ClassifierConfig(
      encoderAt: path, side: encoder.pixels ?? pixels, layers: encoder.layers)
    return ClassifierSettings([encoder])
  }

  private func loopSettings(
    _ models: ModelsSettings, _ data: DataSettings, in folder: String, saved: ClusterSettings?,
    _ reporter: Reporter
  ) throws -> ClusterSettings {
    var settings = ClusterSettings(models: models, data: data)
    settings.data.instructions = absolutePath(instructions ?? folder + "/questions.json")
    if instructions == nil {
      settings.reading.instructionsPerImage =
        instructionsPerImage ?? Self.defaultInstructionsPerImage
    }
    settings.method.maxTeacherRequests = maxTeacherRequests
    if maxTeacherRequests != nil { settings.scores = .agreement }
    if let pixels {
      let name = shrunkFolder(of: models.student.path, at: pixels, in: folder)
      settings.models.student = .student(path: absolutePath(name))
      guard
        try saved.map({ $0.encoderDistillation != nil })
          ?? distillsEncoder(
            of: ModelSource.path(of: models.student.path, weights: false, reporter))
      else {
        settings.fineTuneAllWeights()
        return settings
      }
      // Fine-tuning a distilled encoder on a few hundred answers made it worse: docs/results.md.
      settings.distillEncoder(from: named(models.student.path, ModelSettings.teacher))
      settings.finetune.batch = 8
    }
    if saved.map({ $0.minSteps.finetune != nil }) ?? hasFewSamples {
      (settings.finetune.batch, settings.minSteps.finetune) = (8, 15)
    }
    return settings
  }

  /// Whether the default batch size of 16 would give an iteration fewer than about 20 steps.
  private var hasFewSamples: Bool {
    let count = (try? ImageListing(folder: images))?.images.count ?? 0
    return (1..<320).contains(count) || (maxTeacherRequests ?? .max) < 10_000
  }

  /// Whether the shrunk student can start by learning the image tokens of its original.
  private func distillsEncoder(of path: String) throws -> Bool {
    guard let pixels, captions == nil else { return false }
    return try canDistillEncoder(of: path, at: pixels)
  }

  private func named(_ model: String, _ make: (String) -> ModelSettings) -> ModelSettings {
    var settings = make(hubName(model)?.description ?? absolutePath(model))
    settings.hubName = hubName(model)
    return settings
  }
}

extension ClusterSettings {
  /// For a shrunk student whose encoder cannot be distilled.
  fileprivate mutating func fineTuneAllWeights() {
    (finetune.trained, finetune.batch, finetune.learningRate) = (.all, 8, 5e-5)
    (finetune.epochs, minSteps.finetune) = (2, nil)
    removeLoRA()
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
