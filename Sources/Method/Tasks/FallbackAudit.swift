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
  private var record: ConfidenceRecord
  /// The sample since the evidence was last zero, and since the last measurement.
  private var (evidence, errors, recent, audits) = (0.0, 0, 0, 0)
  private var measurement: ConfidenceRecord?
  /// All images so far, and the unsure ones that the teacher has corrected; nil once they have been
  /// reported, or the threshold has been measured again.
  private var corrections: (images: Int, count: Int)? = (0, 0)

  /// Nil if the validation set is too small for this agreement.
  public init?(_ record: ConfidenceRecord, agreement: Double) {
    guard let threshold = record.threshold(for: agreement) else { return nil }
    (self.record, self.agreement, self.threshold, original) = (
      record, agreement, threshold, threshold
    )
    measurementSize = max(200, ConfidenceRecord.imagesNeeded(for: agreement))
  }

  /// Nil if the student's answer stands.
  ///
  /// - Parameter position: of the image among all that are predicted, from 0.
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
      (record, threshold, measurement) = (sample, isAsBefore ? original : needed, nil)
      (evidence, self.errors, recent, audits, corrections) = (0, 0, 0, 0, nil)
      return .measured(share: sample.share(below: threshold))
    default: return nil
    }
  }

  /// A one-sided test of two proportions. It is repeated, but always with the same validation set,
  /// so 1.8 standard errors give about 5 % false findings.
  private mutating func checkCorrections() -> Finding? {
    let size = record.effective ?? Double(record.count)
    guard let (images, count) = corrections, Double(images) >= max(1_000, 5 * size) else {
      return nil
    }
    let now = Double(count) / Double(images)
    let usual = Double(record.disagreed.count { $0 < threshold }) / Double(record.count)
    let error = (now * (1 - now) * (1 / size + 1 / Double(images))).squareRoot()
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
