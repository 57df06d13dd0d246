/// The few numbers of a `Thumbnail` that rule out nearly all others as its copies. None of them
/// changes if the image is mirrored or rotated.
struct ThumbnailOutline: Hashable, Sendable {
  /// Whether the cells differ from `gain * other + offset` by at most `most` each, and by at most
  /// `mean` on average.
  typealias Comparison = (_ gain: Float, _ offset: SIMD3<Float>, _ most: Float, _ mean: Float) ->
    Bool

  /// The mean of each channel.
  let means: SIMD3<Float>
  /// The standard deviation of the cells around `means`.
  let contrast: Float
  /// The means of the blocks, sorted within the corners, the edges and the center.
  private let sortedBlocks: SIMD16<Float>

  /// - Parameter blocks: the mean of each of 4 × 4 blocks of cells.
  init(means: SIMD3<Float>, contrast: Float, blocks: [Float]) {
    let places = [[0, 3, 12, 15], [1, 2, 4, 7, 8, 11, 13, 14], [5, 6, 9, 10]]
    self.means = means
    self.contrast = contrast
    sortedBlocks = SIMD16(places.flatMap { $0.map { blocks[$0] }.sorted() })
  }

  /// Whether two thumbnails are nearly equal: as they are, or apart from exposure and color cast.
  ///
  /// - Parameter isClose: is called only if the outlines do not rule that out.
  func resembles(_ other: Self, if isClose: Comparison = { _, _, _, _ in true }) -> Bool {
    // Print on a white page has little contrast at this size, so all such pages are close.
    let tolerance = min(20, max(4, contrast, other.contrast))
    if distance(to: other, gain: 1, brightness: 0) <= 3, isClose(1, .zero, tolerance, 3) {
      return true
    }
    guard min(contrast, other.contrast) > 1 else { return false }
    let gain = contrast / other.contrast
    let offset = means - gain * other.means
    return distance(to: other, gain: gain, brightness: offset.sum() / 3) <= 0.1 * contrast
      && isClose(gain, offset, 0.6 * contrast, 0.1 * contrast)
  }

  /// A lower bound on the mean difference of the cells, under any symmetry.
  private func distance(to other: Self, gain: Float, brightness: Float) -> Float {
    var gaps = sortedBlocks - brightness - gain * other.sortedBlocks
    for lane in gaps.indices { gaps[lane] = abs(gaps[lane]) }
    // `sum` alone would add the lanes one after another.
    let half = gaps.lowHalf + gaps.highHalf
    return (half.lowHalf + half.highHalf).sum() / 16
  }
}
