import ChatTemplates
import Domain
import Formats
import Foundation
import Hub
import RecipeFiles
package import Settings
import Store
import Transformer

extension ClusterSettings {
  /// The settings with Hub IDs and adapters resolved to local folders and the models' chat
  /// templates filled in. Logs the run's estimated cost before downloading weights.
  ///
  /// - Parameters:
  ///   - runFolder: a run keeps the Hub commits and the precisions that it started with.
  ///   - earlier: the run of `--results-from`.
  package func withModels(
    of runFolder: String? = nil, after earlier: String? = nil, _ reporter: Reporter
  ) throws -> ClusterSettings {
    let store = try runFolder.map { try RunStore(folder: $0) }
    defer { store?.close() }
    var settings = self
    if let store { try settings.inspectImages(in: store, after: earlier, reporter) }
    var snapshots: [(fact: String, snapshot: HubSnapshot)] = []
    var answering: Precision?
    var sources: [ModelRole: ModelSource] = [:]
    func findSource(of model: ModelSettings, followsAdapter: Bool) throws -> ModelSource {
      try ModelSource(model.path, model.hubName, followsAdapter: followsAdapter) { named in
        var name = named
        let fact = "commit_\(name)"
        name.revision = try store?.fact(fact) ?? name.revision
        let snapshot = try HubSnapshot.fetchMetadata(of: name, isWhole: engine != nil, reporter)
        if !snapshots.contains(where: { $0.fact == fact }) { snapshots.append((fact, snapshot)) }
        return snapshot
      }
    }
    if classifier != nil { answering = try settings.resolveClassifier(in: store, reporter) }
    let encoder = try encoderDistillation.map {
      try findSource(of: $0.teacher, followsAdapter: true)
    }
    try settings.updateLocalModels { model, role in
      let source = try findSource(of: model, followsAdapter: !isExternal(role))
      if source.adapter != nil, role == .student, engine != nil {
        throw ComdError.failed(
          "models.student is a PEFT adapter, which an external `engine:` may ignore; merge it with "
            + "`comd model convert \(model.path) --out FOLDER`, and use that folder")
      }
      sources[role] = source
      model.path = try source.path()
      // External programs can use chat templates that comd does not support.
      if isExternal(role) { try? model.findChatTemplate() } else { try model.findChatTemplate() }
      guard model.usesDefaultPrecision, !isExternal(role) else { return }
      let fastest = defaultPrecision(ofModel: model.path, allows8Bit: role != .student)
      model.precision =
        try store?.pinnedPrecision(named: role.rawValue, unlessStarted: fastest) ?? fastest
      if role == .student, task != nil {
        // A task's student is validated in the precision in which it will be used.
        let lowest = defaultPrecision(ofModel: model.path, allows8Bit: true)
        answering = try store?.pinnedPrecision(named: "answering", unlessStarted: lowest)
      }
      model.usesDefaultPrecision = false
      if model.precision != .f32 {
        reporter.info(
          "the \(role.rawValue) computes in \(model.precision.rawValue) (precision: auto)")
      }
    }
    let bytes = snapshots.reduce(0) { $0 + $1.snapshot.missingBytes }
    if bytes > 0 {
      for role in ModelRole.allCases where !isExternal(role) { try sources[role]?.checkSupport() }
      reporter.info("\(short(Double(bytes) / 1e9)) GB will be downloaded")
      if engine == nil, task == nil {
        for line in try runForecast(settings) { reporter.info(line) }
      }
    }
    for (fact, snapshot) in snapshots {
      try snapshot.fetchWeights(reporter)
      try store?.setFact(fact, snapshot.commit)
    }
    // The folder of an adapted model now includes the weights.
    try settings.updateLocalModels { model, role in
      model.path = try sources[role]?.path() ?? model.path
    }
    if let encoder { settings.encoderDistillation?.teacher.path = try encoder.path() }
    settings.task?.studentPrecision = answering
    settings.fitFineTuningToStudent(reporter)
    try settings.applyPixelMapping()
    try settings.limitTeacher(reporter)
    if let store, classifier == nil {
      try settings.prepareStudent(in: store, after: earlier, reporter)
    }
    return settings
  }

  /// Fetches and checks the configs of a classifier's encoders. Their weights are downloaded only
  /// when they are tried.
  ///
  /// - Returns: the precision of its answers; nil for the configured one.
  private mutating func resolveClassifier(in store: RunStore?, _ reporter: Reporter) throws
    -> Precision?
  {
    if task?.resolution.isAdjusted == true {
      throw ComdError.invalidInput("--resolution: a classifier neither pads nor trims images")
    }
    var encoders: [ClassifierSettings.Encoder] = []
    for var encoder in classifier?.encoders ?? [] {
      if let pixels = task?.resolution.side { encoder.pixels = pixels }
      if var name = encoder.hubName {
        let fact = "commit_\(name)"
        name.revision = try store?.fact(fact) ?? name.revision
        let snapshot = try HubSnapshot.fetchMetadata(of: name, reporter)
        try store?.setFact(fact, snapshot.commit)
        name.revision = snapshot.commit
        (encoder.folder, encoder.hubName) = (snapshot.folder, name)
      }
      _ = try ClassifierConfig(encoder)
      if !encoders.contains(encoder) { encoders.append(encoder) }
    }
    classifier?.encoders = encoders
    guard models.student.usesDefaultPrecision else { return nil }
    let (training, answering) = (
      fastestPrecision(allows8Bit: false), fastestPrecision(allows8Bit: true)
    )
    models.student.precision =
      try store?.pinnedPrecision(named: "student", unlessStarted: training) ?? training
    models.student.usesDefaultPrecision = false
    return try store?.pinnedPrecision(named: "answering", unlessStarted: answering)
  }

  /// Limits the images of a task's local teacher, which may otherwise cut even a small one into 17
  /// tiles.
  private mutating func limitTeacher(_ reporter: Reporter) throws {
    guard let task, endpoints[.teacher] == nil, !isExternal(.teacher),
      let side = task.teacherResolution.teacherSide(for: task.definition)
    else { return }
    if let limited = try limitedModel(models.teacher.path, toSide: side) {
      reporter.info("the teacher sees images of up to \(side) pixels; see --teacher-resolution")
      models.teacher.path = limited
      self.task?.limitedSide = side
    } else if task.teacherResolution != .auto {
      reporter.warning("--teacher-resolution \(side) does not change what this teacher sees")
    }
  }
}

extension RunStore {
  /// The precision of a model for which none is configured. A run that has not started stores
  /// `fastest`.
  fileprivate func pinnedPrecision(named use: String, unlessStarted fastest: Precision) throws
    -> Precision
  {
    let name = "precision_\(use)"
    if try phase() == .preparing { try setFact(name, fastest.rawValue) }
    return try fact(name).flatMap(Precision.init) ?? .f32
  }
}

extension ModelSettings {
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
