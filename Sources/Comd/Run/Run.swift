import CoordinatorRuntime
import Domain
public import Executors
import Formats
import Foundation
import RecipeFiles
package import Settings
package import Store
public import Tasks
import Transformer

/// A distillation run in a folder, with its models on this machine.
///
///     let options = RunOptions(
///       teacher: Teacher("http://gpu-box:8000/v1"), images: "photos",
///       prompt: "Which material is this?", choices: ["glass", "paper", "metal"])
///     let result = try await Run(options, folder: "runs/first").start()
///     let student = try Student.load(result.student)
///
/// After an interruption, the same calls resume it. A run's files are private: from its creation
/// on, the umask of the process is 077.
public struct Run: Sendable {
  /// A finished run.
  public struct Result: Sendable {
    /// The student's folder.
    public var student: String
    /// Whether the student can replace the teacher; nil unless the run has a prompt.
    public var verdict: Verdict?
    /// The path of `report.json`.
    public var reportFile: String
    package var report: RunReport
  }

  package internal(set) var settings: ClusterSettings
  package let folder: String
  var resultsFrom: String?
  let reporter: Reporter
  /// The path of the config file, and its text for the run's manifest.
  private let config: (path: String, text: String)

  /// Saves the options as `cluster.yaml` in the folder, and downloads the models. It blocks.
  ///
  /// - Parameter resultsFrom: the folder of another run, whose results are reused wherever models,
  ///   prompts and seeds match. A task also keeps that run's validation set and, if `teacher` or
  ///   `images` is empty, its options.
  /// - Throws: `invalidInput`, also if the run was started with other options.
  public init(
    _ options: RunOptions, folder: String, resultsFrom: String? = nil,
    onEvent: @escaping EventHandler = { _ in }
  ) throws(ComdError) {
    do {
      try self.init(.options(options), folder: folder, resultsFrom: resultsFrom, Reporter(onEvent))
    } catch {
      throw ComdError(error)
    }
  }

  /// Like `init(_:folder:resultsFrom:onEvent:)`, with the settings of a config file.
  public init(
    config: String, folder: String, resultsFrom: String? = nil,
    onEvent: @escaping EventHandler = { _ in }
  ) throws(ComdError) {
    do {
      try self.init(.config(config), folder: folder, resultsFrom: resultsFrom, Reporter(onEvent))
    } catch {
      throw ComdError(error)
    }
  }

  package enum Source {
    case options(RunOptions)
    case config(String)
  }

  package init(_ source: Source, folder: String, resultsFrom: String?, _ reporter: Reporter) throws
  {
    (self.folder, self.resultsFrom, self.reporter) = (folder, resultsFrom, reporter)
    for run in [folder, resultsFrom].compactMap(\.self) {
      try RunStore.checkFolder(run)
    }
    let (settings, path): (ClusterSettings, String)
    switch source {
    case .options(let options):
      path = folder + "/cluster.yaml"
      settings = try options.save(as: path, in: folder, after: resultsFrom, reporter)
    case .config(let file):
      (settings, path) = (try ClusterSettings.load(file: file, inputs: .mustExist), file)
      try settings.requireEnoughImages()
    }
    config = (path, try text(ofFile: path))
    self.settings = try settings.withModels(of: folder, after: resultsFrom, reporter)
  }

  /// A trial run, with the settings of `withModels`.
  package init(trying settings: ClusterSettings, folder: String, _ reporter: Reporter) throws {
    (self.settings, self.folder, self.reporter) = (settings, folder, reporter)
    (resultsFrom, config) = (nil, ("", ""))
    try RunStore(folder: folder).close()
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
    guard (1...256).contains(workers) else { throw .invalidInput("a run has 1 to 256 workers") }
    guard settings.engine == nil || settings.keyVariables.isEmpty else {
      throw .invalidInput(
        "the commands of `engine` would inherit this process's API keys: use `comd run`")
    }
    do {
      return try await start(.tasks(workers), threads: min(max(1, threads / workers), 256))
    } catch {
      throw ComdError(error)
    }
  }

  /// - Parameter threads: per worker.
  package func start(_ workers: LocalCluster.Workers, threads: Int) async throws -> Result {
    var local = LocalCluster(folder: folder, workers: workers, threads: threads, reporter: reporter)
    (local.engine, local.keyVariables) = (settings.engine, settings.keyVariables)
    let addresses = try local.prepare(settings.coordinator)
    try requireDiskSpace(workers: workers.count)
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
    let result = try result(end)
    local.removeCaches()
    return result
  }

  /// Runs only the coordinator; the workers are started on their own machines.
  ///
  /// - Parameter keys: the cluster's keys folder; nil for the one beside the config file.
  package func coordinate(keys: String?, onListening: @escaping @Sendable () -> Void) async throws
    -> Result
  {
    let service = try await choosingInput().coordinator(
      keys: keys ?? keysFolder(beside: config.path), allowsOtherPorts: false)
    return try result(
      await stoppingGracefully {
        try await service.run(
          stop: $0, onListening: { _, _ in onListening() }, onProgress: reporter.onStatus)
      })
  }

