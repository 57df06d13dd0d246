import ClusterFixtures
import ComdBlobStore
import ComdMessages
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdWire

/// A blob server on the loopback interface, backed by an empty folder.
private struct Served {
  let folder: TemporaryFolder
  let store: Uploads
  let blobs: BlobFolder
  let keys: CurveKeyPair
  let workers = AllowList()
  let socket: MessageServer
  let service: BlobServer
  let said = SaidLines()

  init(
    in folder: TemporaryFolder? = nil, limits: SocketLimits = .bulk, uploadBytesMax: Int64 = 1 << 30
  ) throws {
    self.folder = try folder ?? TemporaryFolder()
    keys = try .generate()
    blobs = try BlobFolder(path: self.folder.path("blobs"))
    store = Uploads(into: blobs)
    socket = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .curve(keys, workers), limits: limits)
    let handler = said.handler
    service = BlobServer(
      server: socket, blobs: blobs,
      uploads: store, uploadBytesMax: { uploadBytesMax },
      fileDigests: FileDigestCache(path: self.folder.path("fileDigests.tsv"), blobs: blobs),
      chunkLists: ChunkLists(folder: self.folder.path("pieces")),
      log: Logger(label: "test") { _ in handler })
  }

  /// Runs the server concurrently with `work`.
  func run(_ work: () async throws -> Void) async throws {
    async let serving: Void = service.run()
    do {
      try await work()
    } catch {
      await socket.close()
      throw error
    }
    await socket.close()
    await serving
  }
}

/// A worker's end of the bulk socket, driven one message at a time.
private struct Uploader {
  let client: MessageClient

  init(_ name: String = "w1", to served: Served) async throws {
    let own = try CurveKeyPair.generate()
    served.workers.allow(publicKey: own.publicKey, name: name)
    client = try MessageClient(
      endpoint: served.socket.endpoint,
      security: .curve(own, serverKey: served.keys.publicKey), limits: .bulk)
    while let event = await client.events.next() {
      if case .connected = event { return }
    }
  }

  func offer(_ blob: Digest, size: Int, request: UInt64 = 1) async throws -> BulkReply? {
    try await client.sendWaiting(
      [Frame(encode(BulkRequest.offer(request: request, blob: blob, size: Int64(size))))])
    return try await reply()
  }

  func chunk(_ blob: Digest, _ bytes: [UInt8], at offset: Int = 0, request: UInt64 = 1) async throws
  {
    let head = BulkRequest.chunk(
      request: request, blob: blob, offset: Int64(offset), length: bytes.count)
    try await client.sendWaiting([Frame(encode(head)), Frame(bytes)])
  }

  func reply() async throws -> BulkReply? {
    while let event = await client.events.next() {
      guard case .message(let frames) = event else { continue }
      return try decodeBulkReply(
        frames[0].bytes, payloadBytes: frames.count > 1 ? frames[1].count : 0)
    }
    return nil
  }
}

@Suite("Workers that upload the same blob", .timeLimit(.minutes(20)))
struct BlobServerTests {
  private let bytes = Array("abcdef".utf8)
  private var blob: Digest { Digest(hashing: bytes) }

  @Test("succeed even if one of them sends corrupt data or none")
  func wrongBytes() async throws {
    let served = try Served()
    try await served.run {
      let liar = try await Uploader("liar", to: served)
      let silent = try await Uploader("silent", to: served)
      let honest = try await Uploader("honest", to: served)
      let wanted = BulkReply.wanted(request: 1, blob: blob, from: 0)
      #expect(try await silent.offer(blob, size: 7) == wanted)
      #expect(try await liar.offer(blob, size: 6) == wanted)
      #expect(try await honest.offer(blob, size: 6) == wanted)
      try await liar.chunk(blob, Array("abcxyz".utf8))
      #expect(try await liar.reply() == .refused(request: 1, blob: blob, .mismatch))
      try await honest.chunk(blob, bytes)
      #expect(try await honest.reply() == .stored(request: 1, blob: blob))
      try served.store.take([blob], from: "honest")
      #expect(try served.blobs.read(blob) == bytes)
      // A blob that the run already has need not be sent.
      #expect(
        try await liar.offer(blob, size: 6, request: 2) == .stored(request: 2, blob: blob))
      for worker in [liar, silent, honest] { await worker.client.close() }
    }
  }
}

@Suite("A worker's upload", .timeLimit(.minutes(20)))
struct BlobUploadTests {
  private let bytes: [UInt8]
  private let blob: Digest

  init() {
    bytes = randomBytes(9 * chunkBytes + 17)
    blob = Digest(hashing: bytes)
  }

  private func chunk(at offset: Int) -> [UInt8] {
    Array(bytes[offset..<min(bytes.count, offset + chunkBytes)])
  }

