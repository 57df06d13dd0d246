package import ComdBackends
import ComdChat
import ComdClients
import ComdFormats
import ComdMessages
import ComdPlatform
package import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTransformer
import Foundation

extension RunSettings {
  /// The settings with Hub IDs and adapters resolved to local folders and the models' chat
  /// templates filled in. Logs the memory that the run needs before downloading weights.
  ///
  /// - Parameters:
  ///   - runFolder: a run keeps the Hub commits and the precisions that it started with.
  ///   - earlier: the run of `--results-from`.
  ///   - torch: checks the models of the PyTorch engine. Without it, only the workers do.
  package func withModels(
    of runFolder: String? = nil, after earlier: String? = nil, checkedBy torch: TorchEngine? = nil,
    _ reporter: Reporter
  ) throws -> RunSettings {
    let store = try runFolder.map { try RunStore(folder: $0) }
    defer { store?.close() }
    var settings = self
    if let store { try settings.inspectImages(in: store, after: earlier, reporter) }
    if classifier != nil { try settings.resolveClassifier(in: store, reporter) }
    if device.usesTorch {
      try settings.resolveTorchModels(in: store, checkedBy: torch, reporter)
    } else {
      try settings.resolveLocalModels(in: store, reporter)
    }
    settings.checkLearningRate(reporter)
    try settings.applyPixelMapping(of: store)
    try settings.limitTeacher(reporter)
    if classifier == nil, store != nil || task == nil {
      try settings.applyStudentResolution(in: store)
    }
    return settings
  }

  /// Finds the folder, the chat template and the precision of each local model, and downloads the
  /// weights that are missing.
  private mutating func resolveLocalModels(in store: RunStore?, _ reporter: Reporter) throws {
    // The closure below changes `self`, so it reads from a copy.
    let configured = self
    var downloads = HubDownloads(store: store, isWhole: engine != nil, reporter: reporter)
    var sources: [ModelRole: ModelSource] = [:]
    var studentPrecision = answeringPrecision
    try updateLocalModels { model, role in
      let isExternal = configured.isExternal(role)
      let source = try ModelSource(model.path, model.hubName, followsAdapter: !isExternal) {
        try downloads.add($0)
      }
      if source.adapter != nil, role == .student, configured.engine != nil {
        throw ComdError.failed(
          "models.student is a PEFT adapter, which an external `engine:` may ignore; merge it with "
            + "`comd model convert \(shellWord(model.path)) --out FOLDER`, and use that folder")
      }
      sources[role] = source
      model.path = try source.path()
      if isExternal {
        // External programs can use chat templates that comd does not support.
        try? model.findChatTemplate()
        return
      }
      try model.findChatTemplate()
      guard model.usesDefaultPrecision else { return }
      let answering = try model.choosePrecision(
        for: role, isFrozen: configured.freezesLanguageModel, in: store, reporter)
      if role == .student { studentPrecision = answering }
    }

    if downloads.missingBytes > 0 {
      for role in ModelRole.allCases where !isExternal(role) { try sources[role]?.checkSupport() }
      reporter.info("\(short(Double(downloads.missingBytes) / 1e9)) GB will be downloaded")
      if engine == nil, task == nil {
        for line in try adviceBeforeDownload() { reporter.info(line) }
      }
    }
    try downloads.fetchWeights()
    // The folder of an adapted model now includes the weights.
    try updateLocalModels { model, role in
      if let source = sources[role] { model.path = try source.path() }
    }
    answeringPrecision = studentPrecision
  }

  /// Like `resolveLocalModels`, for models of any family, which this process does not open.
  private mutating func resolveTorchModels(
    in store: RunStore?, checkedBy torch: TorchEngine?, _ reporter: Reporter
  ) throws {
    let device = device
    var downloads = HubDownloads(store: store, isWhole: true, reporter: reporter)
    var sources: [ModelRole: ModelSource] = [:]
    let isNew = try store?.hasStarted() != true
    try updateLocalModels { model, role in
      let source = try ModelSource(model.path, model.hubName, followsAdapter: true, on: device) {
        try downloads.add($0)
      }
      sources[role] = source
      if model.usesDefaultPrecision {
        let usual = device.torchPrecision
        model.precision =
          try store?.pinnedPrecision(named: role.rawValue, unlessStarted: usual) ?? usual
        model.usesDefaultPrecision = false
      }
      do {
        let checked = try TorchModel(folder: source.path(), precision: model.precision)
        if isNew { try torch?.checkSupport(ofModelAt: checked.folder) }
      } catch {
        throw naming(model: model.path, in: error)
      }
    }
    if downloads.missingBytes > 0 {
      reporter.info("\(short(Double(downloads.missingBytes) / 1e9)) GB will be downloaded")
    }
    try downloads.fetchWeights()
    try updateLocalModels { model, role in
      guard let source = sources[role] else { return }
      model.path = try source.path()
      model.baseModel = source.baseModel
      model.chatTemplate = .transformers
    }
  }

