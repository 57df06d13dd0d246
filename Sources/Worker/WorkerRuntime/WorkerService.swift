import ComdBackends
public import ComdBlobStore
import ComdKernels
public import ComdMessages
public import ComdPlatform
public import ComdWire
import Foundation
public import Logging

/// What a worker needs to start.
public struct WorkerOptions: Sendable {
  /// The worker's keys and the coordinator's address.
  public var access: AccessFile
  /// Folder of the cache and the spool.
  public var folder: String
  public var threads: Int
  /// Whether each thread is pinned to a core of its own; see `Compute`.
  public var pinsThreads: Bool
  /// The memory that the worker may use. If it is nil, that is all of the machine's memory.
  public var memoryBytes: Int64?
  /// Limit of the disk cache. Nil: most of the free disk space.
  public var cacheBytes: Int64?
  /// Limit of the image feature cache on disk. Nil: a quarter of the free disk space.
  public var featureBytes: Int64?
  /// The worker listens for other workers on the first two free ports in this range.
  public var ports: ClosedRange<Int>
  /// The host at which other workers reach this one. Nil: the address from which it connects to
  /// the coordinator.
  public var advertised: String?
  /// How long to wait for a coordinator; nil: forever.
  public var awayMax: Duration?
  /// Where vision-language models run.
  public var device = Device.cpu
  /// This machine's commands for external inference and training.
  public var engine: EngineSettings?
  /// The folder in which a coordinator on this machine links its large files, and its workers keep
  /// their image features together.
  public var sharedFolder: String?
  package var wrapper: (any EngineWrapper)?

  public static let defaultPorts = 7702...7799

  public init(
    access: AccessFile, folder: String, threads: Int, pinsThreads: Bool = false,
    memoryBytes: Int64? = nil, cacheBytes: Int64? = nil, featureBytes: Int64? = nil,
    ports: ClosedRange<Int> = defaultPorts, advertised: String? = nil,
    awayMax: Duration? = nil, engine: EngineSettings? = nil
  ) {
    self.access = access
    self.folder = folder
    self.threads = threads
    self.pinsThreads = pinsThreads
    self.memoryBytes = memoryBytes
    self.cacheBytes = cacheBytes
    self.featureBytes = featureBytes
    self.ports = ports
    self.advertised = advertised
    self.awayMax = awayMax
    self.engine = engine
  }
}

/// Why a worker ended without an error.
public enum WorkerEnd: Hashable, Sendable { case runOver, drained, stopped }

/// Why a worker cannot continue.
public enum WorkerError: Error, CustomStringConvertible {
  case folder(String, FolderLockError)
  case refused(Refusal)
  /// The coordinator has not accepted the key for a while.
  case unknownKey(coordinator: String)
  /// The coordinator has been unreachable for so long that the run is probably over.
  case noCoordinator(at: String, for: Duration)
  case noPort(ClosedRange<Int>, TransportError)

  /// Whether restarting the worker would fail in the same way.
  public var isRefusal: Bool {
    switch self {
    case .refused, .unknownKey: true
    case .folder, .noPort, .noCoordinator: false
    }
  }

  public var description: String {
    switch self {
    case .folder(let folder, .held(let holder)):
      "\(folder) is in use by another worker"
        + (holder.map { ", \($0)" } ?? "") + "; give each worker its own --dir"
    case .noPort(let ports, let error):
      "a worker needs two free ports in \(ports.lowerBound)-\(ports.upperBound) for other workers; "
        + "choose another range with --ports. Last error: \(error)"
    case .folder(_, .io(let path, let reason)): "\(path): \(reason); choose a writable --dir"
    case .refused(.protocolVersion(let ours, let yours)):
      "the coordinator uses protocol version \(ours), but this worker uses \(yours): "
        + "install the same version of comd on both"
    case .refused(.kernelSet(let ours, let yours)): kernelSetMismatch(run: ours, worker: yours)
    case .refused(.revoked): "this worker's key has been revoked"
    case .refused(.nameInUse(let address)):
      "another process runs under this worker's name"
        + (address.isEmpty ? "" : ", on the machine with the address \(address)")
        + "; give each worker its own access file (`comd init --workers N` creates more)"
    case .noCoordinator(let endpoint, let time):
      "no coordinator has responded at \(endpoint) for \(time.milliseconds / 60_000) minutes: the "
        + "run is probably over. Use --stay to wait for the next run"
    case .unknownKey(let coordinator):
      "the coordinator at \(coordinator) does not accept this worker's key: it was revoked, or the "
        + "access file belongs to another cluster"
    }
  }
}

