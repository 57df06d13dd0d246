import ComdBlobStore
import ComdMessages
import ComdPlatform
import ComdWire
import Foundation
import Logging
import TestSupport
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdWorkerRuntime

private let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

/// A coordinator's blob server and its files, over CURVE on the loopback interface.
private final class Origin: Sendable {
  let folder: TemporaryFolder
  let blobs: BlobFolder
  let keys: CurveKeyPair
  let workers = AllowList()
  let socket: MessageServer
  let server: BlobServer
  let complaints: Complaints

  init() throws {
    folder = try TemporaryFolder()
    blobs = try BlobFolder(path: folder.path("blobs"))
    keys = try .generate()
    socket = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .curve(keys, workers), limits: .bulk)
    let complaints = Complaints()
    self.complaints = complaints
    server = BlobServer(
      server: socket, blobs: blobs,
      uploads: Uploads(into: blobs), uploadBytesMax: { 1 << 30 },
      fileDigests: FileDigestCache(path: folder.path("fileDigests.tsv"), blobs: blobs),
      chunkLists: ChunkLists(folder: folder.path("pieces")), log: silent,
      onComplaint: { words, name in
        complaints.said.withLock { $0.append("\(name): \(words)") }
      })
  }

  final class Complaints: Sendable { let said = Mutex<[String]>([]) }
}

/// The blob-handling part of a worker.
private final class Peer: Sendable {
  let name: String
  let folder: TemporaryFolder
  let cache: BlobCache
  let keys: CurveKeyPair
  let guests = AllowList()
  let socket: MessageClient
  let sharing: MessageServer
  let client: BlobClient
  let share: BlobShare

  init(_ name: String, of origin: Origin, in folder: TemporaryFolder? = nil) throws {
    self.name = name
    self.folder = try folder ?? TemporaryFolder()
    let own = try CurveKeyPair.generate()
    origin.workers.revoke(name: name)
    origin.workers.allow(publicKey: own.publicKey, name: name)
    cache = try BlobCache(path: self.folder.path("blobs"), log: silent)
    keys = try .generate()
    socket = try MessageClient(
      endpoint: origin.socket.endpoint,
      security: .curve(own, serverKey: origin.keys.publicKey), limits: .bulk)
    sharing = try MessageServer(
      endpoint: "tcp://127.0.0.1:0", security: .curve(keys, guests), limits: .sharing)
    client = BlobClient(
      client: socket, cache: cache,
      peering: BlobPeering(
        name: name, endpoint: sharing.endpoint, coordinator: { "" }, keys: keys, guests: guests),
      log: silent)
    share = BlobShare(server: sharing, cache: cache, log: silent)
  }

  func run() async {
    async let serving: Void = share.run()
    await client.run()
    await sharing.close()
    await serving
  }

  func stop() async { await socket.close() }
}

/// Runs the origin and the peers concurrently with `work`.
private func run(
  _ origin: Origin, _ peers: [Peer], _ work: @escaping @Sendable () async throws -> Void
) async throws {
  try await withThrowingTaskGroup { group in
    group.addTask { await origin.server.run() }
    for peer in peers { group.addTask { await peer.run() } }
    let result: Result<Void, any Error>
    do {
      result = .success(try await work())
    } catch {
      result = .failure(error)
    }
    for peer in peers { await peer.stop() }
    await origin.socket.close()
    try await group.waitForAll()
    try result.get()
  }
}

