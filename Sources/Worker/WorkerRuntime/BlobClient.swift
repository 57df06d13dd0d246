import ComdBasics
import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdWire
import ComdWorkerCore
import Logging

/// Downloads blobs from other workers and from the coordinator, and uploads new ones to the
/// coordinator, over bulk sockets.
///
/// A transfer survives lost connections and restarts: it resumes from the chunks already received.
/// Every chunk is verified on arrival, so that a corrupt one identifies its source. Callers that
/// request the same blob share one transfer. The client has its own thread because it blocks on
/// disk I/O.
actor BlobClient {
  private let executor = ThreadExecutor(label: "blobs")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  /// Bytes that do not change while they are uploaded.
  enum UploadContent: Sendable {
    case bytes([UInt8])
    /// A file, which must stay until it is uploaded.
    case file(String, size: Int64)
  }

  private struct Upload {
    let blob: Digest
    let content: UploadContent
    var waiting: [CheckedContinuation<Void, any Error>]
    /// The number of its latest offer.
    var request: UInt64 = 0
  }

  /// Concurrent downloads when many blobs are requested at once.
  private static let fetchedAtOnce = 64
  /// How often to check for late chunks and new sources during a transfer.
  static let tickEvery = Duration.milliseconds(250)
  /// How often the progress of a long transfer is logged.
  static let tellEvery = Duration.seconds(10)

  let client: MessageClient
  let cache: BlobCache
  let peering: BlobPeering
  let log: Logger
  private let start = ContinuousClock.now
  private var lastRequest: UInt64 = 0
  var downloads: [Digest: BlobDownload] = [:]
  /// The first one is offered to the coordinator.
  private var uploads: [Upload] = []
  /// Blobs whose refusal has been logged.
  var refused: Set<Digest> = []
  var members: MemberLinks
  private let newLinks: AsyncStream<MemberLinks.Link>
  let continuation: AsyncStream<MemberLinks.Link>.Continuation
  /// Chunks that the coordinator has asked for.
  private let wanted: AsyncStream<(offer: UInt64, offset: Int64)>
  private let wants: AsyncStream<(offer: UInt64, offset: Int64)>.Continuation
  /// Raised when a download starts.
  let busy = Signal()
  private var stopped = false

  init(client: MessageClient, cache: BlobCache, peering: BlobPeering, log: Logger) {
    self.client = client
    self.cache = cache
    self.peering = peering
    self.log = log
    members = MemberLinks(peering, log: log)
    (newLinks, continuation) = AsyncStream.makeStream()
    (wanted, wants) = AsyncStream.makeStream()
  }

  var now: Moment { Moment(sinceStart: ContinuousClock.now - start) }

  /// Transfers until the client is closed.
  func run() async {
    await withDiscardingTaskGroup { group in
      group.addTask {
        await self.followCoordinator()
        await self.stop()
      }
      group.addTask { await self.keepTime() }
      group.addTask {
        for await (offer, offset) in self.wanted { await self.sendChunk(of: offer, at: offset) }
      }
      for await link in newLinks { group.addTask { await self.follow(link) } }
      group.cancelAll()
    }
  }

  /// Ensures that the blob is in the cache, complete and verified.
  func fetch(_ blob: Digest) async throws {
    if cache.has(blob) { return cache.use(blob) }
    try await withCheckedThrowingContinuation {
      (continuation: CheckedContinuation<Void, any Error>) in
      if stopped { return continuation.resume(throwing: BlobTransferError.stopped) }
      let known = downloads[blob] != nil
      downloads[blob, default: BlobDownload(sourcesRequestedAt: now)].waiting.append(continuation)
      if !known { seek(blob) }
      busy.raise()
    }
  }

  /// Fetches many blobs, at most `fetchedAtOnce` at a time.
  ///
  /// Each worker has its own order, so that workers that start together can serve each other.
  nonisolated func fetch(_ blobs: Set<Digest>) async throws {
    var random = SeededRandom(seed: Digest(hashing: Array(peering.name.utf8)).words.0)
    let ordered = random.shuffled(blobs.sorted())
    try await withThrowingTaskGroup(of: Void.self) { group in
      for (index, blob) in ordered.enumerated() {
        if index >= Self.fetchedAtOnce { try await group.next() }
        group.addTask { try await self.fetch(blob) }
      }
      try await group.waitForAll()
    }
  }

  /// The bytes of a blob, fetched if they are not in the cache.
  func bytes(of blob: Digest) async throws -> [UInt8] {
    let pin = cache.pin([blob])
    defer { withExtendedLifetime(pin) {} }
    try await fetch(blob)
    return try cache.read(blob)
  }

  /// Uploads a cached blob, which must be pinned; it is durable at the coordinator when this
  /// returns.
  func upload(_ blob: Digest) async throws {
    guard let size = cache.size(blob) else { throw BlobError.missing(blob) }
    try await upload(blob, .file(cache.folder.path(blob), size: size))
  }

  /// Uploads a blob, after those that are waiting; it is durable at the coordinator when this
  /// returns.
  func upload(_ blob: Digest, _ content: UploadContent) async throws {
    try await withCheckedThrowingContinuation {
      (continuation: CheckedContinuation<Void, any Error>) in
      if stopped { return continuation.resume(throwing: BlobTransferError.stopped) }
      if let place = uploads.firstIndex(where: { $0.blob == blob }) {
        uploads[place].waiting.append(continuation)
        return
      }
      uploads.append(Upload(blob: blob, content: content, waiting: [continuation]))
      if uploads.count == 1 { offer() }
    }
  }

  // MARK: - Received messages

  private func followCoordinator() async {
    while let event = await client.events.next() {
      switch event {
      case .connected:
        announce()
        for blob in downloads.keys.sorted() { seek(blob) }
        offer()
      case .disconnected:
        for blob in downloads.keys.sorted() { downloads[blob]?.course?.schedule.lost(.coordinator) }
      case .refused, .unreachable: break  // `WorkerSession` logs these.
      case .message(let frames): receive(frames, from: .coordinator)
      }
    }
  }

  private func follow(_ link: MemberLinks.Link) async {
    let name = link.source.name
    while let event = await link.client.events.next() {
      switch event {
      case .connected:
        guard members.note(link, isConnected: true) else { continue }
        for blob in downloads.keys.sorted() where downloads[blob]?.sources[name] != nil {
          downloads[blob]?.course?.schedule.add(name, at: now)
          pump(blob)
        }
      case .disconnected:
        guard members.note(link, isConnected: false) else { continue }
        for blob in downloads.keys.sorted() {
          downloads[blob]?.course?.schedule.lost(.member(name))
          pump(blob)
        }
      // The other worker may not have this one on its allow list yet. The client reconnects
      // automatically.
      case .refused: break
      case .unreachable(let reason):
        let endpoint = reachable(link.source.endpoint, coordinator: peering.coordinator())
        log.warning("cannot download from \(name) at \(endpoint): \(reason). Is the port open?")
      case .message(let frames): receive(frames, from: .member(name))
      }
    }
  }

  private func receive(_ frames: [Frame], from source: ChunkSchedule.Source) {
    let payload = frames.count > 1 ? frames[1] : nil
    guard let head = frames.first,
      let reply = try? decodeBulkReply(head.bytes, payloadBytes: payload?.count ?? 0)
    else {
      log.warning("dropped a malformed bulk reply from \(source)")
      return
    }
    let bytes = payload?.bytes ?? []
    switch (reply, source) {
    case (.chunk(_, let blob, let size, let offset, _), _):
      take(bytes, of: blob, size: size, offset: offset, from: source)
    case (.holding(_, let blob), .member(let name)):
      guard let course = downloads[blob]?.course else { return }
      if let has = ChunkSet(bytes, of: course.chunks.count) {
        downloads[blob]?.course?.schedule.surveyed(name, has: has)
      }
      pump(blob)
    case (.refused(_, let blob, _), .member):
      // The member has not received the blob yet, or has evicted it.
      downloads[blob]?.course?.schedule.lost(source)
      pump(blob)
    case (.found(_, let blob, let size, let sources), .coordinator):
      found(blob, size: size, sources, bytes)
    case (.wanted(let offer, _, let offset), .coordinator): wants.yield((offer, offset))
    case (.stored(let offer, _), .coordinator): end(offer, .success(()))
    case (.refused(let offer, let blob, let reason), .coordinator)
    where uploads.first?.request == offer:
      end(offer, .failure(BlobTransferError.refused(blob, reason)))
    case (.refused(_, let blob, let reason), .coordinator):
      // Jobs that need the blob are tried again, here and elsewhere.
      if refused.insert(blob).inserted {
        log.warning("blob \(blob): refused by the coordinator: \(reason)")
      }
      proceed(without: .coordinator, blob, BlobTransferError.refused(blob, reason))
    case (.allowPeer(let guest, let blob), .coordinator): meet([guest], over: blob)
    case (.revokePeer(let name), .coordinator): peering.guests.revoke(name: name)
    case (.found, .member), (.wanted, .member), (.stored, .member), (.allowPeer, .member),
      (.revokePeer, .member), (.holding, .coordinator):
      log.warning("dropped a bulk reply that \(source) is not allowed to send")
    }
  }

  // MARK: - Uploads

  private func offer() {
    guard let upload = uploads.first else { return }
    let request = nextRequest()
    uploads[0].request = request
    send(.offer(request: request, blob: upload.blob, size: upload.content.size))
  }

  private func sendChunk(of offer: UInt64, at offset: Int64) async {
    guard let upload = uploads.first, upload.request == offer else { return }
    do {
      let chunk = try upload.content.chunk(at: offset)
      let request = BulkRequest.chunk(
        request: offer, blob: upload.blob, offset: offset, length: chunk.count)
      try await client.sendWaiting([Frame(encode(request)), Frame(chunk)])
    } catch let error as BlobError {
      end(offer, .failure(error))
    } catch {
      // The connection was lost; the blob is offered again after reconnecting.
      log.debug("upload of \(upload.blob) interrupted at \(offset): \(error)")
    }
  }

  /// Ends the current upload and starts the next one.
  private func end(_ offer: UInt64, _ result: Result<Void, any Error>) {
    guard uploads.first?.request == offer else { return }
    uploads.removeFirst().waiting.forEach { $0.resume(with: result) }
    self.offer()
  }

  // MARK: - The coordinator's socket

  private func announce() {
    send(
      .announce(
        endpoint: peering.endpoint, publicKey: peering.keys.publicKey,
        blobs: cache.largest(WireLimits.announcedMax)))
  }

  /// False if there is no connection. The request is repeated after reconnecting.
  @discardableResult
  func send(_ request: BulkRequest) -> Bool {
    do {
      try client.send([Frame(encode(request))])
      return true
    } catch {
      log.debug("bulk request deferred until reconnected: \(error)")
      return false
    }
  }

  func nextRequest() -> UInt64 {
    lastRequest += 1
    return lastRequest
  }

  // MARK: - Failure and shutdown

  func fail(_ blob: Digest, _ error: any Error) {
    guard let download = downloads.removeValue(forKey: blob) else { return }
    if download.course?.partial != nil { cache.abandon(blob) }
    download.waiting.forEach { $0.resume(throwing: error) }
  }

  private func stop() {
    stopped = true
    for blob in downloads.keys.sorted() { fail(blob, BlobTransferError.stopped) }
    for upload in uploads {
      upload.waiting.forEach { $0.resume(throwing: BlobTransferError.stopped) }
    }
    uploads = []
    close(members.takeAll())
    continuation.finish()
    wants.finish()
  }

  /// The tasks that follow these links end when their event streams end.
  func close(_ links: [MemberLinks.Link]) {
    for link in links { link.client.beginClosing() }
  }
}

extension BlobClient.UploadContent {
  var size: Int64 {
    switch self {
    case .bytes(let bytes): Int64(bytes.count)
    case .file(_, let size): size
    }
  }

  /// The chunk that begins at this offset; shorter at the end.
  func chunk(at offset: Int64) throws(BlobError) -> [UInt8] {
    switch self {
    case .bytes(let bytes): Array(bytes.dropFirst(Int(offset)).prefix(chunkBytes))
    case .file(let path, _): try readFile(path, offset: offset, length: chunkBytes)
    }
  }
}
