import ComdSharedRules
import ComdSharedSteps
import ComdTaskRules

/// Notices without a teacher that a student's images are unlike those of its run: it is less
/// confident, or they look different. Each of the two is said once.
struct Drift {
  /// How many values are compared at a time, and the fewest that are compared at the end.
  private static let confidenceSpan = (most: 200, fewest: 30)
  private static let imageSpan = (most: 32, fewest: 16)
  private static let dropMax = 0.15
  private static let advice =
    "its verdict may not hold for them: train the next student with some of them"

  /// The mean scaled confidence on the validation set, and the appearance of the run's images; each
  /// nil once it has led to a warning.
  private var expected: Double?
  private var appearance: Appearance?
  private var confidences: [Double] = []
  private var images: [Thumbnail] = []

  init(expecting record: ConfidenceRecord, _ appearance: Appearance?) {
    let scaling = PlattScaling(record)
    let all = record.agreed + record.disagreed
    expected = all.isEmpty ? nil : all.reduce(0) { $0 + scaling($1) } / Double(all.count)
    self.appearance = appearance
  }

  /// Looking means decoding the image once more, so that is done with a sample.
  func looksAtImage(at position: Int) -> Bool {
    guard appearance != nil else { return false }
    // The sample is densest at the start, so that a small folder gets a warning, too.
    switch position {
    case ..<16: return true
    case ..<256: return position.isMultiple(of: 15)
    default: return position.isMultiple(of: 31)
    }
  }

  /// - Returns: warnings.
  mutating func add(_ confidence: Double, _ image: Thumbnail?) -> [String] {
    confidences.append(confidence)
    if let image { images.append(image) }
    return [
      confidences.count == Self.confidenceSpan.most ? checkConfidence() : nil,
      images.count == Self.imageSpan.most ? checkImages() : nil,
    ].compactMap(\.self)
  }

  mutating func finish() -> [String] { [checkConfidence(), checkImages()].compactMap(\.self) }

  private mutating func checkConfidence() -> String? {
    defer { confidences = [] }
    let mean = confidences.reduce(0, +) / Double(max(1, confidences.count))
    guard let usual = expected, confidences.count >= Self.confidenceSpan.fewest,
      mean < usual - Self.dropMax
    else { return nil }
    expected = nil
    return
      "the student's confidence is \(percent(mean)) on the last \(confidences.count) images, "
      + "but was \(percent(usual)) on its validation set. They may differ from its training "
      + "images, and " + Self.advice
  }

  private mutating func checkImages() -> String? {
    defer { images = [] }
    guard images.count >= Self.imageSpan.fewest, let found = appearance?.differences(of: images),
      !found.isEmpty
    else { return nil }
    appearance = nil
    return "the images are unlike those that the student was trained on: most "
      + found.joined(separator: " and ") + ". However confident it is, " + Self.advice
  }
}
