public import ComdFormats

extension PixelMapping {
  /// What a mapping loses of an image.
  public enum Loss: Hashable, Sendable {
    /// The image has these values, of which some are outside the range.
    case clipped(PixelRange)
    /// The image has only these values, which are a few of the 256 levels.
    case flat(PixelRange)
    /// Its alpha channel is blended, although it does not look like transparency.
    case hiddenByAlpha
  }

  /// The mapping for a folder, from a random sample of its images.
  public init(fitting profiles: [PixelProfile]) {
    let bands = profiles.count { $0.alpha == .band }
    let cutouts = profiles.count { $0.alpha == .transparency }
    self.init(
      range: PixelRange(fitting: profiles.compactMap(\.extent)),
      alpha: bands > cutouts ? .ignore : .blend)
  }

  /// Says what the mapping loses of an image, or returns nil if it suits the image.
  public func loss(of profile: PixelProfile) -> Loss? {
    if alpha == .blend, profile.alpha == .band { return .hiddenByAlpha }
    guard let extent = profile.extent else { return nil }
    if extent.low < range.low || extent.high > range.high { return .clipped(extent) }
    // Within a range that was chosen for the task, a flat image is just an even scene.
    return range == .full && 16 * extent.count <= range.count ? .flat(extent) : nil
  }
}

extension PixelRange {
  /// A narrower range would turn a sensor's noise into contrast.
  private static let fittedCountMin = 64

  /// The range of the smallest bit depth that holds the images' values. If they use less than a
  /// quarter of it, as temperatures do, it is the values themselves, with a margin for the images
  /// that are not in the sample.
  fileprivate init(fitting extents: [PixelRange]) {
    guard let used = Self.union(withoutOutliers: extents) else {
      self = .full
      return
    }
    let bits = max(8, Int.bitWidth - used.high.leadingZeroBitCount)
    let depth = PixelRange(low: 0, high: (1 << bits) - 1)
    if 4 * used.count >= depth.count {
      self = depth
      return
    }
    let margin = max(used.count / 8, (Self.fittedCountMin - used.count + 1) / 2)
    self.init(low: max(0, used.low - margin), high: min(Self.full.high, used.high + margin))
  }

  /// One image from another source, such as a logo, must not take the contrast of all others. So
  /// an image is left out if it lies far beyond the range that holds for nine in ten.
  private static func union(withoutOutliers extents: [PixelRange]) -> PixelRange? {
    let lows = extents.map(\.low).sorted()
    let highs = extents.map(\.high).sorted()
    guard let usualLow = lows.dropFirst(lows.count / 10).first,
      let usualHigh = highs.dropLast(highs.count / 10).last
    else { return nil }
    let reach = 4 * (usualHigh - usualLow + 1)
    let low = lows.first { $0 >= usualLow - reach } ?? usualLow
    let high = highs.last { $0 <= usualHigh + reach } ?? usualHigh
    return PixelRange(low: low, high: high)
  }
}
