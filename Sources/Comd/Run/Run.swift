import ComdBackends
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
public import ComdOpenEndedRules
public import ComdPlatform
package import ComdSettings
import ComdSharedRules
package import ComdSharedSteps
import ComdStore
public import ComdTaskRules
import Foundation

/// A distillation run in a folder, with its models on this machine.
///
///     let options = RunOptions(
///       teacher: Teacher("http://gpu-box:8000/v1"), images: "photos",
///       prompt: "Which material is this?", choices: ["glass", "paper", "metal"])
///     let result = try await Run(options, folder: "runs/first").start()
///     let student = try await Student.load(result.student)
///
/// After an interruption, the same calls resume it. A run's files are private, because only its
/// owner may enter its folder.
public struct Run: Sendable {
  /// A finished run.
  public struct Result: Sendable {
    /// The student's folder.
    public var student: String
    /// Whether the student can replace the teacher; nil unless the run has a prompt.
    public var verdict: Verdict?
    /// What the student has learned; nil if the run has a prompt, or no validation set.
    public var instructionVerdict: InstructionVerdict? { report.instructionVerdict }
    /// The path of `report.json`.
    public var reportFile: String
    package var report: RunReport
  }

  struct ConfigFile: Sendable {
    let path: String
    /// The run's report has a digest of this text.
    let text: String
  }

  private static let workersMax = 256
  private static let threadsPerWorkerMax = 256

  package internal(set) var settings: RunSettings
  package let folder: String
  var resultsFrom: String?
  let reporter: Reporter
  /// Chooses the recipe, once the settings are final.
  var makeRecipe: @Sendable (RunSettings) -> any Recipe = { $0.recipe }
  var recipe: any Recipe { makeRecipe(settings) }
  /// Nil unless a person is the teacher. Whoever starts the run has to serve their page.
  package private(set) var humanTeacher: HumanTeacher?
  private let configFile: ConfigFile
  /// The number of this machine's devices that the PyTorch engine would use; nil without it.
  let deviceCount: Int?

  /// Saves the options as `cluster.yaml` in the folder, and downloads the models.
  ///
  /// - Parameter resultsFrom: the folder of another run, whose answers are reused for identical
  ///   requests. They count toward the request limit. To train another student on them without a
  ///   request, pass that run's options with `maxTeacherRequests` set to 0.
  /// - Throws: `invalidSettings`. `invalidInput` if the run was started with other options, or if
  ///   the folder already has other files and is open to other users.
  public init(
    _ options: RunOptions, folder: String, resultsFrom: String? = nil,
    onEvent: @escaping EventHandler = { _ in }
  ) async throws(ComdError) {
    self = try await Self.open(options, in: folder, after: resultsFrom, onEvent)
  }

  /// Like `init(_:folder:resultsFrom:onEvent:)`, with the settings of a config file.
  public init(
    config: String, folder: String, resultsFrom: String? = nil,
    onEvent: @escaping EventHandler = { _ in }
  ) async throws(ComdError) {
    self = try await Self.open(RunOptions(config: config), in: folder, after: resultsFrom, onEvent)
  }

  private static func open(
    _ options: RunOptions, in folder: String, after earlier: String?,
    _ onEvent: @escaping EventHandler
  ) async throws(ComdError) -> Run {
    let reporter = Reporter(onEvent)
    return try await libraryCall {
      try await onOwnThread {
        try requirePrivate(runFolder: folder, reporter)
        return try Run(options, folder: folder, resultsFrom: earlier, reporter)
      }
    }
  }

  package init(_ options: RunOptions, folder: String, resultsFrom: String?, _ reporter: Reporter)
    throws
  {
    self.folder = folder
    self.resultsFrom = resultsFrom
    self.reporter = reporter
    if let resultsFrom { try RunStore.checkFolder(resultsFrom, format: .run) }
    try migrateRun(in: folder, reporter)
    let devices = try LocalDevices(options, reporter)
    defer { devices?.engine.close() }
    deviceCount = devices?.count
    let resolved = try options.resolve(
      in: folder, deviceCount: options.defaults.workers ?? deviceCount, reporter)
    try options.save(resolved, in: folder, reporter)
    let starting = try StartingMark(on: folder)
    defer { starting.remove() }
    let userText = options.given.hasOverrides ? nil : options.given.fileText
    configFile = ConfigFile(
      path: options.given.file ?? folder + "/cluster.yaml", text: userText ?? resolved.savedText)
    reporter.info(resolved.settings.presetAndLimit)
    if resolved.settings.device.usesTorch { reporter.info(TorchEngine.experimentalNotice) }
    settings = try resolved.settings.withModels(
      of: folder, after: resultsFrom, checkedBy: devices?.engine, reporter)
    if settings.hasHumanTeacher, let task = settings.task {
      humanTeacher = HumanTeacher(task.definition, pixelMapping: task.pixelMapping)
    }
  }

  /// Runs to the end, with the coordinator and the workers in this process. Workers on this machine
  /// can join with the spare access file in `keys/workers`.
  ///
  /// - Parameters:
  ///   - workers: each holds its own copy of the models. The student does not depend on their
  ///     number.
  ///   - threads: for all workers together.
  /// - Throws: `stopped` if the task is cancelled. `invalidInput` if the settings have both an API
  ///   key and an `engine`, whose commands would inherit it from this process.
  public func start(workers: Int = 1, threads: Int = availableProcessors()) async throws(ComdError)
    -> Result
  {
    try Self.requireValid(workers: workers)
    try requireModelAsTeacher()
    guard settings.engine == nil || settings.keyVariables.isEmpty else {
      throw .invalidInput(
        "the commands of `engine` would inherit this process's API keys: use `comd run`")
    }
    let threadsPerWorker = Self.threadsPerWorker(threads, workers: workers)
    return try await libraryCall {
      try await start(.tasks(workers), threads: threadsPerWorker)
    }
  }

