import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdWire
import Foundation
import Logging

/// The pending uploads. For each training run it keeps only the shards of the newest checkpoint: if
/// the disk or the connection is too slow, older checkpoints are skipped instead of filling up
/// memory.
struct UploadBacklog: Sendable {
  private var items: [UploadQueue.Item] = []
  private var underWay: UploadQueue.Item?

  mutating func put(_ item: UploadQueue.Item) {
    if case .shard(let training, let step, _, _) = item {
      items.removeAll { older in
        guard case .shard(training, let earlier, _, _) = older else { return false }
        return earlier < step
      }
    }
    items.append(item)
  }

  /// Returns the next upload and marks the previous one as finished.
  mutating func take() -> UploadQueue.Item? {
    underWay = items.isEmpty ? nil : items.removeFirst()
    return underWay
  }

  /// Whether a student is queued or being uploaded.
  var hasExport: Bool {
    (items + [underWay]).contains { if case .export = $0 { true } else { false } }
  }
}

/// Uploads checkpoints and trained students on its own thread, so that no training step has to wait
/// for the disk or the network.
actor UploadQueue {
  private let executor = ThreadExecutor(label: "uploads")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  enum Item: Sendable {
    /// - Parameter copy: returns the shard as it was after that step; nil if it is no longer
    ///   wanted.
    case shard(
      TrainingID, step: Int, shard: Int, copy: @Sendable () async -> ShardCopy?)
    /// - Parameter save: writes the student into a folder.
    case export(TrainingID, weights: Digest, save: @Sendable (String) throws -> Void)

    var training: TrainingID {
      switch self {
      case .shard(let training, _, _, _), .export(let training, _, _): training
      }
    }
  }

  /// Number of consecutive failures before they are reported. Fewer are harmless, as the
  /// coordinator requests missing uploads again.
  private static let failuresMax = 3

  private let backlog = Mutex(UploadBacklog())
  private nonisolated let arrivals = Signal()
  private let library: ModelLibrary
  private let blobs: BlobClient
  private let folder: String
  private let control: MessageClient
  private let log: Logger

  init(
    library: ModelLibrary, blobs: BlobClient, folder: String, control: MessageClient, log: Logger
  ) {
    self.library = library
    self.blobs = blobs
    self.folder = folder
    self.control = control
    self.log = log
  }

  nonisolated func put(_ item: Item) {
    backlog.withLock { $0.put(item) }
    arrivals.raise()
  }

  nonisolated var hasExport: Bool { backlog.withLock { $0.hasExport } }

  /// Uploads one item after the other until cancelled.
  /// - Parameter failed: called when uploads keep failing, so that a training run cannot continue.
  func run(failed: @Sendable (TrainingID, any Error) -> Void) async {
    var failuresInRow = 0
    while !Task.isCancelled {
      await arrivals.wait()
      while !Task.isCancelled, let item = backlog.withLock({ $0.take() }) {
        do {
          guard let message = try await upload(item) else { continue }
          try control.send([Frame(encode(message))])
          failuresInRow = 0
        } catch {
          log.error("an upload failed: \(error)")
          failuresInRow += 1
          if failuresInRow < Self.failuresMax { continue }
          failed(item.training, error)
          failuresInRow = 0
        }
      }
    }
  }

  /// Uploads bytes as a blob. Nothing is sent if the coordinator already has it.
  private func store(_ bytes: [UInt8]) async throws -> Digest {
    let blob = Digest(hashing: bytes)
    try await blobs.upload(blob, .bytes(bytes))
    return blob
  }

  private func upload(_ item: Item) async throws -> WorkerMessage? {
    switch item {
    case .shard(let training, let step, let shard, let copy):
      guard let copy = await copy() else { return nil }
      return .shardSaved(
        training, step: step,
        SavedShard(
          shard: shard, weights: try await store(copy.weights),
          moments: try await store(copy.moments)))
    case .export(let training, let weights, let save):
      let place = "\(folder)/exports/\(training.iteration)"
      try? FileManager.default.removeItem(atPath: place)
      try FileManager.default.createDirectory(
        atPath: place, withIntermediateDirectories: true)
      try save(place)
      let digest = try await library.publish(folder: place)
      try? FileManager.default.removeItem(atPath: place)
      return .exported(TrainingExport(training: training, model: digest, weights: weights))
    }
  }
}
