import ComdBlobStore
import ComdCoordinatorCore
package import ComdDomain
import ComdExecutors
import Foundation
package import Logging
package import ComdSettings
import ComdStore
import ComdTransport

/// A coordinator that has its workers answer any number of requests to one model.
///
/// It stores nothing and forgets a request once it is answered: the caller writes the answers, and
/// resumes from them.
package actor PredictionCluster: Backend, WorkerHost {
  private struct Pending {
    var address: Digest
    /// The images that workers fetch from the user's files.
    var images: [Digest]
    var waiting: [CheckedContinuation<Reply, any Error>]
  }

  /// Messages are collected for this long: waking the threads for each would cost as much as
  /// handling it. Workers hold enough jobs to stay busy meanwhile.
  private static let batchDelay = Duration.milliseconds(15)

  /// The digest by which a request names the model.
  package nonisolated let model: Digest
  private let store: RunStore
  private let files: FileDigestCache
  private let ring: KeyRing
  private let allowList: AllowList
  private let control: MessageServer
  private let bulk: MessageServer
  private let log: Logger
  private let start = ContinuousClock.now
  private var scheduler = PredictionScheduler(
    firstJob: Int64(Date().timeIntervalSince1970) << 16, at: .zero)
  private var connections: WorkerConnections
  /// The requests in flight by their number, and those numbers by their address.
  private var pending: [Int: Pending] = [:]
  private var numbers: [Digest: Int] = [:]
  private var submitted = 0
  /// The file of each image in flight, and the number of requests that show it.
  private var shown: [Digest: (path: String, requests: Int)] = [:]
  /// Why no request is answered any more.
  private var end: (any Error)?

  /// The control and bulk endpoints, for workers on this machine.
  package nonisolated var endpoints: (control: String, bulk: String) {
    (local(control.endpoint), local(bulk.endpoint))
  }

  /// Hashes the model and starts to listen.
  ///
  /// - Parameters:
  ///   - folder: a new folder for temporary files.
  ///   - keysFolder: written by `KeyRing.make`.
  package init(
    modelFiles: [String], at addresses: CoordinatorSettings, keysFolder: String, folder: String,
    log: Logger
  ) throws {
    let store = try RunStore(folder: folder)
    let folder = RunFolder(path: folder)
    let files = FileDigestCache(path: folder.fileDigests, blobs: store.blobs)
    self.model = try store.blobs.put(files.manifest(of: modelFiles, in: folder).canonicalBytes)
    let ring = try KeyRing(reading: keysFolder)
    for worker in ring.revoked.sorted() { try RevokedWorkers(store: store).add(worker) }
    let allowList = AllowList(ring.allowList(without: ring.revoked))
    let security = ServerSecurity.curve(ring.keys, allowList)
    let control = try MessageServer(endpoint: addresses.control.zeroMQ, security: security)
    let bulk = try MessageServer(endpoint: addresses.bulk.zeroMQ, security: security, limits: .bulk)
    log.notice("waiting for workers: control \(control.endpoint), bulk \(bulk.endpoint)")
    self.store = store
    self.files = files
    self.ring = ring
    self.allowList = allowList
    self.control = control
    self.bulk = bulk
    self.log = log
    connections = WorkerConnections(control, log: log)
  }

  /// Serves the workers until it is cancelled.
  ///
  /// - Throws: if no worker can use the model.
  package func run() async throws {
    let control = control
    let blobs = BlobServer(
      server: bulk, blobs: store.blobs, uploads: store.uploads, uploadBytesMax: { 0 },
      fileDigests: files, chunkLists: ChunkLists(folder: RunFolder(path: store.folder).chunks),
      log: log, onComplaint: { await self.drop($0, of: $1) })
    let keys = KeyUpdates(
      ring, allowList: allowList, revoked: RevokedWorkers(store: store), control: control,
      host: self, blobs: blobs, log: log)
    var failure: (any Error)?
    do {
      try await race(
        blobs.run, keys.watch,
        {
          while case let events = await control.events.nextBatch(max: 256), !events.isEmpty {
            try await self.receive(events)
            if events.count < 64 { try await Task.sleep(for: Self.batchDelay) }
          }
        },
        {
          while true {
            try await Task.sleep(for: Timing().tickEvery)
            try await self.tick()
          }
        })
    } catch {
      failure = error
    }
    stop(failure ?? CancellationError())
    await control.close()
    await bulk.close()
    store.close()
    if let failure { throw failure }
  }

  /// It grows with the number of connected workers.
  package var capacity: Int { scheduler.demand }

  /// Waits, without a limit, until a worker has answered or `run` has ended. Equal requests in
  /// flight share one job. An image that is not a file stays in the cluster's folder.
  ///
  /// - Throws: what ended `run`.
  package func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    var paths: [Digest: String] = [:]
    for image in images {
      if image.path == nil { _ = try store.blobs.put(image.read()) }
      paths[image.digest] = image.path
    }
    if let end { throw end }
    let address = Digest(of: .generation(request))
    if let number = numbers[address] {
      return try await withCheckedThrowingContinuation { pending[number]?.waiting.append($0) }
    }
    var held: [Digest] = []
    for (image, path) in paths {
      if shown[image] == nil, (try? files.digest(ofFile: path) { _ in image }) == nil {
        release(held)
        return Reply(.failure(.imageUnreadable(image, "its file was removed")))
      }
      shown[image, default: (path, 0)].requests += 1
      held.append(image)
    }
    submitted += 1
    numbers[address] = submitted
    return try await withCheckedThrowingContinuation { waiting in
      pending[submitted] = Pending(address: address, images: held, waiting: [waiting])
      handle(.submitted(submitted, request, address: address))
    }
  }

  func perform(_ command: Command) { handle(.command(command)) }

  func warn(_ what: String) { log.warning("\(what)") }

  private func drop(_ what: String, of name: String) { connections.drop(what, of: name) }

  private func receive(_ events: [ServerEvent]) throws {
    for (index, event) in events.enumerated() {
      let isFollowed = index + 1 < events.count
      switch connections.receive(event) {
      case .message(let message, let worker):
        handle(.received(message, from: worker), isFollowed: isFollowed)
      case .disconnected(let worker): handle(.disconnected(worker))
      case .invalid(let what, let name): drop(what, of: name)
      case .refused(let note): warn(note.description)
      case nil: break
      }
    }
    if let end { throw end }
  }

  private func tick() throws {
    handle(.tick)
    if let end { throw end }
  }

  private func handle(_ event: PredictionScheduler.Event, isFollowed: Bool = false) {
    let now = Moment(measured: .now - start)
    for effect in scheduler.handle(event, at: now, isFollowed: isFollowed) {
      switch effect {
      case .send(let worker, let message): connections.send(message, to: worker)
      case .note(.invalidMessage(let worker, let invalid)):
        drop("from \(worker): \(invalid)", of: worker.name)
      case .note(let note): log.log(level: note.isWarning ? .warning : .notice, "\(note)")
      case .ended(let number, let outcome):
        guard let ended = pending.removeValue(forKey: number) else { continue }
        numbers[ended.address] = nil
        release(ended.images)
        for waiting in ended.waiting { waiting.resume(returning: Reply(outcome)) }
      case .fail(let trouble):
        stop(Aborted(description: "\(trouble). Fix the error and rerun the command to resume"))
      }
    }
  }

  private func release(_ images: [Digest]) {
    for image in images {
      shown[image]?.requests -= 1
      guard let file = shown[image], file.requests == 0 else { continue }
      shown[image] = nil
      files.forget(file.path)
    }
  }

  /// Ends every request in flight, and all later ones, with the first error.
  private func stop(_ error: any Error) {
    let error = end ?? error
    end = error
    for waiting in pending.values.flatMap(\.waiting) { waiting.resume(throwing: error) }
    pending = [:]
  }
}
