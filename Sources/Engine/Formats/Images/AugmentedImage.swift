public import ComdModelTypes

extension Image {
  /// A random variation of the image, which depends only on the image and the state of `random`.
  public func augmented(_ augmentation: ImageAugmentation, using random: inout SeededRandom)
    -> Image
  {
    /// Each side is cropped on its own, which also varies the aspect ratio.
    func span(of length: Int) -> (start: Int, count: Int) {
      let least = augmentation.cropScale.squareRoot()
      let count = max(1, Int((Double(length) * (least + (1 - least) * random.unit())).rounded()))
      return (random.below(length - count + 1), count)
    }
    let rows = span(of: height)
    let columns = span(of: width)
    let crop = region(
      top: rows.start, left: columns.start, .init(height: rows.count, width: columns.count))
    let isMirrored = random.below(2) == 1 && augmentation.flips
    let gains = (0..<3).map { _ in 1 + augmentation.colorJitter * (2 * random.unit() - 1) }
    guard isMirrored || augmentation.colorJitter > 0 else { return crop }
    let pixels = crop.pixels.indices.map { index in
      let (pixel, channel) = index.quotientAndRemainder(dividingBy: 3)
      let source = isMirrored ? pixel + crop.width - 1 - 2 * (pixel % crop.width) : pixel
      return UInt8(min(255, (Double(crop.pixels[3 * source + channel]) * gains[channel]).rounded()))
    }
    return Image(width: crop.width, height: crop.height, pixels: pixels)
  }
}
