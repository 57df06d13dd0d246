import ComdMessages
import RandomMessages
import TestSupport
import Testing

@testable import ComdWire

/// A decoder, with the functions needed to check its output.
private struct Decoder: Sendable {
  var name: String
  /// A valid message of this kind.
  var sample: @Sendable (inout RandomMessages, Int) -> (bytes: [UInt8], payloadBytes: Int)
  /// Decodes, re-encodes a valid result, and returns whether decoding that gives the same value.
  var accepts: @Sendable ([UInt8], Int) throws(ProtocolError) -> Bool
  var decode: @Sendable ([UInt8], Int) throws(ProtocolError) -> any Sendable
}

private let decoders = [
  Decoder(
    name: "worker", sample: { (encode($0.workerMessage($1)), 0) },
    accepts: { (bytes, _) throws(ProtocolError) in
      let message = try decodeWorkerMessage(bytes)
      return encode(try decodeWorkerMessage(encode(message))) == encode(message)
    }, decode: { (bytes, _) throws(ProtocolError) in try decodeWorkerMessage(bytes) }),
  Decoder(
    name: "coordinator", sample: { (encode($0.coordinatorMessage($1)), 0) },
    accepts: { (bytes, _) throws(ProtocolError) in
      let message = try decodeCoordinatorMessage(bytes)
      return encode(try decodeCoordinatorMessage(encode(message))) == encode(message)
    }, decode: { (bytes, _) throws(ProtocolError) in try decodeCoordinatorMessage(bytes) }),
  Decoder(
    name: "bulk request",
    sample: {
      let (request, bytes) = $0.bulkRequest($1)
      return (encode(request), bytes)
    },
    accepts: { (bytes, payload) throws(ProtocolError) in
      let request = try decodeBulkRequest(bytes, payloadBytes: payload)
      return try decodeBulkRequest(encode(request), payloadBytes: payload) == request
    },
    decode: { (bytes, payload) throws(ProtocolError) in
      try decodeBulkRequest(bytes, payloadBytes: payload)
    }),
  Decoder(
    name: "bulk reply",
    sample: {
      let (reply, bytes) = $0.bulkReply($1)
      return (encode(reply), bytes)
    },
    accepts: { (bytes, payload) throws(ProtocolError) in
      let reply = try decodeBulkReply(bytes, payloadBytes: payload)
      return try decodeBulkReply(encode(reply), payloadBytes: payload) == reply
    },
    decode: { (bytes, payload) throws(ProtocolError) in
      try decodeBulkReply(bytes, payloadBytes: payload)
    }),
  Decoder(
    name: "peer",
    sample: {
      let (message, bytes) = $0.peerMessage($1)
      return (encode(message), bytes)
    },
    accepts: { (bytes, payload) throws(ProtocolError) in
      let message = try decodePeerMessage(bytes, payloadBytes: payload)
      return encode(try decodePeerMessage(encode(message), payloadBytes: payload))
        == encode(message)
    },
    decode: { (bytes, payload) throws(ProtocolError) in
      try decodePeerMessage(bytes, payloadBytes: payload)
    }),
]

@Suite("Malformed messages")
struct HostileBytesTests {
  @Test("are rejected or read as another valid message, wherever they are truncated")
  func truncation() {
    for decoder in decoders {
      for kind in 0..<28 {
        var messages = RandomMessages(seed: UInt64(kind))
        let (bytes, payload) = decoder.sample(&messages, kind)
        for length in 0..<bytes.count { probe(decoder, Array(bytes.prefix(length)), payload) }
      }
    }
  }

  @Test("are rejected or read as another valid message, whichever bit is flipped")
  func bitFlips() {
    for decoder in decoders {
      for kind in 0..<28 {
        var messages = RandomMessages(seed: UInt64(100 + kind))
        let (bytes, payload) = decoder.sample(&messages, kind)
        for bit in 0..<8 * bytes.count {
          var turned = bytes
          turned[bit / 8] ^= 1 << (bit % 8)
          probe(decoder, turned, payload)
        }
      }
    }
  }

  @Test("are rejected or read as a valid message when they are random bytes")
  func chance() {
    for decoder in decoders {
      var random = SeededRandom(seed: 5)
      for _ in 0..<20_000 {
        // Small values make plausible field numbers and lengths.
        let bytes = (0..<1 + random.below(40)).map { _ in
          UInt8(random.below(random.below(2) == 0 ? 48 : 256))
        }
        probe(decoder, bytes, 0)
      }
    }
  }

