import ComdBasics

/// Decides which images a fallback sends to the teacher, and checks that this keeps its agreement.
///
/// Besides the images on which the student is unsure, the teacher gets a random sample: one in ten
/// of the first 300, then one in 34. If the student is confidently wrong on too many of those, the
/// teacher gets all images for a while, and the threshold is chosen again from its answers.
///
/// - Source: the cumulative sum test of Page 1954, on the sample's log-likelihood ratio.
public struct FallbackAudit: Sendable {
  /// Why the teacher gets an image.
  public enum Reason: Sendable {
    case unsure
    /// It is in the random sample.
    case audit
    /// The threshold is being chosen again.
    case measurement
  }

  public enum Finding: Equatable, Sendable {
    /// The student was confident but disagreed on this many of the latest sampled images.
    case fallen(errors: Int, of: Int)
    /// With the new threshold, the teacher gets this fraction of the images.
    case measured(share: Double)
    /// The teacher corrects this fraction of all images, while it corrected the fraction `usual` of
    /// the validation set. The agreement may hold all the same. This is reported only once.
    case worse(corrected: Double, usual: Double)
  }

  /// Images whose confidence, before Platt scaling, is below this go to the teacher.
  public private(set) var threshold: Double
  /// How many images a measurement takes.
  public let measurementSize: Int

  /// The log-likelihood ratio at which agreement has fallen; `FallbackAuditTests` checks it.
  private static let evidenceMin = 5.0
  /// A raised threshold is measured again after this many sampled images: the cause may have gone.
  private static let auditsPerMeasurement = 150

  /// The agreement with the teacher that the fallback has to keep.
  private let agreement: Double
  /// The threshold that was chosen on the validation set.
  private let originalThreshold: Double
  private let validation: ConfidenceRecord
  /// The last finished measurement, which replaces the validation set.
  private var measured: ConfidenceRecord?
  private var record: ConfidenceRecord { measured ?? validation }
  /// The cumulative log-likelihood ratio in favor of a fall in agreement. It is never negative.
  private var evidence = 0.0
  /// The sampled images since the evidence was last zero, and the confident errors among them.
  private var recent = 0
  private var errors = 0
  /// The sampled images since the last measurement.
  private var audits = 0
  /// The measurement that is in progress, if there is one.
  private var measurement: ConfidenceRecord?
  /// Counts all images so far, and the unsure ones that the teacher has corrected. It becomes nil
  /// once they have been reported, or the threshold has been measured again.
  private var corrections: Corrections? = Corrections()

  fileprivate struct Corrections: Codable, Sendable {
    var images = 0
    var count = 0
  }

  /// Returns nil if the validation set is too small to show this agreement.
  public init?(_ record: ConfidenceRecord, agreement: Double) {
    guard let threshold = record.threshold(for: agreement) else { return nil }
    validation = record
    self.agreement = agreement
    self.threshold = threshold
    originalThreshold = threshold
    measurementSize = max(200, ConfidenceRecord.imagesNeeded(for: agreement))
  }

  /// Says why the teacher gets an image, or returns nil if the student's answer stands.
  ///
  /// - Parameter position: the image's place among all that the audit has seen, counted from 0.
  public func reason(forAskingAt position: Int, confidence: Double) -> Reason? {
    if measurement != nil { return .measurement }
    // The images are divided into blocks, and one random image of each block is sampled.
    let isEarly = position < 300
    let start = isEarly ? 0 : 300
    let blockSize = isEarly ? 10 : 34
    let block = (position - start) / blockSize
    let placeInBlock = (position - start) % blockSize
    var random = SeededRandom(seed: UInt64(start + block), "audit")
    if random.below(blockSize) == placeInBlock { return .audit }
    return confidence < threshold ? .unsure : nil
  }

  /// Counts an image that the teacher did not get.
  public mutating func addKept() { corrections?.images += 1 }

  /// Takes in the teacher's answer about an image.
  public mutating func add(_ reason: Reason, confidence: Double, agrees: Bool) -> Finding? {
    corrections?.images += 1
    corrections?.count += !agrees && confidence < threshold ? 1 : 0
    switch (reason, measurement) {
    case (.audit, nil): return audit(isError: !agrees && confidence >= threshold)
    case (.unsure, nil): return checkCorrections()
    case (.measurement, var sample?):
      if agrees { sample.agreed.append(confidence) } else { sample.disagreed.append(confidence) }
      measurement = sample
      guard sample.count == measurementSize, let needed = sample.threshold(for: agreement) else {
        return nil
      }
      let errors = sample.disagreed.count { $0 >= originalThreshold }
      let isAsBefore = Double(errors) <= (1 - agreement) * Double(sample.count)
      measured = sample
      threshold = isAsBefore ? originalThreshold : needed
      measurement = nil
      evidence = 0
      self.errors = 0
      recent = 0
      audits = 0
      corrections = nil
      return .measured(share: sample.share(below: threshold))
    default: return nil
    }
  }

