import Foundation
import ModelTypes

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
    /// The teacher corrects this fraction of all images, and did `usual` of the validation set. The
    /// agreement may hold all the same. It is found once.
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

  private let (agreement, original): (Double, Double)
  private let validation: ConfidenceRecord
  /// The last finished measurement, which replaces the validation set.
  private var measured: ConfidenceRecord?
  private var record: ConfidenceRecord { measured ?? validation }
  /// The sample since the evidence was last zero, and since the last measurement.
  private var (evidence, errors, recent, audits) = (0.0, 0, 0, 0)
  private var measurement: ConfidenceRecord?
  /// All images so far, and the unsure ones that the teacher has corrected; nil once they have been
  /// reported, or the threshold has been measured again.
  private var corrections: Corrections? = Corrections()

  fileprivate struct Corrections: Codable, Sendable {
    var images = 0
    var count = 0
  }

  /// Nil if the validation set is too small for this agreement.
  public init?(_ record: ConfidenceRecord, agreement: Double) {
    guard let threshold = record.threshold(for: agreement) else { return nil }
    (validation, self.agreement, self.threshold, original) = (
      record, agreement, threshold, threshold
    )
    measurementSize = max(200, ConfidenceRecord.imagesNeeded(for: agreement))
  }

  /// Nil if the student's answer stands.
  ///
  /// - Parameter position: of the image among all that the audit has seen, from 0.
  public func reason(forAskingAt position: Int, confidence: Double) -> Reason? {
    if measurement != nil { return .measurement }
    let (start, size) = position < 300 ? (0, 10) : (300, 34)
    let (block, slot) = (position - start).quotientAndRemainder(dividingBy: size)
    var random = SeededRandom(seed: UInt64(start + block), "audit")
    return random.below(size) == slot ? .audit : confidence < threshold ? .unsure : nil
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
      let errors = sample.disagreed.count { $0 >= original }
      let isAsBefore = Double(errors) <= (1 - agreement) * Double(sample.count)
      (measured, threshold, measurement) = (sample, isAsBefore ? original : needed, nil)
      (evidence, self.errors, recent, audits, corrections) = (0, 0, 0, 0, nil)
      return .measured(share: sample.share(below: threshold))
    default: return nil
    }
  }

  /// Whether the teacher gets more images than the validation set called for.
  public var isAlerted: Bool { measurement != nil || threshold > original }

  /// A one-sided test of two proportions. It is repeated, but always with the same validation set,
  /// so 1.8 standard errors give about 5 % false findings.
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
    let known = Double(record.disagreed.count { $0 >= threshold } + 1) / Double(record.count + 1)
    let usual = min(0.98, max(known, (1 - agreement) / 5))
    let fallen = min(0.99, usual + 2 * (1 - agreement))
    evidence = max(0, evidence + log(isError ? fallen / usual : (1 - fallen) / (1 - usual)))
    (errors, recent) = evidence == 0 ? (0, 0) : (errors + (isError ? 1 : 0), recent + 1)
    audits += 1
    let hasFallen = evidence >= Self.evidenceMin
    if hasFallen || threshold > original && audits >= Self.auditsPerMeasurement {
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
    /// Nil while the threshold rests on the validation set.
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
