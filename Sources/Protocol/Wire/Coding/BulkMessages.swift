public import ComdMessages

/// Sent to the bulk socket of the coordinator, or of a worker that has a wanted blob. Blobs are
/// identified by their SHA-256.
///
/// A message is one frame, `encode(_:)`; where a case says "raw", the data follows in a second
/// frame. `request` is a number that the sender chooses and every reply repeats.
public enum BulkRequest: Hashable, Sendable {
  /// Asks for `length` bytes from `offset`; the reply has fewer at the blob's end.
  case fetch(request: UInt64, blob: Digest, offset: Int64, length: Int)
  /// Offers a blob for upload; replaces the sender's last offer. Only to the coordinator.
  case offer(request: UInt64, blob: Digest, size: Int64)
  /// The chunk that `wanted` has asked for, with the number of the offer. Raw: `length` bytes. Only
  /// to the coordinator.
  case chunk(request: UInt64, blob: Digest, offset: Int64, length: Int)
  /// Asks which workers have this blob. Answered by `found`, or by the whole blob as a `chunk` when
  /// it is small and few workers have asked for it. Only to the coordinator.
  case find(request: UInt64, blob: Digest)
  /// The address of the sender's own bulk socket, and the large blobs that it has. Sent after every
  /// connection to the coordinator; not answered.
  case announce(endpoint: String, publicKey: String, blobs: [Digest])
  /// Asks which chunks of this blob the receiver has. Answered by `holding`. Only to workers.
  case survey(request: UInt64, blob: Digest)
  /// Reports that the worker named `source` has sent a corrupt chunk. Only to the coordinator; not
  /// answered.
  case reportCorruptChunk(blob: Digest, chunk: Int, source: String)
}

/// A worker that others may fetch blobs from.
public struct BlobSource: Hashable, Sendable {
  public var name: String
  public var endpoint: String
  /// The public key of its bulk socket, in Z85.
  public var publicKey: String
  public init(name: String, endpoint: String, publicKey: String) {
    self.name = name
    self.endpoint = endpoint
    self.publicKey = publicKey
  }
}

/// Sent by a bulk socket.
public enum BulkReply: Hashable, Sendable {
  /// A chunk of a blob that has `size` bytes in all. Raw: `length` bytes.
  case chunk(request: UInt64, blob: Digest, size: Int64, offset: Int64, length: Int)
  /// Asks for the chunk of an offered blob that begins at this offset.
  case wanted(request: UInt64, blob: Digest, from: Int64)
  /// The whole blob is durable.
  case stored(request: UInt64, blob: Digest)
  case refused(request: UInt64, blob: Digest, BulkRefusal)
  /// Workers that have this blob or are fetching it, and may fetch it from the receiver. Raw: the
  /// SHA-256 of each of its chunks, in order (`ChunkList`); none for a blob of one chunk.
  case found(request: UInt64, blob: Digest, size: Int64, sources: [BlobSource])
  /// Raw: one bit per chunk, lowest bit first; 1 if the sender has the chunk.
  case holding(request: UInt64, blob: Digest)
  /// Unrequested, from the coordinator: this worker was told that the receiver is a source of
  /// `blob`. It may fetch from the receiver, and the receiver from it while both are fetching the
  /// blob.
  case allowPeer(BlobSource, blob: Digest)
  /// Unrequested, from the coordinator: the worker with this name may no longer fetch.
  case revokePeer(name: String)
}

/// Why a blob is not sent or not accepted.
public enum BulkRefusal: Hashable, Sendable {
  case unknownBlob
  /// The requested range does not fit the blob.
  case range
  case tooLarge(limit: Int64)
  /// The uploaded bytes do not match the digest.
  case mismatch
  case storage(String)
}

/// The kind of values in a cell.
public enum CellKind: Hashable, Sendable {
  /// The sum over a subtree of virtual ranks; `node` is its number in the summation tree.
  case partial(node: Int)
  /// The finished sum.
  case sum
  /// Part of the training state after `VectorCell.step` steps.
  case state(StatePart)
  /// The update that the last of `VectorCell.step` steps adds to the weights.
  case change
}

/// A cell, which is a short range of the trained vector, as sent between two members.
public struct VectorCell: Hashable, Sendable {
  public var training: TrainingID
  /// For sums: the attempt number of the step.
  public var attempt: UInt64
  public var step: Int
  public var kind: CellKind
  /// The cell's index, then the number and the format of the elements in the raw frame.
  public var cell: Int
  public var count: Int
  public var precision: FloatFormat
  /// With sums: the statistics of the virtual ranks that they include.
  public var ranks: [RankStatistics]

  public init(
    training: TrainingID, attempt: UInt64, step: Int, kind: CellKind, cell: Int, count: Int,
    precision: FloatFormat = .f32, ranks: [RankStatistics]
  ) {
    self.training = training
    self.attempt = attempt
    self.step = step
    self.kind = kind
    self.cell = cell
    self.count = count
    self.precision = precision
    self.ranks = ranks
  }
}

/// A message between two members of a training run, over their mesh.
public enum PeerMessage: Hashable, Sendable {
  /// Raw: `count` little-endian f32 or bf16.
  case cell(VectorCell)
  /// Requests a part of a shard's state after `step` steps. A request for a moment returns the
  /// whole replica state, which does not include the weights.
  case ask(TrainingID, step: Int, part: StatePart, shard: Int)
}
