import ComdBlobStore
import ComdMessages
import ComdWire

/// Fetches the blobs that workers offer, over their own connections.
///
/// A worker uploads one blob at a time: a new offer replaces the previous one. A partial upload
/// resumes if the same offer arrives on a new connection.
struct IncomingUploads {
  struct Offer: Sendable {
    var blob: Digest
    var size: Int64
    var worker: String
    var connection: ConnectionID
    /// The request ID, included in all messages about this upload.
    var request: UInt64
  }

  /// The number of chunk requests in flight per upload.
  static let chunksAhead = 8

  private let uploads: Uploads
  /// The limit on a worker's uploads that are not yet referenced.
  private let bytesMax: @Sendable () -> Int64
  /// Uploads in progress, by worker name.
  private var present: [String: (offer: Offer, writer: BlobWriter)] = [:]

  init(into uploads: Uploads, bytesMax: @escaping @Sendable () -> Int64) {
    self.uploads = uploads
    self.bytesMax = bytesMax
  }

  /// - Returns: the writer for the blob's bytes; nil if the blob is already stored.
  mutating func begin(_ offer: Offer) throws(BlobError) -> BlobWriter? {
    if uploads.has(offer.blob, of: offer.worker) { return nil }
    if let writer = present[offer.worker]?.writer, writer.digest == offer.blob,
      writer.size == offer.size
    {
      present[offer.worker] = (offer, writer)
      return writer
    }
    present.removeValue(forKey: offer.worker)?.writer.abandon()
    let bytesMax = bytesMax()
    guard offer.size <= bytesMax else {
      throw .tooLarge(offer.blob, bytes: offer.size, limit: bytesMax)
    }
    let writer = try uploads.receive(
      offer.blob, size: offer.size, of: offer.worker, within: bytesMax)
    present[offer.worker] = (offer, writer)
    return writer
  }

  /// - Returns: the first chunk requests, or the outcome if the blob is already complete.
  mutating func firstReplies(to offer: Offer) throws(BlobError) -> [BulkReply] {
    guard let (latest, writer) = present[offer.worker], latest.request == offer.request,
      latest.connection == offer.connection
    else { return [] }
    if writer.received == writer.size { return [try finish(offer, writer)] }
    return (0..<Self.chunksAhead).compactMap { wanted(offer, writer, ahead: $0) }
  }

  private mutating func finish(
    _ offer: Offer, _ writer: BlobWriter
  ) throws(BlobError) -> BulkReply {
    present[offer.worker] = nil
    try writer.finish()
    return .stored(request: offer.request, blob: offer.blob)
  }

  private func wanted(_ offer: Offer, _ writer: BlobWriter, ahead: Int) -> BulkReply? {
    let offset = writer.received + Int64(ahead * chunkBytes)
    if offset >= writer.size { return nil }
    return .wanted(request: offer.request, blob: offer.blob, from: offset)
  }

  /// - Returns: the next chunk request, or the outcome; nil for an unexpected chunk.
  mutating func arrived(
    _ bytes: [UInt8], at offset: Int64, request: UInt64, from worker: String,
    on connection: ConnectionID
  ) throws(BlobError) -> BulkReply? {
    guard let (offer, writer) = present[worker], offer.request == request,
      offer.connection == connection, offset == writer.received
    else { return nil }
    do {
      try writer.append(bytes)
    } catch {
      present[worker] = nil
      writer.abandon()
      throw error
    }
    if writer.received == writer.size { return try finish(offer, writer) }
    return wanted(offer, writer, ahead: Self.chunksAhead - 1)
  }
}

extension BulkRefusal {
  init(_ error: BlobError) {
    self =
      switch error {
      case .mismatch, .chunk, .corruptChunk: .mismatch
      case .tooLarge(_, _, let limit): .tooLarge(limit: limit)
      case .missing, .corrupt, .taken, .diskFull, .io: .storage("\(error)")
      }
  }
}
