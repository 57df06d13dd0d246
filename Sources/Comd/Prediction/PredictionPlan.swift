import ComdBackends
import ComdBasics
import ComdChat
import ComdClients
import ComdCoordinatorRuntime
import ComdFormats
import ComdKernels
package import ComdMessages
import ComdPlatform
import ComdSettings
package import ComdSharedRules
import ComdStore
import ComdTask
package import ComdTaskRules
import ComdTransformer
import Foundation

/// Which model is asked what. Making a plan checks the options and loads no weights, but for those
/// of a fallback.
package struct PredictionPlan: Sendable {
  /// What the user has asked for; a student has its own task.
  package struct Request: Sendable {
    package var task: ImageTask?
    package var maxTokens: Int?
    /// For an endpoint, over all reruns.
    package var maxRequests: Int?
    /// Whether choices are corrected for the bias of a model that is not a student.
    package var calibrates = true
    /// Nil for the model's own.
    package var chatTemplate: String?
    package var imageOptions = ImageOptions()
    /// The images and the file of predictions, if they are known. They may decide how images are
    /// read.
    package var files: (images: ImageInputs, out: String)?

    package init() {}
  }

  /// Where a local model answers the images of a folder.
  package enum Placement: Sendable {
    case thisProcess
    case localWorkers(Int)
    /// On the workers that connect to the addresses of this config file.
    case cluster(config: String)
  }

  private enum Model {
    case local(path: String)
    case endpoint(EndpointSettings, budget: Double?, maxRequests: Int?)
  }

  private let model: Model
  private let identity: Digest
  let task: ImageTask
  /// Nil unless the model is a student, and is asked its own task.
  private let card: TaskCard?
  private let prompt: TaskPrompt
  private let calibrates: Bool
  private let pixelMapping: PixelMapping
  /// Whether it is an error if most of the images without a line are blank. By default it is, if an
  /// endpoint may be paid for them and the user has not allowed them.
  var refusesBlankImages: Bool
  /// Where the model runs, which for a classifier is always the CPU.
  private let device: Device
  private let compute: Compute
  private let fallback: (options: Fallback, teacher: FallbackTeacher)?
  let reporter: Reporter
  /// Whether an image gets a line even if the reply about it is invalid.
  var keepsInvalid = false
  var deletedImages = EarlierPredictions.DeletedImages.keepLines

  package init(
    _ named: Teacher, asked request: Request = Request(), options: InferenceOptions,
    fallback: Fallback?, _ reporter: Reporter
  ) throws {
    let device = options.device
    let path = named.isEndpoint ? nil : try ModelSource.path(of: named.model, on: device, reporter)
    let (task, storedCard) = try request.task(for: path, reporter)
    let mapping = request.pixelMapping(for: storedCard, ofModelAt: path)
    reporter.announce(mapping)
    var card = storedCard
    card?.pixelMapping = mapping
    if var endpoint = try named.endpoint(for: task) {
      endpoint.pixelMapping = mapping
      model = .endpoint(endpoint, budget: named.budget, maxRequests: request.maxRequests)
      identity = endpoint.digest
      prompt = task.prompt(in: .messages, .f32)
    } else {
      var local = named
      local.model = path ?? named.model
      let path = try local.localPath(for: task, mapping, on: device, reporter)
      model = .local(path: path)
      identity = try Digest(ofModelAt: path, on: device)
      prompt = try task.prompt(
        forModel: path, options.precision(of: path, validated: card?.precision, reporter),
        on: device, template: request.chatTemplate, isFineTuned: card != nil)
      if device.usesTorch, prompt.template == nil {
        reporter.info("a classifier runs on the CPU. For a GPU, see `comd export --help`")
      }
    }
    let compute = try options.compute()
    self.fallback = try fallback.map { options in
      guard let card else {
        throw ComdError.invalidInput(
          "--fallback needs a student of `comd run --prompt`, asked its own task; its folder has "
            + TaskCard.fileName)
      }
      let teacher = try FallbackTeacher(options, for: task, card, on: compute, device, reporter)
      return (options, teacher)
    }
    self.task = task
    self.card = card
    self.device = prompt.template == .transformers ? device : .cpu
    self.compute = compute
    self.reporter = reporter
    calibrates = request.calibrates
    pixelMapping = mapping
    let asksEndpoint = named.isEndpoint || fallback?.teacher.isEndpoint == true
    refusesBlankImages = asksEndpoint && !request.imageOptions.allowsBlankImages
  }

  package init(
    student: String, template: String? = nil, options: InferenceOptions, fallback: Fallback?,
    _ reporter: Reporter
  ) throws {
    var request = Request()
    request.chatTemplate = template
    try self.init(Teacher(student), asked: request, options: options, fallback: fallback, reporter)
  }

  /// Loads a local model into this process, or into its child.
  package func load() throws -> any Backend {
    guard case .local(let path) = model else {
      throw ComdError.invalidInput("an endpoint cannot be loaded: name a model's folder")
    }
    guard prompt.template == nil else {
      return try loadBackend(path, prompt.precision, on: compute, device, reporter)
    }
    let model = try ComdTransformer.Model.load(
      path, for: .generation(prompt.precision, on: compute))
    return try ClassifierBackend(model, on: compute)
  }

  /// - Parameter identity: of the model on this backend, if it has another one there.
  package func predictor(on backend: any Backend, identity: Digest? = nil) -> Predictor {
    let model = TaskModel(
      task, prompt, identity: identity ?? self.identity, on: backend,
      calibrates: calibrates && card == nil, reporter)
    return Predictor(
      model, card: card, pixelMapping: pixelMapping, fallback: fallback?.teacher,
      keepsInvalid: keepsInvalid, reporter)
  }

  /// Appends a line to `out` for each image that it does not have yet.
  ///
  /// - Parameter isIntermediate: whether the answers end up in another file than `out`, so that
  ///   the summary does not name it.
  @discardableResult
  package func predict(
    _ images: ImageInputs, to out: String, isIntermediate: Bool = false, on placement: Placement
  ) async throws
    -> SkippedFiles
  {
    if let kept = fallback?.options.answersFile, resolved(kept) == resolved(out) {
      throw ComdError.invalidInput("--teacher-answers and --out have to be different files")
    }
    let scratchFolder = try ScratchFolder(for: "predict")
    defer { scratchFolder.remove() }
    let scratch = scratchFolder.path
    var folder = try FolderPrediction(
      of: images, to: out, settings: settings(images.root), deleted: deletedImages,
      scratch: scratch,
      reporter)
    folder.isIntermediate = isIntermediate
    if folder.missing == 0 { return SkippedFiles(otherFiles: folder.unlisted) }
    if refusesBlankImages { try folder.sampleOfMissing().requireContent(pixelMapping, reporter) }
    switch (model, placement) {
    case (.endpoint(let endpoint, let amount, let maxRequests), _):
      let budget = Budget(
        try Ledger(beside: teacherAnswersFile(beside: out)), amount: amount, price: endpoint.price,
        requestsMax: maxRequests)
      let client = try budget.client(of: endpoint) { reporter.warning($0) }
      let backend = budget.backend(client, as: .teacher)
      let skipped = try await backend.watching(client, reporter) { [folder] in
        try await folder.run(predictor(on: backend), samplesFirst: true)
      }
      await backend.reportCost(at: endpoint.price, reporter)
      return skipped
    case (.local, .thisProcess): return try await predict(folder, on: load())
    case (.local(let path), .cluster(let config)):
      let addresses = try RunSettings.load(file: config).coordinator
      let keys = keysFolder(beside: config)
      try replaceReceivedKeys(in: keys, ports: addresses, reporter)
      return try await CoordinatorService.predict(
        withModel: files(of: path), on: device, at: addresses, keysFolder: keys,
        folder: scratch + "/run", log: reporter.serviceLog("coordinator")
      ) { [folder] in try await predict(folder, on: $0, identity: $1) }
    case (.local(let path), .localWorkers(let count)):
      let local = LocalCluster(
        folder: scratch + "/run", workers: .processes(count),
        devices: try device.assigned(toWorkers: count), threads: max(1, compute.threads / count),
        reporter: reporter)
      var addresses = CoordinatorSettings()
      addresses.control.port = 0
      addresses.bulk.port = 0
      let loopback = try local.prepare(addresses)
      return try await local.run { [folder] onListening in
        try await CoordinatorService.predict(
          withModel: files(of: path), on: device, at: loopback, keysFolder: local.keysFolder,
          folder: local.folder, log: reporter.serviceLog("coordinator"), onListening: onListening
        ) { try await predict(folder, on: $0, identity: $1) }
      }
    }
  }

  private func files(of path: String) throws -> [String] {
    if device.usesTorch { return try modelFiles(at: path, on: device) }
    return try prompt.template.map { try CheckedModel(path, $0).paths } ?? ModelFiles(path).paths
  }

  /// Nil unless the model is a classifier in the folder of its run, which has stored features.
  func withStoredFeatures(_ backend: any Backend) throws -> StoredFeatureBackend? {
    guard case .local(let path) = model, !device.usesTorch else { return nil }
    return try StoredFeatureBackend(backend, student: path, card?.features)
  }

  private func predict(_ folder: FolderPrediction, on backend: any Backend, identity: Digest? = nil)
    async throws -> SkippedFiles
  {
    let stored = try withStoredFeatures(backend)
    let skipped = try await folder.run(predictor(on: stored ?? backend, identity: identity))
    if let hits = await stored?.hits, hits > 0 {
      reporter.info("the features of \(hits) images were reused from the student's run")
    }
    return skipped
  }

  /// Everything that the answers depend on, besides the images' contents.
  private func settings(_ images: String) -> [String: String] {
    [
      "format_version": "1", "the model": identity.hex, predictedFolderKey: resolved(images),
      "--precision": prompt.precision.rawValue, "--prompt": prompt.text,
      "--choices": prompt.form.choices.joined(separator: "\n"), "--calibration": "\(calibrates)",
      "--schema": prompt.form.schema ?? "", "--max-new-tokens": "\(prompt.maxTokens)",
      "--fallback": "\(fallback != nil)",
      "--agreement": "\(fallback?.options.agreement ?? Verdict.fallbackAgreement)",
    ].merging(pixelMapping.predictionSettings) { own, _ in own }
  }
}

