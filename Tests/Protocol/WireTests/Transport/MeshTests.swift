import Foundation
import Testing

@testable import ComdWire

/// A member that records the messages it receives.
private actor Member {
  nonisolated let mesh: Mesh
  nonisolated var unownedExecutor: UnownedSerialExecutor { mesh.asUnownedSerialExecutor() }
  nonisolated let keys: CurveKeyPair
  nonisolated let list = AllowList()
  nonisolated let name: String
  private nonisolated let inbox: AsyncStream<MeshMessage>

  init(_ name: String) throws {
    self.name = name
    keys = try CurveKeyPair.generate()
    // A stalled member with full queues reads nothing. On a busy machine, that could last until the
    // timeout, and the messages in flight would be lost.
    var limits = SocketLimits.mesh
    limits.silenceMax = .seconds(300)
    mesh = try Mesh(
      endpoint: "tcp://127.0.0.1:*", security: .sealed(keys, list), limits: limits)
    let (inbox, feed) = AsyncStream<MeshMessage>.makeStream()
    self.inbox = inbox
    mesh.start { feed.yield($0) }
  }

  nonisolated var address: MeshPeer {
    MeshPeer(name: name, endpoint: mesh.endpoint, publicKey: keys.publicKey)
  }

  nonisolated func allowPeer(_ other: Member) {
    list.allow(publicKey: other.keys.publicKey, name: other.name)
  }

  func connect(_ peers: [MeshPeer]) throws { try mesh.connect(to: peers) }

  func send(_ head: String, _ payload: [UInt8]? = nil, to peer: String) {
    mesh.send(Array(head.utf8), payload.map { Frame($0).payload }, to: [peer])
  }

  var dropped: Int { mesh.dropped }

  /// Blocks the mesh's only thread.
  func standStill(until gate: DispatchSemaphore) { gate.wait() }

  nonisolated func next() async -> MeshMessage? {
    for await message in inbox { return message }
    return nil
  }
}

extension MeshMessage {
  fileprivate var text: String { String(decoding: head, as: UTF8.self) }
  fileprivate var bytes: [UInt8]? { payload.map { unsafe Array($0.bytes) } }
}

