import ComdMessages

/// The version of the bulk and peer messages. Each message carries it, because these sockets have
/// no hello message.
let bulkVersion: UInt32 = 3

public func encode(_ request: BulkRequest) -> [UInt8] {
  CMessageType.bulkRequest.packVersioned(request, Wire.bulkRequest)
}

/// A request on the bulk socket.
/// - Parameter payloadBytes: size of the second frame; 0 when there is none.
public func decodeBulkRequest(
  _ bytes: [UInt8], payloadBytes: Int
) throws(ProtocolError) -> BulkRequest {
  try CMessageType.bulkRequest.unpackVersioned(bytes, payloadBytes, Wire.bulkRequest) {
    if case .chunk(_, _, _, let length) = $0 { length } else { 0 }
  }
}

public func encode(_ reply: BulkReply) -> [UInt8] {
  CMessageType.bulkReply.packVersioned(reply, Wire.bulkReply)
}

/// A reply on the bulk socket.
/// - Parameter payloadBytes: size of the second frame; 0 when there is none.
public func decodeBulkReply(
  _ bytes: [UInt8], payloadBytes: Int
) throws(ProtocolError) -> BulkReply {
  try CMessageType.bulkReply.unpackVersioned(bytes, payloadBytes, Wire.bulkReply) { reply in
    switch reply {
    case .chunk(_, _, let size, let offset, let length):
      if offset + Int64(length) <= size { return length }
      throw ProtocolError.outOfRange(
        field: "BulkChunk", found: "\(length) bytes from \(offset)", allowed: "\(size) in all")
    // Whole digests.
    case .found: return min(payloadBytes, WireLimits.chunkListBytesMax) / 32 * 32
    case .holding: return min(payloadBytes, WireLimits.chunkListBytesMax)
    case .wanted, .stored, .refused, .allowPeer, .revokePeer: return 0
    }
  }
}

extension CMessageType {
  func packVersioned<Value>(_ value: Value, _ coding: MessageCoding<Value>) -> [UInt8] {
    pack { message in
      message["version"].bits = UInt64(bulkVersion)
      coding.write(value, message)
    }
  }

  /// - Parameter stated: the size that a message's second frame must have.
  func unpackVersioned<Value>(
    _ bytes: [UInt8], _ payloadBytes: Int, _ coding: MessageCoding<Value>,
    stated: (Value) throws -> Int
  ) throws(ProtocolError) -> Value {
    try unpack(bytes) { message in
      let version = UInt32(message["version"].bits)
      guard version == bulkVersion else {
        throw ProtocolError.version(message: name, found: version, supported: bulkVersion)
      }
      let value = try coding.read(message)
      if try stated(value) == payloadBytes { return value }
      throw ProtocolError.payload(message: name, bytes: payloadBytes, stated: try stated(value))
    }
  }
}

extension Wire {
  private static let number = outer("request", word)
  private static let size: CaseField<Int64> = inner("size", integer(.bytes))
  private static let offset: CaseField<Int64> = inner("offset", integer(.bytes))
  private static let length: CaseField<Int> = inner("length", integer(0...WireLimits.chunkBytesMax))

  static let bulkRequest = oneOf(BulkRequest.self) { kind in
    let blob = inner("blob", digest)
    let fetch = kind(
      "fetch", BulkRequest.fetch, with: number, blob, offset,
      inner("length", integer(1...WireLimits.chunkBytesMax)))
    let offer = kind("offer", BulkRequest.offer, with: number, blob, size)
    let chunk = kind("chunk", BulkRequest.chunk, with: number, blob, offset, length)
    let find = kind("find", BulkRequest.find, with: number, blob)
    let survey = kind("survey", BulkRequest.survey, with: number, blob)
    let announce = kind(
      "announce", BulkRequest.announce, with: inner("endpoint", endpoint),
      inner("public_key", curveKey), inner("blobs", list(digest, max: WireLimits.announcedMax)))
    let reportCorruptChunk = kind(
      "report_corrupt_piece", BulkRequest.reportCorruptChunk, with: blob,
      inner("piece", index(of: WireLimits.chunksMax)), inner("source", name))
    return {
      switch $0 {
      case .fetch(let number, let blob, let offset, let length): fetch(number, blob, offset, length)
      case .offer(let number, let blob, let size): offer(number, blob, size)
      case .chunk(let number, let blob, let offset, let length): chunk(number, blob, offset, length)
      case .find(let number, let blob): find(number, blob)
      case .survey(let number, let blob): survey(number, blob)
      case .announce(let endpoint, let key, let blobs): announce(endpoint, key, blobs)
      case .reportCorruptChunk(let blob, let chunk, let source):
        reportCorruptChunk(blob, chunk, source)
      }
    }
  }

  static let bulkReply = oneOf(BulkReply.self) { kind in
    let blob = outer("blob", digest)
    let chunk = kind("chunk", BulkReply.chunk, with: number, blob, size, offset, length)
    let wanted = kind(
      "wanted", BulkReply.wanted, with: number, blob, inner("from", integer(.bytes)))
    let stored = kind("stored", BulkReply.stored, with: number, blob)
    let refused = kind("refused", BulkReply.refused, with: number, blob, inner(bulkRefusal))
    let found = kind(
      "found", BulkReply.found, with: number, blob, size,
      inner("sources", list(required(source), max: WireLimits.sourcesMax)))
    let holding = kind("holding", BulkReply.holding, with: number, blob)
    let allowPeer = kind("allow_peer", BulkReply.allowPeer, with: inner(source), blob)
    let revokePeer = kind("revoke_peer", BulkReply.revokePeer, name)
    return {
      switch $0 {
      case .chunk(let number, let blob, let size, let offset, let length):
        chunk(number, blob, size, offset, length)
      case .wanted(let number, let blob, let from): wanted(number, blob, from)
      case .stored(let number, let blob): stored(number, blob)
      case .refused(let number, let blob, let refusal): refused(number, blob, refusal)
      case .found(let number, let blob, let size, let sources): found(number, blob, size, sources)
      case .holding(let number, let blob): holding(number, blob)
      case .allowPeer(let source, let blob): allowPeer(source, blob)
      case .revokePeer(let value): revokePeer(value)
      }
    }
  }

  static let bulkRefusal = oneOf(BulkRefusal.self) { kind in
    let unknownBlob = kind("unknown_blob") { .unknownBlob }
    let range = kind("range") { .range }
    let tooLarge = kind("too_large", BulkRefusal.tooLarge, integer(.bytes))
    let mismatch = kind("mismatch") { .mismatch }
    let storage = kind("storage", BulkRefusal.storage, reason)
    return {
      switch $0 {
      case .unknownBlob: unknownBlob()
      case .range: range()
      case .tooLarge(let value): tooLarge(value)
      case .mismatch: mismatch()
      case .storage(let value): storage(value)
      }
    }
  }

  static let source = message(BlobSource.self) { field in
    try BlobSource(
      name: field("name", \.name, name),
      endpoint: field("endpoint", \.endpoint, endpoint),
      publicKey: field("public_key", \.publicKey, curveKey))
  }
}