/// Where `comd predict` keeps the teacher's answers by default.
package func teacherAnswersFile(beside out: String) -> String {
  (out as NSString).deletingPathExtension + ".teacher.jsonl"
}

extension PredictionPlan.Request {
  /// The task, and the student's card if the task is its own.
  fileprivate func task(for path: String?, _ reporter: Reporter) throws -> (ImageTask, TaskCard?) {
    let own = try path.flatMap { try TaskCard.read(inModel: $0) }
    if let (card, trained) = own, asksNothingBut(trained) {
      var trained = trained
      trained.maxTokens = maxTokens ?? trained.maxTokens
      return (trained, card)
    }
    guard let task else {
      throw ComdError.invalidInput(
        "\(path ?? "an endpoint") has no task of its own, because it was not trained with a fixed "
          + "prompt. To ask it a question, use `comd predict --prompt` or `comd serve`")
    }
    if own != nil { reporter.warning("this is not the task that the student was trained for") }
    return (task, nil)
  }

  /// Whether the user has named no task, or this one. The token limit may differ.
  private func asksNothingBut(_ trained: ImageTask) -> Bool {
    guard let task else { return true }
    return task.prompt == trained.prompt && task.answer == trained.answer
  }
}

extension ImageTask {
  /// The task in a local model's chat template. Reads no weights.
  func prompt(
    forModel path: String, _ precision: Precision, on device: Device = .cpu,
    template name: String? = nil, isFineTuned: Bool = false
  ) throws -> TaskPrompt {
    if device.usesTorch(forModelAt: path) {
      return prompt(in: try .forTorch(named: name), precision, isFineTuned: isFineTuned)
    }
    let files = try ModelFiles(path)
    if let classifier = files.config.classifier, isFineTuned, name == nil {
      // An encoder without heads belongs to another kind of student: see docs/extending.md.
      let headsFit = classifier.headSizes == heads?.sizes && classifier.labels == heads?.labels
      guard headsFit || classifier.headSizes.isEmpty else {
        throw ComdError.failed(
          "\(path): its heads do not fit \(TaskCard.fileName); copy both again")
      }
      return prompt(in: nil, precision)
    }
    let template = try ChatTemplate(named: name, files.tokenizer, files.config, of: path)
    guard files.seesImages else { throw PromptEncoder.Mismatch.noVision }
    return prompt(in: template, precision, isFineTuned: isFineTuned)
  }
}
