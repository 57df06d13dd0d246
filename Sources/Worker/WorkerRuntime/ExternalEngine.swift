import Domain
import Endpoints
import Executors
import Foundation
import Logging
import Settings

/// Runs jobs with the external commands in this machine's settings, and falls back to the built-in
/// engine where no command is configured.
actor ExternalEngine: JobEngine {
  private let commands: EngineSettings
  private let own: GenerationEngine
  private let library: ModelLibrary
  private let cache: BlobCache
  private let trainer: ExternalTrainer?
  private let folder: String
  private let log: Logger

  private var isClosed = false
  private enum Use { case nothing, own, server(ExternalServer, Digest), trainer }
  private var using = Use.nothing
  private var watch: Task<Void, Never>?
  private var running: [JobID: (assignment: Assignment, task: Task<Void, Never>)] = [:]
  /// The latest fine-tuning run, which may still be shutting down.
  private var fineTuning: Task<Void, Never>?
  private var ended: [JobReport] = []
  /// Raised when a job ends or is dropped.
  private let endings = Signal()

  /// - Parameter folder: holds logs and the working files of fine-tuning runs.
  init(
    _ commands: EngineSettings, own: GenerationEngine, library: ModelLibrary, blobs: BlobClient,
    cache: BlobCache, folder: String, activity: Activity, log: Logger
  ) throws {
    self.commands = commands
    self.own = own
    self.library = library
    self.cache = cache
    // The commands run in other folders.
    let folder = URL(filePath: folder).standardizedFileURL.path
    self.folder = folder
    self.log = log
    trainer = commands.train.map {
      ExternalTrainer(
        command: $0, library: library, blobs: blobs, folder: folder + "/tunings",
        activity: activity, log: log)
    }
    try FileManager.default.createDirectory(
      atPath: folder + "/tunings", withIntermediateDirectories: true)
  }

  func use(_ served: ServedModel) async -> JobFailure? {
    if case .server(_, served.digest) = using { return nil }
    if case .trainer = using, served.digest == ExternalFineTuning.model { return nil }
    if case .own = using, commands.serve == nil, served.digest != ExternalFineTuning.model {
      return await own.use(served)
    }
    await end()
    if isClosed { return .machineFault("this worker is shutting down") }
    if served.digest == ExternalFineTuning.model {
      if trainer == nil {
        return .machineFault("this worker has no fine-tuning command: start it with --engine")
      }
      using = .trainer
      return nil
    }
    guard let command = commands.serve else {
      using = .own
      return await own.use(served)
    }
    do {
      let server = try ExternalServer(
        command, path: try await library.path(of: served.digest), folder: folder, log: log,
        image: { [cache] in try cache.read($0) })
      do {
        try await server.start()
        if isClosed { throw CancellationError() }
      } catch {
        await server.stop()
        throw error
      }
      using = .server(server, served.digest)
      watch = Task {
        if let ending = await server.keep() { self.lost(ending) }
      }
      return nil
    } catch {
      return .machineFault("\(error)")
    }
  }

  func take(_ taken: [Assignment]) async -> [JobReport] {
    switch using {
    case .nothing:
      return taken.map { JobReport($0, .failure(.machineFault("the server has exited"))) }
    case .own: return await own.take(taken)
    case .server(let server, let model):
      await library.fetchImages(taken.flatMap(\.request.images))
      // The server may have been abandoned in the meantime.
      guard case .server(_, model) = using else {
        return taken.map { JobReport($0, .failure(.machineFault("the server has exited"))) }
      }
      for assignment in taken {
        begin(assignment) {
          guard let request = assignment.request.generation,
            let (outcome, _) = try? await server.client.answer(request)
          else { return }
          await self.finish(assignment, outcome)
        }
      }
    case .trainer:
      for assignment in taken {
        beginFineTuning(assignment)
      }
    }
    return []
  }

  private func begin(_ assignment: Assignment, _ work: @escaping @Sendable () async -> Void) {
    running[assignment.job] = (assignment, Task { await work() })
  }

  /// Two trainers must not write into the same folder.
  private func beginFineTuning(_ assignment: Assignment) {
    let before = fineTuning
    let task = Task {
      await before?.value
      if !Task.isCancelled { await self.finetune(assignment) }
    }
    running[assignment.job] = (assignment, task)
    fineTuning = task
  }

  func step() async -> (reports: [JobReport], continues: Bool) {
    if case .own = using { return await own.step() }
    if ended.isEmpty, !running.isEmpty { await endings.wait() }
    defer { ended = [] }
    return (ended, !running.isEmpty)
  }

  func drop(_ jobs: [JobID]) async {
    for job in jobs { running.removeValue(forKey: job)?.task.cancel() }
    endings.raise()
    await own.drop(jobs)
  }

  /// Terminates all commands. The engine is unusable afterwards.
  func close() async {
    isClosed = true
    await end()
  }

  /// Stops the server to free its memory for the next task.
  private func end() async {
    for job in running.values { job.task.cancel() }
    running = [:]
    // The command may take a few seconds to exit.
    await fineTuning?.value
    fineTuning = nil
    watch?.cancel()
    watch = nil
    if case .server(let server, _) = using { await server.stop() }
    using = .nothing
  }

  private func finish(_ assignment: Assignment, _ outcome: JobOutcome) {
    guard running.removeValue(forKey: assignment.job) != nil else { return }
    ended.append(JobReport(assignment, outcome))
    endings.raise()
  }

  private func finetune(_ assignment: Assignment) async {
    let outcome: JobOutcome
    do {
      guard let trainer, case .fineTuning(let fineTuning) = assignment.request else {
        throw ExternalTrainer.Failure(description: "the job is not a fine-tuning request")
      }
      let student = try await trainer.finetune(fineTuning, address: assignment.address)
      outcome = .fineTuned(student: student)
    } catch is CancellationError {
      return
    } catch {
      log.error("fine-tuning failed: \(error)")
      outcome = .failure(.machineFault("\(error)"))
    }
    finish(assignment, outcome)
  }

  /// Handles a server that keeps exiting.
  private func lost(_ ending: ExternalCommand.Ending) {
    log.error("\(ending)")
    using = .nothing
    for job in running.values {
      job.task.cancel()
      finish(job.assignment, .failure(.machineFault("\(ending)")))
    }
  }
}