  private func coordinator(keys: String, allowsOtherPorts: Bool)
    -> CoordinatorService
  {
    let io = settings.recipeIO { [reporter] in
      try ModelSource.path(of: $0.hubName?.description ?? $0.model, reporter)
    }
    return CoordinatorService(
      settings: settings, io: io, configText: config.text, runFolder: folder,
      keysFolder: keys, resultsFrom: resultsFrom, allowsOtherPorts: allowsOtherPorts,
      log: reporter.serviceLog("coordinator"))
  }

  private func result(_ end: RunEnd) throws -> Result {
    guard case .finished(let file) = end else {
      throw ComdError.stopped("stopped; rerun the same command to resume")
    }
    let (report, page) = (try RunReport(runFolder: folder), folder + "/report.html")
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

func keysFolder(beside config: String) -> String {
  URL(filePath: config).deletingLastPathComponent().appending(path: "keys").path
}

private func text(ofFile path: String) throws -> String {
  String(decoding: try Data(contentsOf: URL(filePath: path)), as: UTF8.self)
}

// MARK: - The config file of a run that has options

extension RunOptions {
  /// The text of the config file as it was written, which shows whether the user has edited it.
  private static let savedFact = "options_config"

  /// Makes the settings, and keeps them in a config file, from which a cluster can resume the run.
  func save(as path: String, in folder: String, after earlier: String?, _ reporter: Reporter) throws
    -> ClusterSettings
  {
    let exists = FileManager.default.fileExists(atPath: path)
    let saved = exists ? try ClusterSettings.load(file: path) : nil
    let settings = try settings(in: folder, saved: saved, after: earlier, reporter)
    let config = "# Written by comd from the options of this run.\n" + settings.redacted
    // A config file has no key for the resolution of a student without a task: it names the result.
    let isShrunkHere = pixels != nil && settings.task == nil
    // Options have the bounds of their keys, and their files have to exist.
    let written = try ClusterSettings.parse(
      config, file: path, inputs: isShrunkHere ? .unchecked : .mustExist)
    if written == saved { return settings }
    if let saved { try requireReplaceable(saved, by: settings, at: path, in: folder) }
    try settings.requireEnoughImages()
    // Otherwise a misspelled or unsupported model name would be saved.
    for model in [teacher.model, isShrunkHere ? student ?? "" : settings.models.student.path]
    where hubName(model) != nil {
      _ = try ModelConfig(folder: ModelSource.path(of: model, weights: false, reporter))
    }
    var shrunk: Model?
    if isShrunkHere, !exists, let pixels, let student {
      try requireNew("--resolution", folder: settings.models.student.path, isModelFile)
      shrunk = try shrunkModel(student, resolution: pixels, reporter)
    }
    let store = try RunStore(folder: folder)
    defer { store.close() }
    try shrunk?.save(folder: settings.models.student.path)
    try store.setFact(Self.savedFact, config)
    try write(Data(config.utf8), toFile: path)
    reporter.info("saved these options as \(path)")
    return settings
  }

  /// Until a task's run has started, as after a preview, its options may change. Budget, prices
  /// and the verdict's target always may, and so may the agreement and the limit of `comd label`.
  private func requireReplaceable(
    _ saved: ClusterSettings, by settings: ClusterSettings, at path: String, in folder: String
  ) throws {
    let store = try? RunStore(reading: folder)
    let isUnedited = try store?.fact(Self.savedFact) == text(ofFile: path)
    if try settings.task != nil && isUnedited && store?.phase() == .preparing { return }
    let (old, new) = try (settingsByKey(saved.redacted), settingsByKey(settings.redacted))
    let keys = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
    let isLabeling = saved.task?.agreement != nil && settings.task?.agreement != nil
    let free =
      ["budget", "task.allow_blank_images", "task.target"]
      + (isLabeling ? ["task.agreement", "task.max_teacher_requests"] : [])
    if isUnedited, keys.allSatisfy({ free.contains($0) || $0.contains(".price") }) { return }
    let changes = keys.sorted().prefix(3).map {
      "\($0) was \(old[$0] ?? "not set"), and is now \(new[$0] ?? "not set")"
    }
    let next =
      ". To train the next student with its answers and its validation set, add "
      + "`--results-from \(folder)` and another --dir"
    throw ComdError.invalidInput(
      "\(path) has other settings than these options"
        + (changes.isEmpty ? "" : " (\(changes.joined(separator: "; ")))")
        + (settings.task?.agreement == nil
          ? ". To resume the run, pass `--config \(path)`" : ". To resume it, pass its options")
        + (settings.task == nil ? "" : next))
  }
}