@Suite("A mesh", .timeLimit(.minutes(20)))
struct MeshTests {
  @Test("delivers messages to the named member, complete and in order")
  func delivery() async throws {
    let members = try ["a", "b", "c"].map { try Member($0) }
    for one in members {
      for other in members where other !== one { one.allowPeer(other) }
      try await one.connect(members.filter { $0 !== one }.map(\.address))
    }
    let large = (0..<2_000_000).map { UInt8(truncatingIfNeeded: $0 * 7) }
    for number in 0..<40 {
      await members[0].send("to b \(number)", number == 20 ? large : nil, to: "b")
      await members[2].send("c to b \(number)", [UInt8(number)], to: "b")
    }
    var texts: [String: [String]] = [:]
    for _ in 0..<80 {
      let message = try #require(await members[1].next())
      texts[message.peer, default: []].append(message.text)
      if message.text == "to b 20" { #expect(message.bytes == large) }
    }
    #expect(texts == ["a": (0..<40).map { "to b \($0)" }, "c": (0..<40).map { "c to b \($0)" }])
    for member in members { await member.mesh.close() }
  }

  @Test("delivers large and small messages in order, in both directions at once")
  func plenty() async throws {
    let members = try ["a", "b"].map { try Member($0) }
    let addresses = members.map(\.address)
    for (one, other) in zip(members, members.reversed()) { one.allowPeer(other) }
    for (one, other) in zip(members, addresses.reversed()) { try await one.connect([other]) }
    // The first message that each of them sends.
    for (one, other) in zip(members, addresses.reversed()) { await one.send("", to: other.name) }
    for one in members { #expect(await one.next()?.text == "") }
    let sizes = [1, 5000, 100_000, 700_000]
    func payload(_ number: Int, _ name: String) -> [UInt8] {
      let first = UInt8(truncatingIfNeeded: number) ^ Array(name.utf8)[0]
      return [UInt8](repeating: first, count: sizes[number % sizes.count])
    }
    for (one, other) in zip(members, addresses.reversed()) {
      for number in 0..<150 {
        await one.send("\(number)", payload(number, one.name), to: other.name)
      }
    }
    for (one, other) in zip(members, members.reversed()) {
      for number in 0..<150 {
        let message = try #require(await one.next())
        #expect(message.text == "\(number)" && message.bytes == payload(number, other.name))
      }
    }
    for one in members {
      #expect(await one.dropped == 0)
      await one.mesh.close()
    }
  }

  @Test("waits for a stalled member, and loses nothing")
  func stalled() async throws {
    let (one, other) = (try Member("one"), try Member("other"))
    other.allowPeer(one)
    try await one.connect([other.address])
    await one.send("first", to: "other")
    #expect(await other.next()?.text == "first")
    let gate = DispatchSemaphore(value: 0)
    let still = Task { await other.standStill(until: gate) }
    let large = [UInt8](repeating: 7, count: 100_000)
    // More than the sockets' queues hold.
    for number in 0..<200 { await one.send("\(number)", large, to: "other") }
    gate.signal()
    await still.value
    for number in 0..<200 {
      let message = try #require(await other.next())
      #expect(message.text == "\(number)" && message.bytes == large)
    }
    for member in [one, other] { await member.mesh.close() }
  }

  @Test("admits a peer as soon as it is on the allow list, and nobody else")
  func handshake() async throws {
    let (host, guest, stranger) = (
      try Member("host"), try Member("guest"),
      try Member("stranger")
    )
    for one in [guest, stranger] {
      try await one.connect([host.address])
      await one.send("hello", to: "host")
    }
    // The stranger's key is valid like the guest's, but it is not on the allow list.
    host.allowPeer(guest)
    #expect(await host.next()?.peer == "guest")
    await guest.send("again", to: "host")
    #expect(await host.next()?.text == "again")
    #expect(await host.dropped == 0)
    host.list.revoke(name: "guest")
    await guest.send("and again", to: "host")
    // A peer whose handshake is pending is admitted immediately, without a new handshake.
    let begun = ContinuousClock.now
    host.list.allow(publicKey: stranger.keys.publicKey, name: "stranger")
    #expect(await host.next()?.peer == "stranger")
    #expect(begun.duration(to: .now) < SocketLimits.mesh.handshakeTimeout / 2)
    #expect(await host.dropped == 1)
    for member in [host, guest, stranger] { await member.mesh.close() }
  }
}

@Suite("A sealed message")
struct SealTests {
  private let (a, b): (CurveKeyPair, CurveKeyPair)
  private let sender: MeshSecrets
  private let receiver: MeshSecrets

  init() throws {
    (a, b) = (try CurveKeyPair.generate(), try CurveKeyPair.generate())
    (sender, receiver) = (try MeshSecrets(a), try MeshSecrets(b))
  }

  private func sealer(_ secrets: MeshSecrets, to keys: CurveKeyPair) throws -> Sealer {
    let sealer = Sealer(secrets, to: keys.publicKey)
    return try #require(sealer)
  }

  private func seal(
    _ head: [UInt8], _ payload: [UInt8]?, _ sealer: inout Sealer
  ) throws -> [Frame] {
    let frames = sealer.seal(head, payload.map { Frame($0).payload })
    return try #require(frames)
  }

  private func open(
    _ frames: [Frame], _ opener: inout Opener, _ receiver: MeshSecrets
  ) -> MeshMessage? {
    opener.open(frames, receiver) { $0 == a.publicKey ? "a" : nil }
  }

  @Test("is opened once by its receiver, and identifies its sender")
  func once() throws {
    var opener = Opener()
    var sealer = try sealer(sender, to: b)
    let frames = try seal([1, 2, 3], [4, 5], &sealer)
    #expect(!frames[1].bytes.contains([4, 5]))
    let opened = open(frames, &opener, receiver)
    let message = try #require(opened)
    #expect(message.peer == "a" && message.head == [1, 2, 3] && message.bytes == [4, 5])
    #expect(open(frames, &opener, receiver) == nil)
    let next = try seal([6], nil, &sealer)
    #expect(open(next, &opener, receiver)?.head == [6])
  }

  @Test("cannot be opened if modified, truncated or given another message's payload")
  func changed() throws {
    var opener = Opener()
    var sealer = try sealer(sender, to: b)
    for frame in 0..<2 {
      let length = try seal([1, 2, 3], [4, 5], &sealer)[frame].count
      for place in 0..<length {
        var frames = try seal([1, 2, 3], [4, 5], &sealer)
        var bytes = frames[frame].bytes
        bytes[place] ^= 1
        frames[frame] = Frame(bytes)
        #expect(open(frames, &opener, receiver) == nil, "byte \(place) of frame \(frame)")
        frames[frame] = Frame(Array(bytes.prefix(place)))
        #expect(open(frames, &opener, receiver) == nil)
      }
    }
    let one = try seal([1], [1], &sealer)
    let other = try seal([2], [2], &sealer)
    #expect(open([one[0], other[1]], &opener, receiver) == nil)
    #expect(open([other[0], one[1]], &opener, receiver) == nil)
    #expect(open([], &opener, receiver) == nil)
    #expect(open(one, &opener, receiver)?.bytes == [1])
  }

  @Test("cannot be opened if it is for another receiver or from a key that is not allowed")
  func others() throws {
    let c = try CurveKeyPair.generate()
    var opener = Opener()
    var toC = try sealer(sender, to: c)
    let forC = try seal([1], nil, &toC)
    #expect(open(forC, &opener, receiver) == nil)
    let stranger = try MeshSecrets(c)
    var fromC = try sealer(stranger, to: b)
    let strange = try seal([1], nil, &fromC)
    #expect(open(strange, &opener, receiver) == nil)
  }
}
