import ArgumentParser
import Executors
import Foundation
import Kernels
import Settings
import Transport
import WorkerRuntime

struct Work: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "worker",
    abstract: "Work for a coordinator: answer, judge, train.",
    discussion: """
      A worker needs only its access file: it receives models, pictures and settings over the \
      network. It reconnects by itself, and ends when its run is over, when it is drained, or when \
      there has been no coordinator for four hours.

      Example:
        comd worker --access w1.access --dir /var/tmp/comd-w1 --memory 8GiB
      """)

  @Option(help: "The worker's access file, from `comd init`.", completion: .file())
  var access: String
  @Option(
    name: .customLong("dir"),
    help: ArgumentHelp("The folder of its cache and spool.", valueName: "folder"))
  var folder = "comd-worker"
  @Option(
    help: ArgumentHelp(
      "Answer and train by the commands under `engine` in this file.",
      discussion: "A YAML file with `serve`, `train` or both; see docs/endpoints.md.",
      valueName: "file"),
    completion: .file())
  var engine: String?
  @Option(help: "Maximum memory to use (default: the machine's memory).")
  var memory: Bytes?
  @Option(
    help: ArgumentHelp(
      "Maximum size of the cache on disk (default: most of the free space).",
      discussion: "The least recently used models and pictures are removed first."))
  var cache: Bytes?
  @Option(
    help: ArgumentHelp(
      "Disk space for the features of pictures (default: a tenth of the free space).",
      discussion: "With it, a frozen vision tower computes each picture once in a run."))
  var featureCache: Bytes?
  @Option(
    help: ArgumentHelp(
      "The ports at which other workers reach this one.",
      discussion: "It takes the first two free ones, for gradients and for files.",
      valueName: "first-last"))
  var ports = PortRange(WorkerOptions.defaultPorts)
  @Option(
    help: ArgumentHelp(
      "The name or address at which other workers reach this machine.",
      discussion: "Needed behind NAT (default: the address from which it connects).",
      valueName: "host"))
  var advertise: String?
  @Option(
    help: ArgumentHelp(
      "Seconds to finish jobs and hand over a training after SIGTERM or SIGINT.",
      valueName: "seconds"))
  var grace = 25
  @Flag(
    help: ArgumentHelp(
      "Wait for the next run when this one is over.",
      discussion: "It also waits without limit while there is no coordinator."))
  var stay = false
  @Option(help: "Threads that compute.")
  var threads = availableProcessors()
  @Flag(
    name: .customLong("pin"),
    help: ArgumentHelp(
      "Keep each thread on a core of its own.",
      discussion: "Only on an idle machine; several workers on one need `taskset` first.")
  )
  var pinsThreads = false
  @Option(help: ArgumentHelp("The process that started this one.", visibility: .hidden))
  var exitWith: Int32?

  func validate() throws {
    try require("--threads", threads, in: 1...256)
    try require("--grace", grace, in: 0...86_400)
    if let advertise, advertise.contains("/") || advertise.contains("]") || advertise.isEmpty {
      throw ValidationError("--advertise takes a name or an address, without a port.")
    }
  }

  func run() async throws {
    keepFreedMemory()
    let parent = exitWith
    let (leave, grace) = (Signal(), grace)
    let engine = try engine.map { try EngineSettings.load(file: $0) }
    let end = try await untilStopped(
      leaving: {
        leave.raise()
        try? await Task.sleep(for: .seconds(grace))
      },
      {
        if let parent { return try await whileLives(parent) { try await work(leave, engine) } }
        return try await work(leave, engine)
      })
    switch end {
    case .runOver: log("comd: the run is over")
    case .drained: log("comd: this worker was drained")
    case .stopped: throw CommandError.stopped("stopped; the same command goes on")
    }
  }

  /// Without `--stay`, a worker waits this long for a coordinator: time enough to move one.
  private static let awayMax = Duration.seconds(4 * 3600)

  /// Works for the coordinator that the access file names. Starts again when its keys change.
  private func work(_ leave: Signal, _ engine: EngineSettings?) async throws -> WorkerEnd {
    while true {
      let access = try AccessFile(reading: access)
      let (moves, moved) = AsyncStream.makeStream(of: AccessFile.self)
      let end = try await whileUnchanged(access, onMove: { moved.yield($0) }) {
        try await service(access, engine).run(leave: leave, moves: moves) {
          notifySystemd("READY=1")
        }
      }
      if stay, end == .runOver {
        log("comd: the run is over; waiting for the next one")
        // Its coordinator may still be there for a moment.
        try await Task.sleep(for: .seconds(5))
        continue
      }
      if let end { return end }
      log("comd: the access file has other keys; starting again with them")
    }
  }

  /// - Parameter onMove: called when the access file names other endpoints of the same coordinator.
  /// - Returns: nil when the access file has other keys.
  private func whileUnchanged(
    _ first: AccessFile, onMove: @escaping @Sendable (AccessFile) -> Void,
    _ work: @escaping @Sendable () async throws -> WorkerEnd
  ) async throws -> WorkerEnd? {
    let path = access
    // The worker has ended before its folder is used again.
    return try await race(
      { try await work() },
      {
        var known = first
        while true {
          try await Task.sleep(for: .seconds(1))
          // An unreadable file is being written, or removed.
          guard let new = try? AccessFile(reading: path), new != known else { continue }
          (known.control, known.bulk) = (new.control, new.bulk)
          if new != known { return nil }
          onMove(new)
        }
      })
  }

  private func service(_ access: AccessFile, _ engine: EngineSettings?) -> WorkerService {
    WorkerService(
      WorkerOptions(
        access: access, folder: folder, threads: threads,
        pinsThreads: pinsThreads, memoryBytes: memory?.count, cacheBytes: cache?.count,
        featureBytes: featureCache?.count,
        ports: ports.ports, advertised: advertise, awayMax: stay ? nil : Self.awayMax,
        engine: engine),
      log: makeLogger("worker"))
  }
}

/// Does work until the process that started this one is gone, even if it was gone before.
func whileLives<Result: Sendable>(
  _ parent: Int32, _ work: @escaping @Sendable () async throws -> Result
) async throws -> Result {
  try await running(work) {
    while getppid() == parent { try await Task.sleep(for: .seconds(1)) }
    log("comd: the process that started this one is gone; finishing")
  }
}