  @Test("cannot overflow a receiver's sums, whichever field has the maximum value")
  func numbers() throws {
    for decoder in decoders {
      var refused = 0
      for kind in 0..<28 {
        var messages = RandomMessages(seed: UInt64(200 + kind))
        let (bytes, payload) = decoder.sample(&messages, kind)
        for enlarged in withOneLargeNumber(bytes[...]) {
          guard let message = try? decoder.decode(enlarged, payload) else {
            refused += 1
            continue
          }
          let largest = wholeNumbers(in: message).map(\.magnitude).max() ?? 0
          #expect(largest <= 1 << 48, "\(decoder.name): \(message)")
        }
      }
      #expect(refused > 20, "\(decoder.name)")
    }
  }

  private func probe(_ decoder: Decoder, _ bytes: [UInt8], _ payload: Int) {
    do throws(ProtocolError) {
      #expect(try decoder.accepts(bytes, payload), "\(decoder.name): \(bytes)")
    } catch {
      #expect(!error.description.isEmpty)
    }
  }

  @Test("are rejected when empty: proto3 would decode that as a message of zeros")
  func empty() {
    #expect(throws: ProtocolError.empty(message: "WorkerMessage")) {
      try decodeWorkerMessage([])
    }
    #expect(throws: ProtocolError.empty(message: "BulkReply")) {
      try decodeBulkReply([], payloadBytes: 0)
    }
  }

  @Test("are rejected when a required field is missing, and the error names it")
  func missing() {
    // A worker message whose hello (field 1) is empty.
    #expect(throws: ProtocolError.self) { try decodeWorkerMessage([0x0a, 0x00]) }
    // A saved shard (field 6) without its blobs.
    #expect(throws: ProtocolError.missing(field: "ShardSaved.weights")) {
      try decodeWorkerMessage([0x32, 0x02, 0x10, 0x01])
    }
    // A kind that is unknown in this version.
    #expect(throws: ProtocolError.missing(field: "the kind of a WorkerMessage")) {
      try decodeWorkerMessage([0xfa, 0x01, 0x00])
    }
  }

  @Test("are rejected when they exceed the size limit")
  func tooLong() {
    let bytes = [UInt8](repeating: 0, count: WireLimits.messageBytesMax + 1)
    #expect(
      throws: ProtocolError.tooLong(
        message: "WorkerMessage", bytes: bytes.count, limit: WireLimits.messageBytesMax)
    ) { try decodeWorkerMessage(bytes) }
  }

  @Test("cannot make the decoder take much more memory than its budget")
  func amplification() {
    // Reports (field 3) of four million empty entries: 8 MB on the wire, 100 times that unpacked.
    let entries = [UInt8](repeating: 0, count: 2 * 4_000_000).enumerated().map {
      $0.offset % 2 == 0 ? 0x0a as UInt8 : 0
    }
    var bytes: [UInt8] = [0x1a]
    var length = entries.count
    while length > 0 {
      bytes.append(UInt8(length & 127) | (length > 127 ? 128 : 0))
      length >>= 7
    }
    #expect(throws: ProtocolError.malformed(message: "WorkerMessage")) {
      try decodeWorkerMessage(bytes + entries)
    }
  }

  @Test("are rejected when a string is not UTF-8 or a digest is not 32 bytes")
  func texts() {
    // trainingStatus (field 4) with trainingStatus.failed.failure.machine_fault (4, 1, 6) of the
    // byte 0xff
    #expect(
      throws: ProtocolError.outOfRange(
        field: "JobFailure.machine_fault", found: "other bytes", allowed: "UTF-8")
    ) {
      try decodeWorkerMessage([
        0x22, 0x09, 0x12, 0x07, 0x22, 0x05, 0x0a, 0x03, 0x32, 0x01, 0xff,
      ])
    }
    #expect(
      throws: ProtocolError.outOfRange(
        field: "ShardSaved.weights", found: "1 bytes", allowed: "32 bytes")
    ) { try decodeWorkerMessage([0x32, 0x03, 0x22, 0x01, 0x07]) }
  }

  @Test(
    "are rejected when an endpoint is not a TCP host and port",
    arguments: ["ipc:///run/x", "inproc://x", "tcp://eth0;host:1", "tcp://a b:1", "host:1", ""])
  func address(endpoint: String) {
    let message = BulkRequest.announce(
      endpoint: endpoint, publicKey: String(repeating: "k", count: 40), blobs: [])
    #expect(throws: ProtocolError.self) { try decodeBulkRequest(encode(message), payloadBytes: 0) }
  }

  @Test("are rejected when the data frame's size differs from the stated one")
  func payload() {
    var messages = RandomMessages(seed: 3)
    let blob = messages.digest()
    let chunk = BulkRequest.chunk(request: 1, blob: blob, offset: 0, length: 10)
    #expect(throws: ProtocolError.payload(message: "BulkRequest", bytes: 9, stated: 10)) {
      try decodeBulkRequest(encode(chunk), payloadBytes: 9)
    }
    let beyond = BulkReply.chunk(request: 1, blob: blob, size: 5, offset: 4, length: 2)
    #expect(throws: ProtocolError.self) {
      try decodeBulkReply(encode(beyond), payloadBytes: 2)
    }
    let found = BulkReply.found(request: 1, blob: blob, size: 9, sources: [])
    for bytes in [31, 33, WireLimits.chunkListBytesMax + 32] {
      #expect(throws: ProtocolError.self) {
        try decodeBulkReply(encode(found), payloadBytes: bytes)
      }
    }
    let huge = BulkReply.found(request: 1, blob: blob, size: (1 << 48) + 1, sources: [])
    #expect(throws: ProtocolError.self) { try decodeBulkReply(encode(huge), payloadBytes: 0) }
  }

  @Test("are rejected when they have another protocol version")
  func version() {
    #expect(
      throws: ProtocolError.version(message: "PeerMessage", found: 9, supported: bulkVersion)
    ) { try decodePeerMessage([0x08, 0x09], payloadBytes: 0) }
  }
}