@Suite("A blob that many workers fetch", .timeLimit(.minutes(20)))
struct BlobSharingTests {
  @Test("reaches all of them, whether empty, small or large", arguments: [0, 1, 77, 5_000_011])
  func all(bytes: Int) async throws {
    let origin = try Origin()
    let content = randomBytes(bytes)
    let blob = try origin.blobs.put(content)
    let peers = try (1...4).map { try Peer("w\($0)", of: origin) }
    try await run(origin, peers) {
      try await withThrowingTaskGroup { group in
        for peer in peers { group.addTask { try await peer.client.fetch(blob) } }
        try await group.waitForAll()
      }
      for peer in peers { #expect(try peer.cache.read(blob) == content) }
    }
  }

  @Test("reaches all of them among hundreds of small ones, which they fetch at the same time")
  func manySmall() async throws {
    let origin = try Origin()
    let blobs = Set(try (0..<200).map { try origin.blobs.put(Array("image \($0)".utf8)) })
    let peers = try (1...6).map { try Peer("w\($0)", of: origin) }
    try await run(origin, peers) {
      try await withThrowingTaskGroup { group in
        for peer in peers { group.addTask { try await peer.client.fetch(blobs) } }
        try await group.waitForAll()
      }
      for peer in peers { #expect(blobs.allSatisfy(peer.cache.has)) }
    }
    #expect(origin.complaints.said.withLock { $0 } == [])
  }

  @Test("is fetched from peers, even if the coordinator no longer has it")
  func members() async throws {
    let origin = try Origin()
    let (large, small) = (randomBytes(6_000_000), randomBytes(1000))
    let blobs = try [large, small].map { try origin.blobs.put($0) }
    let peers = try (1...4).map { try Peer("w\($0)", of: origin) }
    try await run(origin, peers) {
      for peer in peers.prefix(3) {
        for blob in blobs { try await peer.client.fetch(blob) }
      }
      for blob in blobs {
        // Only the name remains, so the coordinator cannot send it.
        let size = try #require(origin.blobs.size(blob))
        try Data(repeating: 0, count: Int(size)).write(
          to: URL(filePath: origin.blobs.path(blob)))
        try await peers[3].client.fetch(blob)
      }
      #expect(try peers[3].cache.read(blobs[0]) == large)
      #expect(try peers[3].cache.read(blobs[1]) == small)
    }
    #expect(origin.complaints.said.withLock { $0 } == [])
  }

  @Test("is fetched elsewhere after a corrupt chunk, whose source is reported")
  func broken() async throws {
    let origin = try Origin()
    let peers = try (1...2).map { try Peer("w\($0)", of: origin) }
    try await run(origin, peers) {
      // On a busy machine w1 may be late, and w2 then takes every chunk from the coordinator.
      for attempt in 0..<10 where origin.complaints.said.withLock({ $0.isEmpty }) {
        let content = randomBytes(6_000_000 + attempt)
        let blob = try origin.blobs.put(content)
        try await peers[0].client.fetch(blob)
        let file = try FileHandle(forUpdating: URL(filePath: peers[0].cache.folder.path(blob)))
        for chunk in 0..<ChunkList.count(ofSize: Int64(content.count)) {
          try file.seek(toOffset: UInt64(chunk * chunkBytes + 5))
          try file.write(contentsOf: Data([content[chunk * chunkBytes + 5] ^ 1]))
        }
        try file.close()
        try await peers[1].client.fetch(blob)
        #expect(try peers[1].cache.read(blob) == content)
      }
    }
    let said = origin.complaints.said.withLock { $0 }
    #expect(said.count == 1)
    #expect(said.first?.hasPrefix("w1: w2 reports a corrupt chunk") == true)
    #expect(said.first?.hasSuffix(" from w1") == true)
  }

  @Test("resumes from the stored chunks after a worker restart")
  func restart() async throws {
    let origin = try Origin()
    let content = randomBytes(6_000_000)
    let blob = try origin.blobs.put(content)
    let folder = try TemporaryFolder()
    let first = try Peer("w1", of: origin, in: folder)
    let list = try ChunkList.reading(origin.blobs.path(blob)).chunks
    do {
      // The partial download of a killed worker.
      let partial = try first.cache.begin(blob, list)
      for chunk in 0..<4 {
        let (offset, length) = list.range(chunk)
        try partial.put(Array(content[Int(offset)..<(Int(offset) + length)]), as: chunk)
      }
    }
    await first.socket.close()
    await first.sharing.close()
    let second = try Peer("w1", of: origin, in: folder)
    try await run(origin, [second]) {
      // Build the chunk list first, then corrupt all but the missing part of the coordinator's
      // file.
      let taker = try Peer("w2", of: origin)
      async let running: Void = taker.run()
      try await taker.client.fetch(blob)
      await taker.stop()
      await running
      let file = try FileHandle(forUpdating: URL(filePath: origin.blobs.path(blob)))
      try file.write(contentsOf: Data(repeating: 0, count: 4 * chunkBytes))
      try file.close()
      try await second.client.fetch(blob)
      #expect(try second.cache.read(blob) == content)
    }
  }

  @Test("is not served to a revoked or unannounced worker")
  func revokePeer() async throws {
    let origin = try Origin()
    let content = randomBytes(3_000_000)
    let blob = try origin.blobs.put(content)
    let peers = try (1...2).map { try Peer("w\($0)", of: origin) }
    try await run(origin, peers) {
      try await peers[0].client.fetch(blob)
      let stranger = try MessageClient(
        endpoint: peers[0].sharing.endpoint,
        security: .curve(try .generate(), serverKey: peers[0].keys.publicKey), limits: .sharing)
      guard case .refused? = await stranger.events.next() else {
        Issue.record("a stranger was let in")
        return
      }
      await stranger.close()
      try await peers[1].client.fetch(blob)
      #expect(peers[0].guests.name(of: peers[1].keys.publicKey) == "w2")
      await origin.server.revokePeer("w2")
      let small = try origin.blobs.put([1, 2, 3])
      // Messages on one connection arrive in order, so the peer has been notified by now.
      try await peers[0].client.fetch(small)
      #expect(peers[0].guests.name(of: peers[1].keys.publicKey) == nil)
    }
  }

  @Test("is not served if its file has changed", arguments: [1000, 3_000_000])
  func changed(bytes: Int) async throws {
    let origin = try Origin()
    var content = randomBytes(bytes)
    let blob = try origin.blobs.put(content)
    content[bytes / 2] ^= 1
    try Data(content).write(to: URL(filePath: origin.blobs.path(blob)))
    let peer = try Peer("w1", of: origin)
    try await run(origin, [peer]) {
      await #expect(throws: (any Error).self) { try await peer.client.fetch(blob) }
      #expect(!peer.cache.has(blob))
    }
  }

  @Test("fails for all concurrent fetchers if the coordinator's copy is corrupt")
  func brokenForAll() async throws {
    let origin = try Origin()
    let content = randomBytes(6_000_000)
    let blob = try origin.blobs.put(content)
    let peers = try (1...2).map { try Peer("w\($0)", of: origin) }
    try await run(origin, peers) {
      // Build the chunk list before corrupting the coordinator's file.
      let taker = try Peer("w3", of: origin)
      async let running: Void = taker.run()
      try await taker.client.fetch(blob)
      await taker.stop()
      await running
      let file = try FileHandle(forUpdating: URL(filePath: origin.blobs.path(blob)))
      try file.seek(toOffset: UInt64(2 * chunkBytes))
      try file.write(contentsOf: Data(repeating: 0, count: chunkBytes))
      try file.close()
      await withTaskGroup { group in
        for peer in peers {
          group.addTask {
            await #expect(throws: BlobError.self) { try await peer.client.fetch(blob) }
          }
        }
      }
    }
  }

  @Test("can be a worker's upload")
  func uploaded() async throws {
    let origin = try Origin()
    let peers = try (1...2).map { try Peer("w\($0)", of: origin) }
    let contents = [0, 77, 12_000_011].map { randomBytes($0) }
    try await run(origin, peers) {
      // Upload concurrently, from memory and from the cache.
      try await withThrowingTaskGroup { group in
        for content in contents {
          group.addTask {
            try await peers[0].client.upload(Digest(hashing: content), .bytes(content))
          }
          let blob = try peers[0].cache.put(content)
          group.addTask { try await peers[0].client.upload(blob) }
        }
        try await group.waitForAll()
      }
      try Uploads(into: origin.blobs).take(contents.map { Digest(hashing: $0) }, from: "w1")
      for content in contents {
        try await peers[1].client.fetch(Digest(hashing: content))
        #expect(try peers[1].cache.read(Digest(hashing: content)) == content)
      }
    }
  }

  @Test("is refused if no source has it")
  func unknown() async throws {
    let origin = try Origin()
    let peer = try Peer("w1", of: origin)
    try await run(origin, [peer]) {
      await #expect(throws: BlobTransferError.self) {
        try await peer.client.fetch(Digest(hashing: [9]))
      }
    }
  }
}
