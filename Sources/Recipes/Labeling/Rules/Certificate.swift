public import ComdTaskRules

/// What is guaranteed about the answers for a batch of images.
///
/// With a probability of 90 %, every certificate that a run ever states is true: for all batches,
/// in all calls, and whatever the user does to the folder between them.
public struct Certificate: Codable, Equatable, Sendable {
  /// The probability that any certificate of a run is false.
  public static let risk = 0.1

  /// The number of images, without those that have a human label.
  public var images: Int
  /// The teacher would give the same answer for at least this fraction of the images.
  public var agreement: Double
  /// The recall of each class that has a target: of the images that the teacher would put in the
  /// class, at least this fraction are in it.
  public var recall: [String: Double]
  /// Whether the agreement and the recalls reach their targets.
  public var isMet: Bool
  /// The images that the teacher was asked about because the student was probably wrong.
  public var chosen: Int
  /// The size of the random sample.
  public var drawn: Int
  /// The images without a valid answer of the teacher, which count as disagreements.
  public var unanswered: Int
  /// Whether so many images get no answer that the target cannot be reached.
  public var isHopeless: Bool
  /// Nil unless calibration has corrected some of the teacher's answers about these images. The
  /// agreement and the recall are then with the corrected answers, and not with the teacher's own.
  public var corrections: Corrections?

  /// The share of `risk` that belongs to one random sample. All shares add up to `risk`, so a new
  /// sample may begin at any time and for any reason (Bonferroni).
  ///
  /// Most runs draw only one sample, so the first gets four fifths. The later ones share the rest
  /// as 1/2, 1/6, 1/12 and so on. A sample's size grows with the logarithm of 1 / its share.
  ///
  /// - Parameter earlierSamples: how many samples the run has drawn before this one.
  static func risk(after earlierSamples: Int) -> Double {
    let firstShare = 0.8
    if earlierSamples == 0 { return risk * firstShare }
    let count = Double(earlierSamples)
    return risk * (1 - firstShare) / (count * (count + 1))
  }

  /// The most disagreements that this many images may have at this agreement.
  static func errorsAllowed(_ agreement: Double, of images: Int) -> Int {
    Int((1 - agreement) * Double(images) + 1e-6)
  }

  /// The most images of a class that may be missed at this recall, if this many have been found.
  static func missesAllowed(_ recall: Double, found: Int) -> Int {
    Int(Double(found) * (1 - recall) / recall + 1e-6)
  }
}

/// What the certificates of a folder have to reach.
public struct CertificateTargets: Equatable, Sendable {
  /// The fraction of the images on which the teacher has to agree.
  public var agreement: Double
  /// For each class, the fraction of its images that have to be found. The teacher gets every image
  /// that the student puts in such a class, so this is meant for rare classes.
  public var recall: [String: Double]

  public init(agreement: Double, recall: [String: Double] = [:]) {
    self.agreement = agreement
    self.recall = recall
  }

  /// The classes with a target, sorted.
  public var recallClasses: [String] { recall.keys.sorted() }
}
