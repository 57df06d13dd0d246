/// Random changes to a training image. The default changes nothing.
public struct ImageAugmentation: Hashable, Codable, Sendable {
  /// A random crop keeps at least this fraction of the image's area, from 0.05 to 1.
  public var cropScale = 1.0
  /// Whether half of the images are mirrored.
  public var flips = false
  /// The gain of each color channel differs from 1 by up to this, from 0 to 1.
  public var colorJitter = 0.0

  public init(cropScale: Double = 1, flips: Bool = false, colorJitter: Double = 0) {
    self.cropScale = cropScale
    self.flips = flips
    self.colorJitter = colorJitter
  }
}
