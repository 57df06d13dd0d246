import ArgumentParser
import Comd
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdWire
import ComdWorkerRuntime
import Foundation

struct Work: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "worker",
    abstract: "Start a worker that runs inference and training jobs for a coordinator.",
    discussion: """
      A worker needs only its access file: it receives models, images and settings over the \
      network. It reconnects automatically, and exits when the run ends, when it is drained, or \
      after four hours without a coordinator.

      Example:
        comd worker --access w1.access --dir /var/tmp/comd-w1 --memory 8GiB
        comd worker --access w2.access --dir /var/tmp/comd-w2 --device cuda:1
      """)

  @Option(help: "The worker's access file, from `comd init`.", completion: .file())
  var access: String
  @Option(
    name: .customLong("dir"),
    help: ArgumentHelp("The folder for cached files and unsent results.", valueName: "folder"))
  var folder = "comd-worker"
  @Option(
    help: ArgumentHelp(
      "Use the external engine configured under `engine` in this file.",
      discussion: "A YAML file with `serve`, `train` or both; see docs/gpu.md.",
      valueName: "file"),
    completion: .file())
  var engine: String?
  @OptionGroup var device: DeviceOption
  @Option(help: "Maximum memory to use (default: the machine's memory).")
  var memory: Bytes?
  @Option(
    help: ArgumentHelp(
      "Maximum size of the cache on disk (default: most of the free space).",
      discussion: "The least recently used models and images are evicted first."))
  var cache: Bytes?
  @Option(
    help: ArgumentHelp(
      "Disk space for cached image features (default: a quarter of the free space).",
      discussion: "With this cache, a frozen vision tower encodes each image once per run."))
  var featureCache: Bytes?
  @Option(
    help: ArgumentHelp(
      "The port range for connections from other workers.",
      discussion: "The first two free ports are used, for gradients and for files.",
      valueName: "first-last"))
  var ports = PortRange(WorkerOptions.defaultPorts)
  @Option(
    help: ArgumentHelp(
      "The host name or address at which other workers reach this machine.",
      discussion: """
        Needed behind NAT or a tunnel (default: the address from which it connects). Without it, a \
        worker whose coordinator is at a loopback address accepts only local connections.
        """,
      valueName: "host"))
  var advertise: String?
  @Option(
    help: ArgumentHelp(
      "Seconds to finish jobs and hand off training state after SIGTERM or SIGINT.",
      valueName: "seconds"))
  var grace = 25
  @Flag(
    help: ArgumentHelp(
      "Wait for the next run instead of exiting when this one ends.",
      discussion: "Also waits indefinitely for a coordinator."))
  var stay = false
  @Option(help: "Number of compute threads.")
  var threads = defaultThreads()
  @Flag(
    name: .customLong("pin"),
    help: ArgumentHelp(
      "Pin each thread to its own CPU core.",
      discussion: "Use only on an idle machine. With several workers, run each under `taskset`.")
  )
  var pinsThreads = false
  @Option(help: ArgumentHelp("The parent process ID.", visibility: .hidden))
  var exitWith: Int32?
  @Option(help: ArgumentHelp("The folder that local workers share.", visibility: .hidden))
  var shared: String?

  func validate() throws {
    try require("--threads", threads, in: 1...256)
    try require("--grace", grace, in: 0...86_400)
    if engine != nil, device.value.usesTorch {
      throw ValidationError("Pass either --engine or --device.")
    }
    if let advertise { try requireReachable("--advertise", host: advertise) }
  }

  func run() async throws {
    keepFreedMemory()
    let leave = Signal()
    let grace = grace
    let engine = try engine.map { try EngineSettings.load(file: $0) }
    let end = try await untilStopped(
      leaving: {
        leave.raise()
        try? await Task.sleep(for: .seconds(grace))
      },
      { try await whileLives(exitWith) { try await work(leave, engine) } })
    switch end {
    case .runOver: log("comd: the run is over")
    case .drained: log("comd: this worker was drained")
    case .stopped: throw ComdError.stopped("stopped; rerun the same command to resume")
    }
  }

  /// Without `--stay`, a worker waits this long for a coordinator: long enough to migrate one.
  private static let awayMax = Duration.seconds(4 * 3600)

  /// Serves the coordinator named in the access file, and restarts when the file's keys change.
  private func work(_ leave: Signal, _ engine: EngineSettings?) async throws -> WorkerEnd {
    while true {
      let end = try await serve(AccessFile(reading: access), leave, engine)
      if stay, end == .runOver {
        log("comd: the run is over; waiting for the next one")
        // The finished run's coordinator may still be shutting down.
        try await Task.sleep(for: .seconds(5))
        continue
      }
      if let end { return end }
      log("comd: the access file has changed; restarting with it")
    }
  }

  /// Follows the access file if it lists new endpoints for the same coordinator.
  ///
  /// - Returns: nil if its keys have changed, or the worker has to listen at another address.
  private func serve(_ first: AccessFile, _ leave: Signal, _ engine: EngineSettings?) async throws
    -> WorkerEnd?
  {
    var options = WorkerOptions(
      access: first, folder: folder, threads: threads, pinsThreads: pinsThreads,
      memoryBytes: memory?.count, cacheBytes: cache?.count, featureBytes: featureCache?.count,
      ports: ports.ports, advertised: advertise, awayMax: stay ? nil : Self.awayMax, engine: engine)
    options.device = device.value
    options.sharedFolder = shared
    let (moves, moved) = AsyncStream.makeStream(of: AccessFile.self)
    // Wait for the worker to stop before its folder is reused.
    return try await race(
      { [options] in
        try await WorkerService(options, log: makeLogger("worker"))
          .run(leave: leave, moves: moves) { notifySystemd("READY=1") }
      },
      {
        var known = first
        while true {
          try await Task.sleep(for: .seconds(1))
          // An unreadable file is either being written or was removed.
          guard let new = try? AccessFile(reading: access), new != known else { continue }
          known.control = new.control
          known.bulk = new.bulk
          let hosts = [first, new].map {
            listeningHost(coordinator: $0.control, advertised: advertise)
          }
          if new != known || hosts[0] != hosts[1] { return nil }
          moved.yield(new)
        }
      })
  }
}

/// Runs the work until the parent process, if any, exits, or returns early if it already has.
func whileLives<Result: Sendable>(
  _ parent: Int32?, _ work: @escaping @Sendable () async throws -> Result
) async throws -> Result {
  guard let parent else { return try await work() }
  return try await running(work) {
    while getppid() == parent { try await Task.sleep(for: .seconds(1)) }
    log("comd: the parent process has exited; shutting down")
  }
}
