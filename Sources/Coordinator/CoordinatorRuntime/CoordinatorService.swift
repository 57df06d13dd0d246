import ComdBlobStore
public import ComdCoordinatorCore
package import ComdMessages
public import ComdPlatform
package import ComdStore
import ComdWire
import Foundation
package import Logging

/// How a coordinator ended without an error.
public enum RunEnd: Hashable, Sendable {
  /// The run is done; its report is at this path.
  case finished(report: String)
  /// Stopped before the end; the next start resumes the run.
  case stopped
}

/// What a coordinator executes: a recipe, with the files that it reads and writes. The coordinator
/// does not know which recipe that is.
package protocol RunProgram: Sendable {
  /// Runs the recipe from the top, enters `RunPhase.finished`, and writes the run's files. It is
  /// called again when a faulty worker has been excluded, as after a crash.
  ///
  /// - Parameter endpoints: those that serve some of the run's models; nil if there can be none.
  func run(in context: RunContext, endpoints: ModelServices?) async throws

  /// Updates `report.json`, if the run has one.
  func writeReport() throws

  /// Whether a run that has finished may have further jobs when it is started again.
  var isIncremental: Bool { get }
}

/// A run's folder, as a coordinator has opened it for its program.
package struct OpenedRun: Sendable {
  package let store: RunStore
  package let fileDigests: FileDigestCache
  package let progress = PreparationProgress()

  /// The caller closes `store`.
  package init(folder: String, format: DatabaseFormat) throws {
    store = try RunStore(folder: folder, format: format)
    fileDigests = FileDigestCache(path: RunFolder(path: folder).fileDigests, blobs: store.blobs)
  }
}

/// A coordinator process, which starts a new run, resumes an existing one, or serves predictions.
public struct CoordinatorService: Sendable {
  /// Nil for predictions, which have no endpoints, limits or verification, and store nothing.
  private let settings: CoordinatedRun?
  private let addresses: CoordinatorSettings
  private let makeProgram: @Sendable (OpenedRun) throws -> any RunProgram
  private let folder: RunFolder
  /// The folder written by `KeyRing.make`.
  private let keysFolder: String
  /// Whether a port that is in use is replaced by a free one, instead of being an error.
  private let allowsOtherPorts: Bool
  private let log: Logger
  /// Where large files are linked for workers on this machine, which then need no copy.
  package var sharedFolder: String?
  /// Answers the teacher's requests, if the settings name a person as the teacher.
  package var humanTeacher: (any Backend)?
  /// What the state machine gets if there is no run.
  var predictionSettings = MachineSettings.prediction

  /// - Parameter makeProgram: called before any port is opened. It throws if the run in the folder
  ///   was started with other inputs.
  package init(
    _ settings: CoordinatedRun?, at addresses: CoordinatorSettings, runFolder: String,
    keysFolder: String, allowsOtherPorts: Bool = false, log: Logger,
    makeProgram: @escaping @Sendable (OpenedRun) throws -> any RunProgram
  ) {
    self.settings = settings
    self.addresses = addresses
    self.makeProgram = makeProgram
    folder = RunFolder(path: runFolder)
    self.keysFolder = keysFolder
    self.allowsOtherPorts = allowsOtherPorts
    self.log = log
  }