/// A worker process: generates, judges and trains for one coordinator until told to leave.
public struct WorkerService: Sendable {
  private let options: WorkerOptions
  private let log: Logger

  public init(_ options: WorkerOptions, log: Logger) {
    self.options = options
    self.log = log
  }

  /// Works until the run is over or the worker is drained (returns), refused (throws) or cancelled
  /// (returns). Waits up to `awayMax` for an unreachable coordinator.
  ///
  /// - Parameters:
  ///   - leave: when raised, the worker finishes its jobs, hands over its training shards and
  ///     returns.
  ///   - onListening: called when other workers can connect.
  public func run(
    leave: Signal = Signal(), moves: AsyncStream<AccessFile> = AsyncStream { $0.finish() },
    onListening: @Sendable () -> Void = {}
  ) async throws -> WorkerEnd {
    let folder = options.folder
    try claim(
      folder, marker: "spool",
      names: ["spool.new", "blobs", "models", "exports", "engine", "features"])
    let lock = try held(folder)
    defer { withExtendedLifetime(lock) {} }
    let spool = try Spool(path: folder + "/spool")

    try makeFolder(folder + "/models")
    let access = options.access
    let security = ClientSecurity.curve(access.keys, serverKey: access.coordinatorPublicKey)
    let control = try MessageClient(
      endpoint: access.control, security: security, limits: .control)
    let bulk = try MessageClient(endpoint: access.bulk, security: security, limits: .bulk)
    let torch = try torchEngine(warningThrough: control)
    defer { torch?.close() }
    let kernelSetPrefix = try await kernelSetPrefix(torch)
    let peerKeys = try CurveKeyPair.generate()
    let members = AllowList()
    let guests = AllowList()
    let mesh = try listen { endpoint throws(TransportError) in
      try Mesh(endpoint: endpoint, security: .sealed(peerKeys, members))
    }
    let sharing = try listen { endpoint throws(TransportError) in
      try MessageServer(
        endpoint: endpoint, security: .curve(peerKeys, guests), limits: .sharing)
    }

    let cache = try BlobCache(
      path: folder + "/blobs", bytesMax: options.cacheBytes, shared: options.sharedFolder, log: log)
    let blobs = BlobClient(
      client: bulk, cache: cache,
      peering: BlobPeering(
        name: access.worker, endpoint: announced(sharing.endpoint, host: options.advertised),
        coordinator: { bulk.endpoint }, keys: peerKeys, guests: guests),
      log: log)
    let share = BlobShare(server: sharing, cache: cache, log: log)
    let compute = try Compute(threads: options.threads, isPinned: options.pinsThreads)
    let featureFolder = (options.sharedFolder ?? folder) + "/features"
    let features = FeatureFiles(
      folder: featureFolder, kernelSet: compute.kernelSet, bytesMax: options.featureBytes)
    let library = ModelLibrary(
      blobs: blobs, folder: URL(filePath: folder + "/models").standardizedFileURL.path,
      features: features)
    let me = WorkerID(name: access.worker, incarnation: .random(in: 1...UInt64.max))
    let uploads = UploadQueue(
      library: library, blobs: blobs, folder: folder, control: control, log: log)
    let activity = Activity()
    let rank = try TrainingWorker(
      me: me,
      loader: TrainingLoader(
        library: library, blobs: blobs, torch: torch,
        torchCache: TorchModel.FeatureCache(folder: featureFolder, bytesMax: options.featureBytes),
        wrapper: options.wrapper), mesh: mesh,
      members: members, activity: activity, control: control,
      compute: compute, outbox: uploads, log: log)
    let links = LinkTester(control: control)
    let runner = try JobRunner(
      library: library, blobs: blobs, compute: compute,
      memoryBytes: options.memoryBytes.map { Int($0) }, torch: torch, commands: options.engine,
      wrapper: options.wrapper,
      folder: folder + "/engine", activity: activity, log: log)
    let session = WorkerSession(
      identity: WorkerHello(
        protocolVersion: protocolVersion, worker: me, threads: options.threads,
        memoryBytes: options.memoryBytes ?? Int64(ProcessInfo.processInfo.physicalMemory),
        kernelSet: kernelSetPrefix + compute.kernelSet,
        peerEndpoint: announced(mesh.endpoint, host: options.advertised),
        peerPublicKey: peerKeys.publicKey,
        models: options.engine?.train == nil ? [] : [ExternalFineTuning.model]),
      control: control, spool: spool, library: library,
      runner: runner, rank: rank, links: links, activity: activity,
      awayMax: options.awayMax, log: log)
    log.info("waiting for the coordinator at \(access.control)")
    onListening()

    let followMoves = { @Sendable in
      for await access in moves {
        log.info("the coordinator is at \(access.control) now")
        control.move(to: access.control)
        bulk.move(to: access.bulk)
      }
    }
    // The worker continues when one of these returns, and ends when one throws.
    let tasks: [@Sendable () async throws -> Void] = [
      blobs.run, share.run, rank.upload, followMoves, links.run, session.offerAgain, session.begin,
      session.compute, session.keep, session.train,
    ]
    return try await withThrowingTaskGroup(of: WorkerEnd?.self) { group in
      for task in tasks {
        group.addTask {
          try await task()
          return nil
        }
      }
      group.addTask {
        await leave.wait()
        return await session.leave() ? nil : .stopped
      }
      group.addTask { try await session.run() }
      var end: WorkerEnd?
      var failure: (any Error)?
      do {
        while end == nil, let result = try await group.next() { end = result }
      } catch {
        if !(error is CancellationError) { failure = error }
      }
      group.cancelAll()
      // The training thread may be waiting for the child.
      torch?.close()
      await runner.close()
      await control.close()
      await bulk.close()
      await sharing.close()
      if let failure { throw failure }
      if end == .runOver { features.removeAll() }
      return end ?? .stopped
    }
  }

