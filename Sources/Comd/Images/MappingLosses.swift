import ComdFormats
import ComdSharedRules
import ComdSharedSteps

/// Counts the images that a pixel mapping does not suit.
struct MappingLosses {
  let mapping: PixelMapping
  private var checked = 0
  private var affected = 0
  private var example: String?

  init(_ mapping: PixelMapping) { self.mapping = mapping }

  /// Checking means decoding an image once more. Most tasks have no image that needs it, so with
  /// the standard mapping, only a sample is checked.
  func checksImage(at position: Int) -> Bool {
    mapping != .standard || position < 16 || position % 31 == 0
  }

  /// - Returns: a warning, for the first image that loses something.
  @discardableResult
  mutating func add(_ profile: PixelProfile, of name: String) -> String? {
    checked += 1
    guard let loss = mapping.loss(of: profile) else { return nil }
    affected += 1
    guard example == nil else { return nil }
    example = describe(loss, of: name)
    return example
  }

  /// Nil if no image has lost anything.
  var summary: String? {
    example.map { "\(affected) of \(checked) checked images lose contrast. For example, \($0)" }
  }

  private func describe(_ loss: PixelMapping.Loss, of name: String) -> String {
    switch loss {
    case .clipped(let extent):
      "\(name) has values from \(extent.low) to \(extent.high), and those outside "
        + "\(mapping.range) are clipped"
    case .flat(let extent):
      "\(name) has only values from \(extent.low) to \(extent.high) of 65535, so it looks blank"
    case .hiddenByAlpha:
      "\(name) is washed out by an alpha channel that does not look like transparency"
    }
  }

  /// What follows a warning about a run's images.
  static let remedy =
    ". To read such images in another way, start a new run or a new `comd predict` with "
    + "--pixel-range or --alpha"
}

extension Reporter {
  /// Says how images are read, unless that is the usual way.
  func announce(_ mapping: PixelMapping) {
    if mapping == .standard { return }
    info(
      mapping.sentences.joined(separator: " ")
        + " This is --pixel-range \(mapping.range) --alpha \(mapping.alpha.rawValue).")
  }
}