@Suite("Bytes on a disk")
struct DiskBytesTests {
  @Test("that are truncated or modified are corrupt, never a shorter message", arguments: 0..<8)
  func reports(seed: UInt64) {
    var messages = RandomMessages(seed: seed)
    let (report, result) = (encode(messages.report()), encode(messages.result()))
    for length in 0..<report.count {
      #expect(throws: ProtocolError.self) { try decodeJobReport(Array(report.prefix(length))) }
    }
    for bit in 0..<8 * result.count {
      var turned = result
      turned[bit / 8] ^= 1 << (bit % 8)
      #expect(throws: ProtocolError.self) { try decodeGenerationResult(turned) }
    }
    #expect(throws: ProtocolError.self) { try decodeJobReport(result) }
  }

  @Test("of training data are rejected when truncated, and read or rejected when modified")
  func samples() {
    var messages = RandomMessages(seed: 4)
    var samples: [TrainingSample] = []
    while samples.count < 3 { samples = messages.samples() }
    let bytes = encode(samples)
    for length in 0..<bytes.count {
      #expect(throws: ProtocolError.self) {
        try decodeTrainingSamples(Array(bytes.prefix(length)))
      }
    }
    #expect(throws: ProtocolError.self) { try decodeTrainingSamples(bytes + [0]) }
    for bit in 0..<8 * bytes.count {
      var turned = bytes
      turned[bit / 8] ^= 1 << (bit % 8)
      if let decoded = try? decodeTrainingSamples(turned) { #expect(encode(decoded) == turned) }
    }
  }

  @Test("of a result are rejected if its logprobs are out of range or not one per token")
  func logprobs() throws {
    func decode(_ logprobs: [Float], choices: [Float] = []) throws {
      let result = GenerationResult(
        text: "", tokens: [1, 2], stop: .stopToken, promptTokens: 1, logprobs: logprobs,
        choiceLogprobs: choices)
      _ = try decodeGenerationResult(encode(result))
    }
    try decode([0, -9999], choices: [-1])
    for value in [Float.nan, .infinity, -.infinity, 0.5, -10_000] {
      #expect(throws: ProtocolError.self) { try decode([0, value]) }
      #expect(throws: ProtocolError.self) { try decode([], choices: [value]) }
    }
    #expect(throws: ProtocolError.self) { try decode([-1]) }
    #expect(throws: ProtocolError.self) {
      try decode([], choices: Array(repeating: -1, count: WireLimits.choicesMax + 1))
    }
  }
}