  @Test("is requested a few chunks ahead, and resumes after a lost connection")
  func reconnected() async throws {
    let served = try Served()
    try await served.run {
      let first = try await Uploader(to: served)
      #expect(
        try await first.offer(blob, size: bytes.count) == .wanted(request: 1, blob: blob, from: 0))
      for number in 1..<IncomingUploads.chunksAhead {
        #expect(
          try await first.reply()
            == .wanted(request: 1, blob: blob, from: Int64(number * chunkBytes)))
      }
      try await first.chunk(blob, chunk(at: 0))
      #expect(
        try await first.reply()
          == .wanted(
            request: 1, blob: blob, from: Int64(IncomingUploads.chunksAhead * chunkBytes)))
      await first.client.close()
      let second = try await Uploader(to: served)
      try await finish(second, request: 2, from: chunkBytes)
      try served.store.take([blob], from: "w1")
      #expect(try served.blobs.read(blob) == bytes)
    }
  }

  @Test("resumes from the stored chunks after a coordinator restart")
  func restarted() async throws {
    let folder = try TemporaryFolder()
    let before = try Served(in: folder)
    try await before.run {
      let worker = try await Uploader(to: before)
      _ = try await worker.offer(blob, size: bytes.count)
      for offset in [0, chunkBytes] { try await worker.chunk(blob, chunk(at: offset), at: offset) }
      // After the initial window of requests, each received chunk triggers one more.
      for _ in 0..<IncomingUploads.chunksAhead + 1 { _ = try await worker.reply() }
      await worker.client.close()
    }
    let after = try Served(in: folder)
    try await after.run {
      try await finish(try await Uploader(to: after), request: 1, from: 2 * chunkBytes)
    }
  }

  /// Offers the blob and sends the requested chunks.
  private func finish(_ worker: Uploader, request: UInt64, from start: Int) async throws {
    var reply = try await worker.offer(blob, size: bytes.count, request: request)
    #expect(reply == .wanted(request: request, blob: blob, from: Int64(start)))
    while case .wanted(request, blob, let offset) = reply {
      try await worker.chunk(blob, chunk(at: Int(offset)), at: Int(offset), request: request)
      reply = try await worker.reply()
    }
    #expect(reply == .stored(request: request, blob: blob))
    await worker.client.close()
  }

  @Test("over the size limit is rejected with a reason, and logged once")
  func tooLarge() async throws {
    let served = try Served(uploadBytesMax: 99)
    try await served.run {
      let worker = try await Uploader("greedy", to: served)
      for number in 1...3 {
        #expect(
          try await worker.offer(blob, size: 100, request: UInt64(number))
            == .refused(request: UInt64(number), blob: blob, .tooLarge(limit: 99)))
      }
      #expect(try await worker.offer(blob, size: 99) == .wanted(request: 1, blob: blob, from: 0))
      await worker.client.close()
    }
    #expect(served.said.lines.count { $0.contains("refused an upload from greedy") } == 1)
  }
}

@Suite("A worker that requests blobs", .timeLimit(.minutes(20)))
struct BlobWaitingTests {
  @Test("without reading the replies does not block other workers")
  func slow() async throws {
    // The server never times out a connection here, so a test that relied on that would hang.
    var patient = SocketLimits.bulk
    patient.silenceMax = .seconds(600)
    let served = try Served(limits: patient)
    try await served.run {
      let blob = try served.blobs.put(randomBytes(WireLimits.chunkBytesMax))
      // The client's queues hold only a few messages, and are never read.
      let own = try CurveKeyPair.generate()
      served.workers.allow(publicKey: own.publicKey, name: "slow")
      let slow = try MessageClient(
        endpoint: served.socket.endpoint,
        security: .curve(own, serverKey: served.keys.publicKey),
        limits: SocketLimits(
          frameBytesMax: 8 << 20, highWaterMark: 1, inboxMessagesMax: 1, linger: .zero))
      let quick = try await Uploader(to: served)
      while (try? slow.send([Frame([0])])) == nil { try await Task.sleep(for: .milliseconds(5)) }
      // More than the server's queues hold for one connection.
      for number in 0..<200 {
        let request = BulkRequest.fetch(
          request: UInt64(number), blob: blob, offset: 0, length: WireLimits.chunkBytesMax)
        try await slow.sendWaiting([Frame(encode(request))])
      }
      // The server receives all of them before this one.
      try await Task.sleep(for: .milliseconds(300))
      try await quick.client.sendWaiting(
        [Frame(encode(BulkRequest.fetch(request: 7, blob: blob, offset: 1, length: 2)))])
      #expect(
        try await quick.reply()
          == .chunk(
            request: 7, blob: blob, size: Int64(WireLimits.chunkBytesMax), offset: 1, length: 2))
      await quick.client.close()
      await slow.close()
    }
  }
}
