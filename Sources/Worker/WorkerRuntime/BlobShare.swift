import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdWire
import Logging

/// Serves the blobs in this worker's cache to other workers, on its own thread.
///
/// Only workers that the coordinator has announced can connect. A connected worker can fetch every
/// blob whose digest it knows.
actor BlobShare {
  private let executor = ThreadExecutor(label: "blob share")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private let server: MessageServer
  private let cache: BlobCache
  private let log: Logger
  private let queues = ConnectionQueues<Incoming>(itemsMax: 1024)

  init(server: MessageServer, cache: BlobCache, log: Logger) {
    self.server = server
    self.cache = cache
    self.log = log
  }

  /// Answers requests until the socket is closed. A slow connection does not delay the others.
  func run() async {
    let queues = queues
    let log = log
    await queues.serve(
      server,
      take: { incoming in
        if !queues.put(incoming, on: incoming.connection) {
          log.warning("too many concurrent requests from \(incoming.peer); dropped one")
        }
      },
      work: { incoming, _ in await self.serve(incoming) })
  }

  private func serve(_ incoming: Incoming) async {
    guard let reply = answer(incoming) else {
      log.warning("dropped a bulk request from \(incoming.peer)")
      return
    }
    do {
      try await server.sendWaiting(reply, to: incoming.connection)
    } catch {
      log.debug("cannot send a chunk to \(incoming.peer): \(error)")
    }
  }

  /// Nil for a request that is unreadable or that only the coordinator answers.
  private func answer(_ incoming: Incoming) -> [Frame]? {
    guard incoming.frames.count == 1,
      let request = try? decodeBulkRequest(incoming.frames[0].bytes, payloadBytes: 0)
    else { return nil }
    switch request {
    case .fetch(let number, let blob, let offset, let length):
      do {
        guard let (size, bytes) = try cache.read(blob, offset: offset, length: length) else {
          return [Frame(encode(BulkReply.refused(request: number, blob: blob, .unknownBlob)))]
        }
        let head = BulkReply.chunk(
          request: number, blob: blob, size: size, offset: offset, length: bytes.count)
        return [Frame(encode(head)), Frame(bytes)]
      } catch {
        let reply = BulkReply.refused(request: number, blob: blob, .storage("\(error)"))
        return [Frame(encode(reply))]
      }
    case .survey(let number, let blob):
      guard let here = cache.survey(blob) else {
        return [Frame(encode(BulkReply.refused(request: number, blob: blob, .unknownBlob)))]
      }
      return [Frame(encode(BulkReply.holding(request: number, blob: blob))), Frame(here.bytes)]
    case .offer, .chunk, .find, .announce, .reportCorruptChunk: return nil
    }
  }
}
