/// Size limits of one message. A decoder rejects anything larger with a typed error. The ranges of
/// numeric fields are in `NumberRanges.swift`.
public enum WireLimits {
  /// A control message, and the first frame of a bulk message.
  public static let messageBytesMax = 8 << 20
  /// The data frame of one blob chunk.
  public static let chunkBytesMax = 4 << 20
  /// The data frame of one gradient shard or of one part of the training state.
  public static let tensorBytesMax = 256 << 20
  /// One string: a prompt segment or an answer.
  public static let textBytesMax = 4 << 20
  /// Names, endpoints, kernel sets.
  public static let nameBytesMax = 1024
  /// Descriptions of failures; longer ones are truncated when they are encoded.
  public static let reasonBytesMax = 4096
  /// Parts of one prompt.
  public static let partsMax = 4096
  /// Tokens of one answer.
  public static let maxTokens = 1 << 20
  public static let stopsMax = 64
  /// Allowed texts of a constrained reply. Each of a task's 1,000 classes may have two spellings.
  public static let choicesMax = 2048
  /// Pooled features of one image.
  public static let featuresMax = 1 << 16
  /// Reports or assignments in one message; `reportMessages` and `parts` split by it.
  public static let batchMax = 1024
  /// Job numbers, or attempts, in one message.
  public static let jobsMax = 65_536
  public static let modelsMax = 1024
  /// Blobs in one announcement.
  public static let announcedMax = 4096
  /// Workers named as sources of one blob.
  public static let sourcesMax = 16
  /// Bytes for the digests of a blob's chunks, or for the bits that say which chunks are present.
  public static let chunkListBytesMax = messageBytesMax
  /// Chunks of one blob: as many as there may be digests.
  public static let chunksMax = chunkListBytesMax / 32
  public static let membersMax = 4096
  public static let ranksMax = 65_536
  public static let shardsMax = 65_536
  public static let adapterRankMax = 65_536
  /// Heap memory for unpacking one message. It has its own limit, because a malicious message can
  /// be small on the wire and large in memory.
  static let unpackedBytesMax = 64 << 20
  /// Size beyond which a batch is split: the next item starts a new message.
  static let batchBytes = 2 << 20
}
