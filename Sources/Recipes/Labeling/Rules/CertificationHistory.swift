public import Foundation

/// Identifies a file within the batches of a run: by its content, the student's answer, and its
/// number among the copies of that content. Its name is not part of it.
typealias ImageID = UInt64

/// What the earlier calls of `comd label` have drawn and found. A later call continues from here,
/// so deleting an image does not erase the error that was found in it.
public struct CertificationHistory: Codable, Equatable, Sendable {
  /// The images that one call found new.
  struct Batch: Codable, Equatable, Sendable {
    /// The images of the batch that are still in the folder.
    var members: PackedIDs
    /// The members that have left the sample's pool. They never return to it.
    var seen: PackedIDs
    var sample: Sample
  }

  var batches: [Batch] = []
  /// How many samples have drawn an image, and thereby taken their share of the risk.
  var samplesDrawn: UInt32 = 0
  /// How many calls have asked again about images whose replies the user had deleted.
  var repetitions: UInt32 = 0
  /// What was left of the user's limits; nil if there were none.
  var allowance: CertificationAllowance?

  public init() {}

  /// Reads what `encoded()` has written. Implausible evidence is not an error: it is discarded when
  /// its batch is certified.
  ///
  /// - Throws: `DecodingError`.
  public init(decoding data: Data) throws {
    self = try PropertyListDecoder().decode(Self.self, from: data)
  }

  /// A binary property list, which holds the IDs of a million images in 8 MB.
  public func encoded() throws -> Data {
    let encoder = PropertyListEncoder()
    encoder.outputFormat = .binary
    return try encoder.encode(self)
  }
}

/// The evidence about a batch: the random draws from its *pool* of unseen images, and the errors
/// that have been found there.
struct Sample: Codable, Equatable, Sendable {
  /// A bound on one kind of error in the pool.
  struct Claim: Codable, Equatable, Sendable {
    /// If this is nil, every disagreement is an error. Otherwise only a missed image of this class
    /// is one.
    var recallClass: String?
    var count: CountBound
    /// The bet of the next draws.
    var bet = 0.5
    /// For each draw, the student's probability that the image is such an error.
    var drawnScores: [Float] = []
  }

  /// Images that the teacher is being asked about.
  struct Round: Codable, Equatable, Sendable {
    var isDrawn: Bool
    /// The images, in the order in which they were drawn or chosen.
    var images: [ImageID]
  }

  /// The sample's share of the risk, from `Certificate.risk(after:)`. It is divided equally among
  /// the claims.
  var risk: Double
  /// The first claim is about the agreement, and the others are about the recall of one class each.
  var claims: [Claim]
  /// The round that is not fully answered yet. It is stored before the teacher is asked. Otherwise
  /// a round could be interrupted, and be forgotten because of the errors that it had found.
  var openRound: Round?
  var chosen: UInt32 = 0
  var drawn: [ImageID] = []
  /// The drawn images that the teacher gave no valid answer about.
  var unansweredDraws: [ImageID] = []

  init(images: Int, recallClasses: [String], risk: Double) {
    self.risk = risk
    let classes: [String?] = [nil] + recallClasses
    claims = classes.map { Claim(recallClass: $0, count: CountBound(images: images)) }
  }

  /// Whether any image has been drawn, even if it is not answered yet.
  var hasDrawn: Bool { !drawn.isEmpty || openRound?.isDrawn == true }

  /// The number of unseen images that the evidence is about, which is the same for every claim.
  var poolSize: Int { claims[0].count.unseen }

  var riskPerClaim: Double { risk / Double(claims.count) }

  /// Whether the numbers, which may have been read from a file, are in their ranges.
  var isPlausible: Bool {
    guard let first = claims.first, first.recallClass == nil else { return false }
    return (1e-30...Certificate.risk).contains(risk) && chosen <= Int32.max
      && claims.allSatisfy { claim in
        claim.count.isPlausible && claim.count.unseen == first.count.unseen
          && claim.bet > 0 && claim.bet < 1 && claim.drawnScores.count == claim.count.draws.count
      }
  }
}

/// A list of IDs that is encoded as raw bytes, because a batch may have millions of them.
struct PackedIDs: Codable, Equatable, Sendable {
  var ids: [ImageID]

  init(_ ids: [ImageID]) { self.ids = ids }

  init(from decoder: any Decoder) throws {
    let bytes = try decoder.singleValueContainer().decode(Data.self)
    let width = MemoryLayout<ImageID>.size
    ids = bytes.withUnsafeBytes { buffer in
      (0..<buffer.count / width).map { index in
        buffer.loadUnaligned(fromByteOffset: index * width, as: ImageID.self)
      }
    }
  }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(ids.withUnsafeBytes { Data($0) })
  }
}
