package import ComdMessages

/// The columns of a result, in `results` and in `duplicates`.
let resultColumns = "stop, prompt_tokens, text, tokens, probabilities"

extension GenerationResult {
  /// The values of `resultColumns`. An endpoint may report any token count.
  var columns: SQLValues {
    [
      stop.rawValue, UInt64(UInt32(clamping: promptTokens)), text, tokens.littleEndian,
      StoredProbabilities(
        logprobs: logprobs, choiceLogprobs: choiceLogprobs, features: features, scores: scores
      ).bytes,
    ]
  }
}

extension JobOutcome {
  /// The values of `resultColumns`; nil for a failure. A student's digest is in `text`, in hex.
  var columns: SQLValues? {
    switch self {
    case .success(let result): result.columns
    case .fineTuned(let student):
      GenerationResult(text: student.hex, tokens: [], stop: .stopToken, promptTokens: 0).columns
    case .failure: nil
    }
  }
}

/// The column `probabilities`: three lists of big-endian f32, each after its count, then a
/// checksum of the features if there are any, then the two scores in hundredths if there are any.
/// It is NULL if all are unknown.
package struct StoredProbabilities {
  var logprobs: [Float] = []
  var choiceLogprobs: [Float] = []
  var features: [Float] = []
  var scores: JudgeScores?

  package init(
    logprobs: [Float] = [], choiceLogprobs: [Float] = [], features: [Float] = [],
    scores: JudgeScores? = nil
  ) {
    self.logprobs = logprobs
    self.choiceLogprobs = choiceLogprobs
    self.features = features
    self.scores = scores
  }

  package var bytes: [UInt8]? {
    if logprobs.isEmpty, choiceLogprobs.isEmpty, features.isEmpty, scores == nil { return nil }
    var writer = ByteWriter()
    for list in [logprobs, choiceLogprobs, features] {
      writer.count(list.count)
      for value in list { writer.bigEndian(UInt64(value.bitPattern), 4) }
    }
    if !features.isEmpty { writer.bigEndian(featureChecksum, 8) }
    if let scores {
      writer.count(scores.firstHundredths)
      writer.count(scores.secondHundredths)
    }
    return writer.bytes
  }

  /// SQLite has no checksums, and a changed feature is still a valid number. This is FNV-1a over
  /// words, which notices any change to a single one.
  private var featureChecksum: UInt64 {
    features.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1.bitPattern)) &* 0x100_0000_01b3 }
  }
}

extension StoredProbabilities {
  /// - Throws: `MalformedBytes`
  init(_ bytes: [UInt8]) throws {
    var reader = ByteReader(bytes)
    func list(in range: ClosedRange<Float>) throws -> [Float] {
      // Selection reads millions of features in each iteration, so a list is read as one block.
      let count = try reader.count(in: 0...bytes.count / 4)
      let block = try reader.raw(4 * count)
      return try (0..<count).map { index in
        let bits = (0..<4).reduce(UInt32(0)) { $0 << 8 | UInt32(block[4 * index + $1]) }
        let value = Float(bitPattern: bits)
        guard range.contains(value) else { throw MalformedBytes("a number is out of range") }
        return value
      }
    }
    try self.init(
      logprobs: list(in: .logprobs), choiceLogprobs: list(in: .logprobs),
      features: list(in: .features))
    if !features.isEmpty, try reader.bigEndian(8) != featureChecksum {
      throw MalformedBytes("the features do not match their checksum")
    }
    if reader.isAtEnd { return }
    let range = JudgeScores.hundredthsRange
    scores = try JudgeScores(hundredths: reader.count(in: range), reader.count(in: range))
    guard reader.isAtEnd else { throw MalformedBytes("the data does not end") }
  }
}

extension Fields {
  func probabilities(_ index: Int) throws(StoreError) -> StoredProbabilities {
    isNull(index) ? StoredProbabilities() : try decoded(index, StoredProbabilities.init(_:))
  }

  /// Reads `resultColumns`, starting at `first`.
  func result(from first: Int) throws(StoreError) -> GenerationResult {
    let stored = try probabilities(first + 4)
    let result = GenerationResult(
      text: try text(first + 2), tokens: [Int32](littleEndian: try data(first + 3)),
      stop: try stop(first), promptTokens: try integer(first + 1, in: .tokens),
      logprobs: stored.logprobs, choiceLogprobs: stored.choiceLogprobs, scores: stored.scores,
      features: stored.features)
    guard result.hasMatchingCounts else { throw damaged(first + 4) }
    return result
  }
}