  /// Runs until the run finishes or the task is cancelled.
  ///
  /// - Parameters:
  ///   - stop: when raised, the open training step is finished and saved, and the run stops.
  ///   - onListening: called with the control and bulk endpoints for workers on this machine; not
  ///     called if the run has finished for good.
  ///   - onProgress: called about once a second with the run's status.
  public func run(
    stop: Signal = Signal(),
    onListening: @Sendable (_ control: String, _ bulk: String) -> Void = { _, _ in },
    onProgress: @escaping @Sendable (StatusReport) -> Void = { _ in }
  ) async throws -> RunEnd {
    let opened = try OpenedRun(folder: folder.path, format: settings?.format ?? .withoutRecipe)
    let store = opened.store
    let fileDigests = opened.fileDigests
    let program = try makeProgram(opened)
    let keys = try KeyRing(reading: keysFolder)
    let revoked = RevokedWorkers(store: store)
    let allowList = AllowList(keys.allowList(without: try revoked.names()))
    let security = ServerSecurity.curve(keys.keys, allowList)
    let control = try listen(at: addresses.control, security, .control)
    let bulk = try listen(at: addresses.bulk, security, .bulk)
    let endpoints = "control \(control.endpoint), bulk \(bulk.endpoint)"
    if let settings {
      log.info("run \(settings.machine.run): \(endpoints)")
      if settings.verifiedShare > 0, let reason = settings.unverifiable { log.info("\(reason)") }
      fileDigests.relocate(to: settings.images)
    } else {
      log.notice("waiting for workers: \(endpoints)")
    }
    var presence = Presence(
      pid: ProcessInfo.processInfo.processIdentifier, control: local(control.endpoint),
      keys: URL(filePath: keysFolder).standardizedFileURL.path)
    try JSONEncoder().write(presence, toFile: folder.presence)
    if try store.phase() != .finished || program.isIncremental {
      onListening(local(control.endpoint), local(bulk.endpoint))
    }
    defer {
      if presence.failure == nil
        || (try? JSONEncoder().write(presence, toFile: folder.presence)) == nil
      {
        try? FileManager.default.removeItem(atPath: folder.presence)
      }
    }

    for worker in keys.revoked.subtracting(try revoked.names()).sorted() { try revoked.add(worker) }
    // What has made them fail may have been fixed since the last start.
    let retried = try store.discardQuarantinedJobs()
    if retried > 0 { log.notice("retrying \(retried) quarantined jobs") }
    let restore = { @Sendable in try restoreMachine(from: store, revoked: revoked.names()) }
    let loop = ClusterLoop(
      machine: try restore(), store: store, control: control, progress: opened.progress,
      jobLimit: try settings.flatMap { try JobLimit($0.services, store: store) }, log: log,
      restore: restore,
      nameFiles: { fileDigests.withNames($0) })
    let blobServer = BlobServer(
      server: bulk, blobs: store.blobs,
      uploads: store.uploads, uploadBytesMax: { store.uploadBytesMax },
      fileDigests: fileDigests, chunkLists: ChunkLists(folder: folder.chunks),
      shared: sharedFolder.map(BlobFolder.init(reading:)), log: log,
      onComplaint: { await loop.drop($0, of: $1) })
    let updates = KeyUpdates(
      keys, allowList: allowList, revoked: revoked, control: control, loop: loop,
      blobs: blobServer, log: log)
    let budget = settings.map { Budget($0.services, store: store) }
    let admin = AdminHandler(
      loop: loop, control: control, keys: updates, store: store, budget: budget, log: log)
    if try store.fact(Fact.paused) == "true" { try await loop.handle(.command(.pause)) }
    let services = try await modelServices(within: budget, for: opened)

    let timing = settings?.machine.timing ?? Timing()
    // The coordinator continues when one of these returns, and ends when one throws.
    var tasks: [@Sendable () async throws -> Void] = [
      blobServer.run, updates.watch, { try await serve(control, loop, admin) },
      { await watch(loop, onProgress) },
      {
        while true {
          try await Task.sleep(for: timing.tickEvery)
          try await loop.tick()
        }
      },
    ]
    for service in services?.services ?? [] {
      tasks.append {
        try await EndpointWorker(
          service, image: { try fileDigests.content(of: $0) }, loop: loop,
          heartbeatEvery: timing.heartbeatEvery, log: log
        ).run()
      }
    }
    let result: Result<RunEnd, any Error>
    do {
      result = .success(
        try await withThrowingTaskGroup(of: RunEnd?.self) { group in
          for task in tasks {
            group.addTask {
              try await task()
              return nil
            }
          }
          group.addTask {
            try await loop.run { try await program.run(in: $0, endpoints: services) }
            return .finished(report: folder.report)
          }
          group.addTask {
            await stop.wait()
            try Task.checkCancellation()
            try await saveTraining(loop)
            return .stopped
          }
          defer { group.cancelAll() }
          while let end = try await group.next() {
            if let end { return end }
          }
          return .stopped
        })
    } catch is CancellationError {
      result = .success(.stopped)
    } catch {
      result = .failure(error)
      presence.failure = "\(error)"
    }
    await control.close()
    await bulk.close()
    if case .success(.finished) = result {
      store.uploads.removeAll()
      // Workers may have joined or left while the run was ending.
      try program.writeReport()
    } else if case .success(.stopped) = result {
      // Resuming does not need the report, so a full disk is not fatal.
      do { try program.writeReport() } catch {
        log.warning("failed to update report.json: \(error)")
      }
    }
    await loop.finishSweeping()
    store.close()
    return try result.get()
  }