  /// The library serves no pages.
  func requireModelAsTeacher() throws(ComdError) {
    if humanTeacher == nil { return }
    throw .invalidInput("a human teacher needs the page of `comd run` or `comd label`")
  }

  static func requireValid(workers: Int) throws(ComdError) {
    guard (1...workersMax).contains(workers) else {
      throw .invalidInput("a run has 1 to \(workersMax) workers")
    }
  }

  static func threadsPerWorker(_ totalThreads: Int, workers: Int) -> Int {
    let equalShare = totalThreads / workers
    return min(max(1, equalShare), threadsPerWorkerMax)
  }

  /// Runs to the end, with the coordinator in this process and the workers on this machine.
  package func start(_ workers: LocalCluster.Workers, threads threadsPerWorker: Int) async throws
    -> Result
  {
    try await unlessTainted(clusterKeys: nil) {
      try await runLocally(workers, threads: threadsPerWorker)
    }
  }

  private func runLocally(_ workers: LocalCluster.Workers, threads threadsPerWorker: Int)
    async throws -> Result
  {
    let began = ContinuousClock.now
    var local = LocalCluster(
      folder: folder, workers: workers, devices: try devices(forWorkers: workers.count),
      threads: threadsPerWorker, reporter: reporter)
    local.engine = settings.engine
    local.keyVariables = settings.keyVariables
    let addresses = try local.prepare(settings.coordinator)
    try requireDiskSpace(workers: workers.count)
    if try RunStore(reading: folder).hasStarted() {
      reporter.info("resuming the run in \(folder); its stored answers and results are reused")
    }
    var run = try await choosingInput()
    run.settings.coordinator = addresses
    var service = run.coordinator(keys: local.keysFolder, allowsOtherPorts: true)
    // An external engine might write to the files that it is given.
    if settings.engine == nil { service.sharedFolder = local.sharedFolder }
    let end = try await stoppingGracefully { [local, service] stop in
      try await local.run {
        try await service.run(stop: stop, onListening: $0, onProgress: reporter.onStatus)
      }
    }
    if case .finished = end {
      reporter.info("finished in \(clock((.now - began) / .seconds(1)))")
    }
    let result = try result(end)
    local.removeCaches()
    return result
  }

  /// Runs only the coordinator; the workers are started on their own machines.
  ///
  /// - Parameter keys: a keys folder that the user vouches for; nil for the one beside the config
  ///   file.
  package func coordinate(keys: String?, onListening: @escaping @Sendable () -> Void) async throws
    -> Result
  {
    let areNamed = keys != nil
    let keys = keys ?? keysFolder(beside: configFile.path)
    try requireDiskSpace(workers: 0)
    if areNamed {
      try KeyRing(reading: keys).recordAsOwn(.everyCopy)
    } else {
      try replaceReceivedKeys(in: keys, ports: settings.coordinator, reporter)
    }
    return try await unlessTainted(clusterKeys: keys) {
      let service = try await choosingInput().coordinator(keys: keys, allowsOtherPorts: false)
      return try result(
        await stoppingGracefully {
          try await service.run(
            stop: $0, onListening: { _, _ in onListening() }, onProgress: reporter.onStatus)
        })
    }
  }

  private func coordinator(keys: String, allowsOtherPorts: Bool)
    -> CoordinatorService
  {
    let log = reporter.serviceLog("coordinator")
    var service = CoordinatorService(
      settings: settings, runFolder: folder, keysFolder: keys, allowsOtherPorts: allowsOtherPorts,
      log: log
    ) { opened in
      try humanTeacher?.keepAnswers(in: opened.store)
      return try DistillationProgram(
        settings, recipe: recipe, in: opened, configText: configFile.text,
        resultsFrom: resultsFrom, log: log
      ) { encoder in
        try encoder.download(reporter)
      }
    }
    service.humanTeacher = humanTeacher
    return service
  }

  private func result(_ end: RunEnd) throws -> Result {
    guard case .finished(let file) = end else {
      throw ComdError.stopped("stopped; rerun the same command to resume")
    }
    let report = try RunReport(runFolder: folder)
    let page = folder + "/report.html"
    do {
      try writeReportPage(report, runFolder: folder, toFile: page)
      reporter.info("report: \(page), as JSON: \(file)")
    } catch {
      reporter.warning("report: \(file); the HTML report could not be written: \(error)")
    }
    return Result(
      student: folder + "/student", verdict: report.verdict, reportFile: file, report: report)
  }
}

extension RunSettings {
  /// What a run says when it starts, because these two decide what it does and what it may cost.
  fileprivate var presetAndLimit: String {
    let limit = method.maxTeacherRequests?.description ?? "none"
    return "preset: \(method.preset.rawValue); request limit: \(limit)"
  }
}

extension ClassifierSettings.Encoder {
  /// The folder with its weights, which are downloaded if necessary.
  func download(_ reporter: Reporter) throws -> String {
    try ModelSource.path(of: hubName?.description ?? model, reporter)
  }
}

func keysFolder(beside config: String) -> String {
  URL(filePath: config).deletingLastPathComponent().appending(path: "keys").path
}

/// Brings the run in a folder to the present format, if there is one of an earlier version.
func migrateRun(in folder: String, _ reporter: Reporter) throws {
  guard try RunStore.checkFolder(folder, format: .run),
    let backup = try RunStore(folder: folder).backupBeforeMigration
  else { return }
  reporter.info(
    "upgraded \(folder) to the format of comd \(comdVersion), with all of its answers. \(backup) "
      + "is its earlier database, which you may delete")
}
