import Domain
public import Formats

/// An image at 16 × 16 pixels, by which a resized or recompressed copy of it is recognized.
public struct Thumbnail: Hashable, Sendable {
  private static let side = 16
  /// (side, side, 3): the mean of each cell.
  private let cells: [UInt8]
  /// FNV-1a of all pixels: equal for copies that differ in metadata or lossless compression.
  let checksum: UInt64
  /// The mean of each channel, and the standard deviation of the cells around those.
  private let (means, contrast): (SIMD3<Float>, Float)
  /// From 0.25 for a smooth image to 1 for noise.
  private let sharpness: Float

  /// Images are decoded with at least this many pixels on each side.
  public static let decodedSide = 256

  /// Brightness, contrast, red minus green and blue minus green, from 0 to 255; then sharpness.
  var appearance: [Float] {
    [means.sum() / 3, contrast, means.x - means.y, means.z - means.y, sharpness]
  }

  public init(_ image: Image) {
    let side = Self.side
    /// The pixels that a cell covers, each with its share of the cell.
    func coverage(_ length: Int) -> [[(pixel: Int, weight: Float)]] {
      (0..<side).map { cell in
        let (start, end) = (cell * length, (cell + 1) * length)
        return (start / side...(end - 1) / side).map { pixel in
          (pixel, Float(min(end, (pixel + 1) * side) - max(start, pixel * side)) / Float(length))
        }
      }
    }
    let columns = coverage(image.width)
    var cells: [UInt8] = []
    for rows in coverage(image.height) {
      for columns in columns {
        var sum = SIMD3<Float>.zero
        for (y, height) in rows {
          for (x, width) in columns {
            let start = 3 * (y * image.width + x)
            let pixel = SIMD3(image.pixels[start], image.pixels[start + 1], image.pixels[start + 2])
            sum += height * width * SIMD3<Float>(pixel)
          }
        }
        cells += (0..<3).map { UInt8(clamping: Int(sum[$0].rounded())) }
      }
    }
    self.cells = cells
    checksum = fnv1a(image.pixels)
    let colors = stride(from: 0, to: cells.count, by: 3).map {
      SIMD3<Float>(SIMD3(cells[$0], cells[$0 + 1], cells[$0 + 2]))
    }
    let mean = colors.reduce(.zero, +) / Float(colors.count)
    let squares = colors.reduce(0) { $0 + (($1 - mean) * ($1 - mean)).sum() }
    (means, contrast) = (mean, (squares / Float(cells.count)).squareRoot())
    // The green channel's differences over a short distance, and over four times that.
    let (step, pixels) = (max(1, image.width / 160), image.pixels)
    var sums = SIMD2<Float>.zero
    for place in stride(from: 1, to: pixels.count - 12 * step, by: 3 * step) {
      let others = SIMD2<Float>(SIMD2(pixels[place + 3 * step], pixels[place + 12 * step]))
      sums += (others - Float(pixels[place])) * (others - Float(pixels[place]))
    }
    sharpness = (sums.x / max(1, sums.y)).squareRoot()
  }

  /// Whether the cells are nearly equal: as they are, or apart from exposure and color cast.
  func resembles(_ other: Thumbnail) -> Bool {
    func isClose(most: Float, mean: Float, _ difference: (Float, Float, Int) -> Float) -> Bool {
      var sum: Float = 0
      for index in cells.indices {
        let distance = abs(difference(Float(cells[index]), Float(other.cells[index]), index % 3))
        if distance > most { return false }
        sum += distance
      }
      return sum <= mean * Float(cells.count)
    }
    // Print on a white page has little contrast at this size, so all such pages are close.
    let tolerance = min(20, max(4, contrast, other.contrast))
    if isClose(most: tolerance, mean: 3, { a, b, _ in a - b }) { return true }
    let gain = contrast / max(1, other.contrast)
    return min(contrast, other.contrast) > 1
      && isClose(most: 0.6 * contrast, mean: 0.1 * contrast) {
        $0 - means[$2] - gain * ($1 - other.means[$2])
      }
  }

  /// The cosine similarity of the differences between neighboring cells: about 0 for unrelated
  /// images, and above 0.6 for most consecutive frames.
  func edgeSimilarity(to other: Thumbnail) -> Float {
    var sums = SIMD3<Float>.zero
    for step in [3, 3 * Self.side] {
      for index in step..<cells.count where step > 3 || index % (3 * Self.side) >= 3 {
        let a = Float(cells[index]) - Float(cells[index - step])
        let b = Float(other.cells[index]) - Float(other.cells[index - step])
        sums += SIMD3(a * b, a * a, b * b)
      }
    }
    return sums.x / max(1, sums.y * sums.z).squareRoot()
  }
}