  private func restoreMachine(from store: RunStore, revoked: Set<String>) throws -> RunMachine {
    var restored = try store.restore()
    if settings == nil {
      // Workers may still hold jobs from an earlier coordinator, whose numbers are not stored.
      restored.jobsCreated = Int64(Date().timeIntervalSince1970) << 16
    }
    return RunMachine(
      settings: try settings.map(store.machineSettings) ?? predictionSettings,
      restored: restored, revoked: revoked, address: { Digest(of: $0) }, at: .zero)
  }

  private func modelServices(within budget: Budget?, for run: OpenedRun) async throws
    -> ModelServices?
  {
    guard let settings, let budget else { return nil }
    let services = try ModelServices(
      settings.services, budget: budget, humanTeacher: humanTeacher, log: log,
      image: { try run.fileDigests.content(of: $0) })
    try await services.recallAnswers(from: run.store)
    return services
  }

  /// Pauses the run, and waits for the checkpoint that this starts: up to 80 seconds, as systemd
  /// allows 90.
  private func saveTraining(_ loop: ClusterLoop) async throws {
    guard await loop.isTrainingBusy else { return }
    log.notice("saving a checkpoint after this training step")
    try await loop.pauseToStop()
    let deadline = ContinuousClock.now + .seconds(80)
    while await loop.isTrainingBusy {
      if .now > deadline { return log.warning("no checkpoint came; an earlier one is kept") }
      try await Task.sleep(for: .milliseconds(50))
    }
  }

  private func listen(
    at endpoint: Endpoint, _ security: ServerSecurity, _ limits: SocketLimits
  ) throws -> MessageServer {
    do {
      return try MessageServer(endpoint: endpoint.zeroMQ, security: security, limits: limits)
    } catch {
      guard case .bind = error, allowsOtherPorts, endpoint.port != 0 else { throw error }
      log.info("port \(endpoint.port) is in use, using another")
      return try listen(at: Endpoint(host: endpoint.host, port: 0), security, limits)
    }
  }

  private func serve(
    _ control: MessageServer, _ loop: ClusterLoop, _ admin: AdminHandler
  ) async throws {
    while true {
      let events = await control.events.nextBatch(max: 256)
      if events.isEmpty { return }
      var others: [ServerEvent] = []
      for event in events {
        if case .message(let incoming) = event, incoming.peer == KeyRing.admin {
          await admin.answer(incoming)
        } else {
          others.append(event)
        }
      }
      try await loop.receive(others)
      // In a run, messages collect while the store syncs. Waking the threads for each one would
      // cost as much as handling it, and workers hold enough jobs to stay busy meanwhile.
      if settings == nil, events.count < 64 { try await Task.sleep(for: .milliseconds(15)) }
    }
  }

  private func watch(
    _ loop: ClusterLoop, _ onProgress: @Sendable (StatusReport) -> Void
  ) async {
    while !Task.isCancelled, await !loop.isStopping {
      onProgress(await loop.status())
      try? await Task.sleep(for: .seconds(1))
    }
  }
}

/// The address at which processes on this machine reach a bound endpoint.
func local(_ endpoint: String) -> String {
  "tcp://127.0.0.1:" + (endpoint.split(separator: ":").last.map(String.init) ?? "")
}

extension RunStore {
  func machineSettings(_ settings: CoordinatedRun) throws -> MachineSettings {
    var run = settings.machine
    run.kernelSet = try kernelSet()
    if settings.verifiedShare > 0, run.engine != .torch {
      run.verification = Verification(share: settings.verifiedShare, seed: try verificationSeed())
    }
    return run
  }

  /// The seed that samples results for verification. It is secret, or a malicious worker could
  /// corrupt only the results that are not verified.
  private func verificationSeed() throws -> UInt64 {
    if let seed = try fact(Fact.verificationSeed).flatMap({ UInt64($0) }) { return seed }
    let seed = UInt64.random(in: 0 ... .max)
    try setFact(Fact.verificationSeed, "\(seed)")
    return seed
  }

  /// The limit on a worker's uploads that are not yet referenced: 16 times the student's size. A
  /// full training state is 8 times the size of a bf16 student, an export twice. 0 until a
  /// training run is planned, when no worker has anything to upload.
  var uploadBytesMax: Int64 {
    guard let digest = try? studentInTraining(),
      let manifest = try? ModelManifest(parsing: blobs.read(digest))
    else { return 0 }
    return 16 * manifest.totalBytes
  }
}

/// Names of the coordinator's facts in a run's store.
package enum Fact {
  /// "true" while the operator has paused the run.
  static let paused = "paused"
  static let verificationSeed = "verification_seed"
}

/// Why the workers cannot continue a run.
package struct Aborted: Error, CustomStringConvertible {
  package var description: String

  package init(description: String) { self.description = description }
}
