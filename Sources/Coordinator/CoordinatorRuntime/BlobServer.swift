import ComdBlobStore
import ComdCoordinatorCore
import ComdMessages
import ComdPlatform
import ComdWire
import Logging

/// Serves blobs to workers over the bulk socket, points them to peers that have a copy, and
/// receives uploads. Runs on its own thread, because it blocks on the disk.
actor BlobServer {
  private let executor = ThreadExecutor(label: "blob server")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private let server: MessageServer
  private let blobs: BlobFolder
  private let fileDigests: FileDigestCache
  private let chunkLists: ChunkLists
  private let shared: BlobFolder?
  /// Weights are shared, but images are copied: training has to survive an edit of one.
  private static let sharedBytesMin: Int64 = 64 << 20
  private let log: Logger
  /// Called with a reported problem and the name of the worker that caused it.
  private let onComplaint: @Sendable (String, String) async -> Void
  /// Workers that serve blobs to their peers, by name.
  private var peers: [String: Peer] = [:]
  private var tracker = BlobTracker()
  private let queues = ConnectionQueues<Item>(itemsMax: 1024)
  private var uploads: IncomingUploads
  /// Workers whose refused uploads have been logged.
  private var refused: Set<String> = []

  private struct Peer {
    var connection: ConnectionID
    var source: BlobSource
  }

  /// A worker's request for a blob.
  private struct BlobRequest: Sendable {
    var request: UInt64
    var blob: Digest
    var name: String

    func refused(_ reason: BulkRefusal) -> Answer {
      (.refused(request: request, blob: blob, reason), nil)
    }
  }

  /// A reply with its raw payload frame, if it has one.
  private typealias Answer = (BulkReply, payload: [UInt8]?)

  /// Work queued for a connection. Blob data is read only when the item is dequeued.
  private enum Item: Sendable {
    case reply(BulkReply)
    case fetch(BlobRequest, offset: Int64, length: Int)
    case find(BlobRequest)
    case offer(IncomingUploads.Offer)
  }

  /// - Parameter uploadBytesMax: the limit on a worker's uploads that are not yet referenced.
  init(
    server: MessageServer, blobs: BlobFolder, uploads: Uploads,
    uploadBytesMax: @escaping @Sendable () -> Int64, fileDigests: FileDigestCache,
    chunkLists: ChunkLists, shared: BlobFolder? = nil, log: Logger,
    onComplaint: @escaping @Sendable (String, String) async -> Void = { _, _ in }
  ) {
    self.server = server
    self.blobs = blobs
    self.uploads = IncomingUploads(into: uploads, bytesMax: uploadBytesMax)
    self.fileDigests = fileDigests
    self.chunkLists = chunkLists
    self.shared = shared
    self.log = log
    self.onComplaint = onComplaint
  }

  /// Answers requests until the socket is closed.
  func run() async {
    // Otherwise each request would change threads six times.
    await withTaskExecutorPreference(executor) {
      await queues.serve(
        server, take: { await self.take($0) }, left: { await self.left($0) },
        work: { await self.answer($0, on: $1) })
    }
  }

  /// Tells all peers to refuse a worker whose key was revoked, and stops naming it as a source.
  func revokePeer(_ name: String) {
    for member in peers.values where member.source.name != name {
      put(.revokePeer(name: name), on: member.connection)
    }
    forget(name)
  }

  private func left(_ connection: ConnectionID) {
    for (name, member) in peers where member.connection == connection { forget(name) }
  }

  private func forget(_ name: String) {
    peers[name] = nil
    tracker.left(name)
  }

  /// Handles a worker's message. Requests for blobs are queued and answered in order.
  private func take(_ incoming: Incoming) async {
    let connection = incoming.connection
    guard let head = incoming.frames.first,
      let request = try? decodeBulkRequest(
        head.bytes, payloadBytes: incoming.frames.count > 1 ? incoming.frames[1].count : 0)
    else {
      await onComplaint("a malformed bulk request from \(incoming.peer)", incoming.peer)
      return
    }
    switch request {
    case .fetch(let number, let blob, let offset, let length):
      let query = BlobRequest(request: number, blob: blob, name: incoming.peer)
      enqueue(.fetch(query, offset: offset, length: length), on: connection)
    case .find(let number, let blob):
      enqueue(.find(BlobRequest(request: number, blob: blob, name: incoming.peer)), on: connection)
    case .offer(let number, let blob, let size):
      let offer = IncomingUploads.Offer(
        blob: blob, size: size, worker: incoming.peer, connection: connection, request: number)
      enqueue(.offer(offer), on: connection)
    case .chunk(let number, let blob, let offset, _):
      do {
        let reply = try uploads.arrived(
          incoming.frames.count > 1 ? incoming.frames[1].bytes : [], at: offset, request: number,
          from: incoming.peer, on: connection)
        // Queued, so that the chunks are requested in order.
        if let reply { enqueue(.reply(reply), on: connection) }
      } catch {
        enqueue(.reply(refusal(error, of: blob, number, from: incoming.peer)), on: connection)
      }
    case .announce(let endpoint, let publicKey, let blobs):
      peers[incoming.peer] = Peer(
        connection: connection,
        source: BlobSource(
          name: incoming.peer, endpoint: passedOn(endpoint, from: incoming.address),
          publicKey: publicKey))
      tracker.announced(blobs, by: incoming.peer)
    case .reportCorruptChunk(let blob, let chunk, let source):
      guard peers[source] != nil else { return }
      tracker.disproved(blob, of: source)
      // `onComplaint` limits the log lines per name, so repeated reports cannot flood the log.
      await onComplaint(
        "\(incoming.peer) reports a corrupt chunk \(chunk) of blob \(blob) from \(source)", source
      )
    case .survey: break
    }
  }

  /// Sends a small reply at once, ahead of queued work; queues it if the socket is full.
  private func put(_ reply: BulkReply, on connection: ConnectionID) {
    do {
      try server.send([Frame(encode(reply))], to: connection)
    } catch {
      enqueue(.reply(reply), on: connection)
    }
  }

  private func enqueue(_ item: Item, on connection: ConnectionID) {
    if !queues.put(item, on: connection) {
      log.warning(
        "the bulk request queue is full; dropped a request", metadata: ["from": "\(connection)"])
    }
  }

  /// Data received before a restart is reread chunk by chunk, interleaved with other work.
  private func begin(_ offer: IncomingUploads.Offer) async -> [BulkReply] {
    do {
      guard let writer = try uploads.begin(offer) else {
        return [.stored(request: offer.request, blob: offer.blob)]
      }
      while try writer.resume() { await Task.yield() }
      return try uploads.firstReplies(to: offer)
    } catch {
      return [refusal(error, of: offer.blob, offer.request, from: offer.worker)]
    }
  }

  private func refusal(
    _ error: BlobError, of blob: Digest, _ request: UInt64, from worker: String
  ) -> BulkReply {
    if refused.insert(worker).inserted {
      log.warning("refused an upload from \(worker): \(error)")
    }
    return .refused(request: request, blob: blob, BulkRefusal(error))
  }

  private func answer(_ item: Item, on connection: ConnectionID) async {
    let answers: [Answer]
    switch item {
    case .reply(let reply): answers = [(reply, nil)]
    case .offer(let offer): answers = await begin(offer).map { ($0, nil) }
    case .fetch(let query, let offset, let length):
      answers = [chunk(query, at: place(of: query.blob), offset: offset, length: length)]
    case .find(let query): answers = [await found(query)]
    }
    do {
      for (reply, payload) in answers {
        try await server.sendWaiting(
          [Frame(encode(reply))] + (payload.map { [Frame($0)] } ?? []), to: connection)
      }
    } catch {
      log.debug("failed to send a bulk reply: \(error)", metadata: ["to": "\(connection)"])
    }
  }

  // MARK: - Locating blobs

  private func place(of blob: Digest) -> (path: String, size: Int64)? {
    if let size = blobs.size(blob) { return (blobs.path(blob), size) }
    return fileDigests.file(of: blob)
  }

  /// Lists the peers that have a blob. A small, rarely requested blob is sent directly instead.
  private func found(_ query: BlobRequest) async -> Answer {
    let blob = query.blob
    guard let (path, size) = place(of: blob) else { return query.refused(.unknownBlob) }
    if ChunkList.count(ofSize: size) == 1 {
      switch tracker.want(blob, isSmall: true, by: query.name) {
      case .coordinator: return chunk(query, at: (path, size), offset: 0, length: chunkBytes)
      case .workers(let names): return (sources(names, for: query, size: size), [])
      }
    }
    let listed = Int64(WireLimits.chunkListBytesMax / 32) * Int64(chunkBytes)
    if size > listed { return query.refused(.tooLarge(limit: listed)) }
    do {
      let list = try await chunkLists.list(of: blob, size: size, at: path)
      if size > Self.sharedBytesMin { shared?.link(path, as: blob) }
      guard case .workers(let names) = tracker.want(blob, isSmall: false, by: query.name) else {
        preconditionFailure("peers, if any, are named for a large blob")
      }
      return (sources(names, for: query, size: list.size), list.bytes)
    } catch {
      return query.refused(BulkRefusal(error))
    }
  }

  /// Lists peers as sources. First tells them to admit the new peer, which may have chunks that
  /// they lack.
  private func sources(_ names: [String], for query: BlobRequest, size: Int64) -> BulkReply {
    let guest = peers[query.name]?.source
    let named = guest == nil ? [] : names.compactMap { peers[$0] }
    if let guest {
      for member in named { put(.allowPeer(guest, blob: query.blob), on: member.connection) }
    }
    return .found(
      request: query.request, blob: query.blob, size: size, sources: named.map(\.source))
  }

  private func chunk(
    _ query: BlobRequest, at place: (path: String, size: Int64)?, offset: Int64, length: Int
  ) -> Answer {
    guard let (path, size) = place else { return query.refused(.unknownBlob) }
    guard offset >= 0, offset <= size else { return query.refused(.range) }
    do {
      let bytes = try readFile(path, offset: offset, length: length)
      let reply = BulkReply.chunk(
        request: query.request, blob: query.blob, size: size, offset: offset, length: bytes.count)
      return (reply, bytes)
    } catch {
      return query.refused(.storage("\(error)"))
    }
  }
}
