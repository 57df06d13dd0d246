import ComdBackends
import ComdClients
import ComdFormats
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdTransformer
import ComdWire
import Foundation
import Logging

/// Runs a worker's jobs, for one model at a time. Inference goes to a `Backend`: the native
/// engine, the PyTorch engine, or the server that `engine.serve` starts. Fine-tuning jobs go to
/// `engine.train`.
actor JobRunner {
  private enum State {
    case idle
    case local(any Backend, ServedModel)
    case server(ExternalServer, Digest)
    case trainer(ExternalTrainer)
  }

  /// The maximum number of jobs that should be running. A server queues requests itself.
  nonisolated let runningMax: Int

  private let library: ModelLibrary
  private let compute: Compute
  private let memoryBytes: Int?
  private let torch: TorchEngine?
  private let wrapper: (any EngineWrapper)?
  private let serveCommand: String?
  private let trainer: ExternalTrainer?
  private let folder: String
  private let log: Logger

  private var state = State.idle
  private var isClosed = false
  /// Restarts the server when it exits.
  private var watch: Task<Void, Never>?
  private var running: [JobID: (assignment: Assignment, task: Task<Void, Never>)] = [:]
  /// The latest fine-tuning run, which may still be shutting down.
  private var fineTuning: Task<Void, Never>?
  private var ended: [JobReport] = []
  /// Raised when a job ends or is dropped.
  private let endings = Signal()

  /// - Parameters:
  ///   - memoryBytes: for the native engine; nil: what is available when a model is loaded.
  ///   - folder: for the logs and the working files of the commands.
  init(
    library: ModelLibrary, blobs: BlobClient, compute: Compute,
    memoryBytes: Int? = nil, torch: TorchEngine? = nil, commands: EngineSettings? = nil,
    wrapper: (any EngineWrapper)? = nil, folder: String, activity: Activity, log: Logger
  ) throws {
    self.library = library
    self.compute = compute
    self.memoryBytes = memoryBytes
    serveCommand = commands?.serve
    self.log = log
    self.torch = torch
    self.wrapper = wrapper
    let capacity = torch.map { 2 * $0.device.torchBatchSize } ?? GenerationLimits().batchMax
    runningMax = commands?.serve == nil ? capacity : .max
    // The commands run in other folders.
    let folder = URL(filePath: folder).standardizedFileURL.path
    self.folder = folder
    trainer = commands?.train.map {
      ExternalTrainer(
        command: $0, library: library, blobs: blobs, folder: folder + "/tunings",
        activity: activity, log: log)
    }
    if commands != nil {
      try FileManager.default.createDirectory(
        atPath: folder + "/tunings", withIntermediateDirectories: true)
    }
  }

  /// Loads a model, unless it is in use. Jobs for any other model are dropped.
  ///
  /// - Returns: why the model cannot be used; nil if it can.
  func use(_ served: ServedModel) async -> JobFailure? {
    switch state {
    case .local(_, served), .server(_, served.digest): return nil
    case .trainer where served.digest == ExternalFineTuning.model: return nil
    case .idle, .local, .server, .trainer: await unload()
    }
    if isClosed { return .machineFault("this worker is shutting down") }
    if served.digest == ExternalFineTuning.model {
      guard let trainer else {
        return .machineFault("this worker has no fine-tuning command: start it with --engine")
      }
      state = .trainer(trainer)
    } else if let serveCommand {
      do { try await startServer(serveCommand, for: served.digest) } catch {
        return .machineFault("\(error)")
      }
    } else {
      do {
        let backend = try await load(served)
        state = .local(wrapper?.wrap(backend) ?? backend, served)
      } catch {
        return JobFailure(error, model: served.digest)
      }
    }
    return nil
  }

  /// Starts assignments for the model in use; `nextReports` returns them when they end.
  func take(_ assignments: [Assignment]) async {
    await library.fetchImages(assignments.flatMap(\.request.images))
    for assignment in assignments {
      switch state {
      case .idle: report(assignment, Reply(.failure(.machineFault("the server has exited"))))
      case .local(let backend, _): start(assignment) { try await self.answer(assignment, backend) }
      case .server(let server, _):
        start(assignment) { try await self.answer(assignment, server.client) }
      case .trainer(let trainer):
        // Two trainers must not write into the same folder.
        start(assignment) { [previous = fineTuning] in
          await previous?.value
          return try await self.finetune(assignment, trainer)
        }
        fineTuning = running[assignment.job]?.task
      }
    }
  }

  /// Waits until a job ends or is dropped, if any is running.
  ///
  /// - Returns: the reports since the last call, and whether other jobs are still running.
  func nextReports() async -> (reports: [JobReport], continues: Bool) {
    if ended.isEmpty, !running.isEmpty { await endings.wait() }
    defer { ended = [] }
    return (ended, !running.isEmpty)
  }

  /// Cancels jobs that are no longer wanted; they get no report. Unknown jobs are ignored.
  func drop(_ jobs: [JobID]) {
    for job in jobs { running.removeValue(forKey: job)?.task.cancel() }
    endings.raise()
  }

  /// Cancels all jobs and terminates all commands. The runner is unusable afterwards.
  func close() async {
    isClosed = true
    await unload()
  }

  // MARK: Models

  private func load(_ served: ServedModel) async throws -> any Backend {
    if let torch {
      let folder = try await library.path(of: served.digest)
      // A classifier is fast on the CPU, and only the native engine has its heads.
      if (try? ModelConfig(folder: folder))?.classifier == nil {
        return TorchBackend(try TorchModel(folder: folder, precision: served.precision), on: torch)
      }
    }
    let outline = try await library.outline(of: served)
    let purpose = ModelPurpose.generation(served.precision, on: compute)
    if outline.config.classifier != nil {
      return try ClassifierBackend(await library.model(served.digest, for: purpose), on: compute)
    }
    let limits = try outline.fitting(
      GenerationLimits(), into: memoryBytes ?? availableMemoryBytes(), on: compute)
    return try LocalBackend(
      await library.model(served.digest, for: purpose), on: compute, limits: limits)
  }

  private func startServer(_ command: String, for model: Digest) async throws {
    let server = try ExternalServer(
      command, path: await library.path(of: model), folder: folder, log: log)
    do {
      try await server.start()
      if isClosed { throw CancellationError() }
    } catch {
      await server.stop()
      throw error
    }
    state = .server(server, model)
    watch = Task {
      guard let ending = await server.keep() else { return }
      // The server keeps exiting.
      log.error("\(ending)")
      state = .idle
      for (assignment, task) in running.values {
        task.cancel()
        report(assignment, Reply(.failure(.machineFault("\(ending)"))))
      }
    }
  }

  /// Frees the memory of the model in use.
  private func unload() async {
    drop(Array(running.keys))
    // The command may take a few seconds to exit.
    await fineTuning?.value
    watch?.cancel()
    fineTuning = nil
    watch = nil
    if case .server(let server, _) = state { await server.stop() }
    state = .idle
  }

  // MARK: Jobs

  private func start(_ assignment: Assignment, _ work: @escaping @Sendable () async throws -> Reply)
  {
    let task = Task {
      let reply: Reply
      do { reply = try await work() } catch {
        reply = Reply(.failure(JobFailure(error, model: assignment.request.model)))
      }
      // The job was dropped, and may be running again.
      if !Task.isCancelled { report(assignment, reply) }
    }
    running[assignment.job] = (assignment, task)
  }

  private func report(_ assignment: Assignment, _ reply: Reply) {
    running[assignment.job] = nil
    let cost = reply.cost?.withPeak(assignment.request.served.precision, threads: compute.threads)
    ended.append(JobReport(assignment, reply.outcome, cost: cost))
    endings.raise()
  }

  private nonisolated func answer(_ assignment: Assignment, _ backend: any Backend) async throws
    -> Reply
  {
    guard let request = assignment.request.generation else {
      return Reply(.failure(.machineFault("the job is not an inference request")))
    }
    var images: [InputImage] = []
    for digest in Set(request.prompt.images).sorted() {
      do {
        let bytes = try await library.image(digest)
        images.append(InputImage(name: digest.hex, digest: digest) { bytes })
      } catch BlobTransferError.refused(_, .unknownBlob) {
        // No other worker can fetch it either.
        throw JobFailure.imageUnreadable(digest, "its file was changed or removed")
      } catch {
        throw JobFailure.blobUnavailable(digest, "\(error)")
      }
    }
    return try await backend.answer(request, images: images)
  }

  private func finetune(_ assignment: Assignment, _ trainer: ExternalTrainer) async throws -> Reply
  {
    try Task.checkCancellation()
    guard case .fineTuning(let request) = assignment.request else {
      return Reply(.failure(.machineFault("the job is not a fine-tuning request")))
    }
    do {
      let student = try await trainer.finetune(request, address: assignment.address)
      return Reply(.fineTuned(student: student))
    } catch let error where !(error is CancellationError) {
      log.error("fine-tuning failed: \(error)")
      return Reply(.failure(.machineFault("\(error)")))
    }
  }
}