  /// Whether the teacher gets more images than the validation set called for.
  public var isAlerted: Bool { measurement != nil || threshold > originalThreshold }

  /// Tests whether the teacher corrects more images than it did in the validation set.
  ///
  /// This is a one-sided test of two proportions. It is repeated, but always with the same
  /// validation set, so 1.8 standard errors give about 5 % false findings.
  private mutating func checkCorrections() -> Finding? {
    let size = record.effective ?? Double(record.count)
    guard let seen = corrections, Double(seen.images) >= max(1_000, 5 * size) else { return nil }
    let now = Double(seen.count) / Double(seen.images)
    let usual = Double(record.disagreed.count { $0 < threshold }) / Double(record.count)
    let error = (now * (1 - now) * (1 / size + 1 / Double(seen.images))).squareRoot()
    guard now - usual > max(0.05, 1.8 * error) else { return nil }
    corrections = nil
    return .worse(corrected: now, usual: usual)
  }

  private mutating func audit(isError: Bool) -> Finding? {
    // The test compares two rates of confident errors: the usual one, and that after a fall.
    let confidentErrors = record.disagreed.count { $0 >= threshold }
    let knownRate = Double(confidentErrors + 1) / Double(record.count + 1)
    let usualRate = min(0.98, max(knownRate, (1 - agreement) / 5))
    let fallenRate = min(0.99, usualRate + 2 * (1 - agreement))
    let likelihoodRatio = isError ? fallenRate / usualRate : (1 - fallenRate) / (1 - usualRate)
    evidence = max(0, evidence + PortableMath.log(likelihoodRatio))
    if evidence == 0 {
      errors = 0
      recent = 0
    } else {
      errors += isError ? 1 : 0
      recent += 1
    }
    audits += 1
    let hasFallen = evidence >= Self.evidenceMin
    let isRemeasurementDue = threshold > originalThreshold && audits >= Self.auditsPerMeasurement
    if hasFallen || isRemeasurementDue {
      measurement = ConfidenceRecord(agreed: [], disagreed: [])
    }
    return hasFallen ? .fallen(errors: errors, of: recent) : nil
  }
}

// MARK: - From one process to the next

extension FallbackAudit {
  /// What an audit has learned. With it, another process continues as if there had been only one.
  public struct State: Codable, Sendable {
    fileprivate var threshold: Double
    /// This is nil while the threshold rests on the validation set.
    fileprivate var measured: ConfidenceRecord?
    fileprivate var measurement: ConfidenceRecord?
    fileprivate var evidence: Double
    fileprivate var errors: Int
    fileprivate var recent: Int
    fileprivate var audits: Int
    fileprivate var corrections: Corrections?
  }

  public var state: State {
    State(
      threshold: threshold, measured: measured, measurement: measurement, evidence: evidence,
      errors: errors, recent: recent, audits: audits, corrections: corrections)
  }

  /// The audit that continues from the state of one with the same validation set and agreement.
  ///
  /// - Returns: nil if no audit can have reached that state.
  public func resuming(_ state: State) -> FallbackAudit? {
    let corrected = state.corrections ?? Corrections()
    let counts = [state.errors, state.recent, state.audits, corrected.images, corrected.count]
    let samples = [state.measured, state.measurement].compactMap(\.self)
    // An invalid answer has a confidence of -1.
    let confidences = samples.flatMap { $0.agreed + $0.disagreed }
    guard counts.allSatisfy((0...1 << 48).contains), corrected.count <= corrected.images,
      (0...100).contains(state.evidence), (-1...2).contains(state.threshold),
      confidences.allSatisfy((-1...1).contains),
      samples.allSatisfy({ $0.effective == nil && $0.students == nil }),
      state.measured?.count ?? measurementSize == measurementSize,
      state.measurement?.count ?? 0 < measurementSize
    else { return nil }
    var audit = self
    audit.threshold = state.threshold
    audit.measured = state.measured
    audit.measurement = state.measurement
    audit.evidence = state.evidence
    audit.errors = state.errors
    audit.recent = state.recent
    audit.audits = state.audits
    audit.corrections = state.corrections
    return audit
  }
}