  private func torchEngine(warningThrough control: MessageClient) throws -> TorchEngine? {
    guard options.device.usesTorch else { return nil }
    log.notice("\(TorchEngine.experimentalNotice)")
    return try TorchEngine(
      on: options.device, threads: options.threads, variables: pythonEnvironment()
    ) { [log] text in
      log.warning("\(text)")
      // If the coordinator is away, this log has the only copy.
      try? control.send([Frame(encode(WorkerMessage.warning(text)))])
    }
  }

  /// Starts the child, so that a missing package or device ends the worker before it joins a run.
  private func kernelSetPrefix(_ torch: TorchEngine?) async throws -> String {
    guard let torch else {
      return options.engine?.serve == nil ? "" : WorkerEngine.server.kernelSetPrefix
    }
    let environment = try await withTaskCancellationHandler {
      try await withTaskExecutorPreference(ThreadExecutor(label: "torch")) {
        try torch.environment()
      }
    } onCancel: {
      torch.close()
    }
    return WorkerEngine.torch.kernelSetPrefix + environment.modelVersions + "+"
  }

  private func listen<Socket>(
    _ bind: (String) throws(TransportError) -> Socket
  ) throws(WorkerError) -> Socket {
    let host = listeningHost(coordinator: options.access.control, advertised: options.advertised)
    do throws(TransportError) {
      return try bindFirstFree(options.ports, at: host, bind)
    } catch {
      throw .noPort(options.ports, error)
    }
  }

  private func held(_ folder: String) throws(WorkerError) -> FolderLock {
    do {
      return try FolderLock(folder: folder)
    } catch {
      throw .folder(folder, error)
    }
  }
}
