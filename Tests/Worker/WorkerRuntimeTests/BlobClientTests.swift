import ComdBlobStore
import ComdMessages
import ComdWire
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdWorkerRuntime

extension MessageServer {
  /// The next bulk request and its sender.
  fileprivate func request() async throws -> (BulkRequest, ConnectionID)? {
    while let event = await events.next() {
      guard case .message(let incoming) = event else { continue }
      let payload = incoming.frames.count > 1 ? incoming.frames[1].count : 0
      return (
        try decodeBulkRequest(incoming.frames[0].bytes, payloadBytes: payload),
        incoming.connection
      )
    }
    return nil
  }

  fileprivate func reply(_ reply: BulkReply, to connection: ConnectionID) throws {
    try send([Frame(encode(reply))], to: connection)
  }
}

@Suite("A blob that is uploaded", .timeLimit(.minutes(20)))
struct BlobClientTests {
  @Test("is offered again after a reconnect; the next upload waits until it is stored or refused")
  func inTurn() async throws {
    let folder = try TemporaryFolder()
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    let cache = try BlobCache(path: folder.path("blobs"), log: log)
    let first = try cache.put(Array("a checkpoint".utf8))
    let second = Digest(hashing: [7])
    let server = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .plainForBenchmarks, limits: .bulk)
    let socket = try MessageClient(
      endpoint: server.endpoint, security: .plainForBenchmarks, limits: .bulk)
    let peering = BlobPeering(
      name: "w1", endpoint: "tcp://127.0.0.1:1", coordinator: { "" }, keys: try .generate(),
      guests: AllowList())
    let client = BlobClient(client: socket, cache: cache, peering: peering, log: log)
    async let serving: Void = client.run()
    async let upload: Void = client.upload(first)
    var later: Task<Void, any Error>?

    var old: ConnectionID?
    var isStored = false
    while !isStored, let (request, connection) = try await server.request() {
      switch request {
      case .offer(let number, first, 12):
        if later == nil { later = Task { try await client.upload(second, .bytes([7])) } }
        if old == nil { socket.move(to: server.endpoint.replacing("127.0.0.1", with: "localhost")) }
        old = old ?? connection
        if connection != old {
          try server.reply(.wanted(request: number, blob: first, from: 2), to: connection)
        }
      case .chunk(let number, first, 2, 10):
        try server.reply(.stored(request: number, blob: first), to: connection)
        isStored = true
      case .announce(let endpoint, let key, let blobs):
        #expect(endpoint == peering.endpoint && key == peering.keys.publicKey && blobs == [])
      case .offer, .chunk, .fetch, .find, .survey, .reportCorruptChunk: Issue.record("\(request)")
      }
    }
    try await upload
    guard case (.offer(let number, second, 1), let connection)? = try await server.request() else {
      Issue.record("the second blob was not offered")
      return
    }
    try server.reply(.refused(request: number, blob: second, .tooLarge(limit: 0)), to: connection)
    await #expect(throws: BlobTransferError.self) { try await later?.value }
    await socket.close()
    await serving
    await server.close()
  }
}

@Suite("A blob that is fetched", .timeLimit(.minutes(20)))
struct BlobFetchTests {
  @Test("is requested from peers announced before, with or after the coordinator's reply")
  func told() async throws {
    let folder = try TemporaryFolder()
    let log = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    let content = randomBytes(2 * chunkBytes + 5)
    let file = try folder.write("file", content)
    let (list, blob) = try ChunkList.reading(file)
    let keys = try CurveKeyPair.generate()
    let peering = BlobPeering(
      name: "w0", endpoint: "tcp://127.0.0.1:1", coordinator: { "" }, keys: keys,
      guests: AllowList())
    // Every member accepts the client's key, but none of them replies.
    var members: [(source: BlobSource, server: MessageServer)] = []
    for number in 1...3 {
      let own = try CurveKeyPair.generate()
      let server = try MessageServer(
        endpoint: "tcp://127.0.0.1:0",
        security: .curve(own, AllowList([keys.publicKey: "w0"])), limits: .sharing)
      members.append(
        (
          BlobSource(
            name: "w\(number)", endpoint: server.endpoint, publicKey: own.publicKey), server
        ))
    }
    let server = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .plainForBenchmarks, limits: .bulk)
    let socket = try MessageClient(
      endpoint: server.endpoint, security: .plainForBenchmarks, limits: .bulk)
    let client = BlobClient(
      client: socket, cache: try BlobCache(path: folder.path("blobs"), log: log),
      peering: peering, log: log)
    async let serving: Void = client.run()
    let fetched = Task { try await client.fetch(blob) }
    var isFound = false
    while !isFound, let (request, connection) = try await server.request() {
      guard case .find(let number, blob) = request else { continue }
      try server.reply(.allowPeer(members[0].source, blob: blob), to: connection)
      let found = BulkReply.found(
        request: number, blob: blob, size: list.size, sources: [members[1].source])
      try server.send([Frame(encode(found)), Frame(list.bytes)], to: connection)
      try server.reply(.allowPeer(members[2].source, blob: blob), to: connection)
      isFound = true
    }
    for member in members {
      guard case .survey(_, blob)? = try await member.server.request()?.0 else {
        Issue.record("\(member.source.name) was not asked what it has")
        continue
      }
      #expect(peering.guests.name(of: member.source.publicKey) == member.source.name)
    }
    await socket.close()
    await #expect(throws: BlobTransferError.self) { try await fetched.value }
    await serving
    for member in members { await member.server.close() }
    await server.close()
  }
}