  /// Fetches and checks the configs of a classifier's encoders, and chooses its precisions. The
  /// weights of an encoder are downloaded only when it is tried.
  private mutating func resolveClassifier(in store: RunStore?, _ reporter: Reporter) throws {
    var encoders: [ClassifierSettings.Encoder] = []
    for var encoder in classifier?.encoders ?? [] {
      if let pixels = models.student.resolution.side { encoder.pixels = pixels }
      if var name = encoder.hubName {
        let fact = commitFact(of: name)
        if let commit = try store?.fact(fact) { name.revision = commit }
        let snapshot = try HubSnapshot.fetchMetadata(of: name, reporter)
        try store?.setFact(fact, snapshot.commit)
        name.revision = snapshot.commit
        encoder.folder = snapshot.folder
        encoder.hubName = name
      }
      // This throws if the encoder does not support the resolution or the number of layers.
      _ = try ClassifierConfig(encoder)
      if !encoders.contains(encoder) { encoders.append(encoder) }
    }
    classifier?.encoders = encoders

    guard models.student.usesDefaultPrecision else { return }
    let training = fastestPrecision(allows8Bit: false)
    let answering = fastestPrecision(allows8Bit: true)
    models.student.precision =
      try store?.pinnedPrecision(named: "student", unlessStarted: training) ?? training
    models.student.usesDefaultPrecision = false
    answeringPrecision = try store?.pinnedPrecision(
      named: "answering", unlessStarted: answering)
  }

  /// Limits the images of a local teacher, which may otherwise cut even a small one into 17
  /// tiles.
  private mutating func limitTeacher(_ reporter: Reporter) throws {
    let resolution = models.teacher.resolution
    guard endpoints[.teacher] == nil, engine?.serve == nil,
      let side = resolution.teacherSide(for: task?.definition)
    else { return }
    if let limited = try limitedModel(models.teacher.path, toSide: side, on: device) {
      reporter.info("the teacher sees images of up to \(side) pixels; see --teacher-resolution")
      models.teacher.path = limited
      task?.limitedSide = side
    } else if resolution != .auto {
      reporter.warning("--teacher-resolution \(side) does not change what this teacher sees")
    }
  }
}

/// The Hub models of a run. All are listed before any weights are downloaded, so that the user
/// learns their total size first.
private struct HubDownloads {
  private let store: RunStore?
  /// Whether all files of a repository are needed, as by an external engine.
  private let isWhole: Bool
  private let reporter: Reporter
  private var snapshots: [(fact: String, snapshot: HubSnapshot)] = []

  init(store: RunStore?, isWhole: Bool, reporter: Reporter) {
    self.store = store
    self.isWhole = isWhole
    self.reporter = reporter
  }

  var missingBytes: Int64 { snapshots.reduce(0) { $0 + Int64($1.snapshot.missingBytes) } }

  /// Fetches a model's metadata, at the commit with which the run has started.
  mutating func add(_ name: HubName) throws -> HubSnapshot {
    let fact = commitFact(of: name)
    var pinned = name
    if let commit = try store?.fact(fact) { pinned.revision = commit }
    let snapshot = try HubSnapshot.fetchMetadata(of: pinned, isWhole: isWhole, reporter)
    if !snapshots.contains(where: { $0.fact == fact }) { snapshots.append((fact, snapshot)) }
    return snapshot
  }

  /// Downloads the weights, and pins the run to their commits.
  func fetchWeights() throws {
    for (fact, snapshot) in snapshots {
      try snapshot.fetchWeights(reporter)
      try store?.setFact(fact, snapshot.commit)
    }
  }
}

/// The name under which a run stores the commit of a Hub model.
private func commitFact(of name: HubName) -> String { "commit_\(name)" }

extension RunStore {
  /// The precision of a model for which none is configured. A run that has not started stores
  /// `fastest`.
  fileprivate func pinnedPrecision(named use: String, unlessStarted fastest: Precision) throws
    -> Precision
  {
    let name = "precision_\(use)"
    if try !hasStarted() { try setFact(name, fastest.rawValue) }
    return try fact(name).flatMap(Precision.init) ?? .f32
  }
}

extension ModelSettings {
  /// Replaces `precision: auto` by the fastest precision that costs no accuracy in this role.
  ///
  /// - Parameter isFrozen: whether the run leaves the weights of the student's language model.
  /// - Returns: the precision in which the model answers. A student is validated in it, and its
  ///   frozen vision encoder also runs in it during training.
  fileprivate mutating func choosePrecision(
    for role: ModelRole, isFrozen: Bool, in store: RunStore?, _ reporter: Reporter
  ) throws -> Precision {
    func pinned(_ use: String, _ fastest: Precision) throws -> Precision {
      try store?.pinnedPrecision(named: use, unlessStarted: fastest) ?? fastest
    }
    let answering = try pinned(
      role == .student ? "answering" : role.rawValue,
      defaultPrecision(ofModel: path, allows8Bit: true))
    var own = answering
    if role == .student {
      // A forward pass in 8 bits can cost accuracy in training: see docs/training.md.
      own = try pinned(
        role.rawValue,
        isFrozen
          ? defaultPrecisionForAdapters(ofModel: path)
          : defaultPrecision(ofModel: path, allows8Bit: false))
    }
    precision = own
    usesDefaultPrecision = false
    if answering != own {
      reporter.info(
        "the student is trained in \(own.rawValue), and answers in \(answering.rawValue) "
          + "(precision: auto)")
    } else if own != .f32 {
      reporter.info("the \(role.rawValue) computes in \(own.rawValue) (precision: auto)")
    }
    return answering
  }

  /// Needs no weights. Unreadable files are reported later, when the run is prepared.
  fileprivate mutating func findChatTemplate() throws {
    let files = path.hasSuffix(".gguf") ? try? ModelFiles(path) : nil
    guard let tokenizer = files?.tokenizer ?? (try? Tokenizer(folder: path)),
      let config = files?.config ?? (try? ModelConfig(folder: path))
    else { return }
    chatTemplate =
      usesOwnTemplate
      ? try ChatTemplate(named: nil, tokenizer, config, of: path, otherwise: chatTemplate)
      : chatTemplate.bound(to: tokenizer)
  }
}
