import Domain
public import Formats

/// An image at 16 × 16 pixels, by which a resized or recompressed copy of it is recognized.
public struct Thumbnail: Hashable, Sendable {
  private static let side = 16
  /// (side, side, 3): the mean of each cell.
  private let cells: [UInt8]
  /// FNV-1a of all pixels: equal for copies that differ in metadata or lossless compression.
  let checksum: UInt64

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
  }

  /// Whether no cell differs by more than 20 of 255, and the mean difference is at most 3.
  func resembles(_ other: Thumbnail) -> Bool {
    var sum = 0
    for (a, b) in zip(cells, other.cells) {
      let difference = abs(Int(a) - Int(b))
      if difference > 20 { return false }
      sum += difference
    }
    return sum <= 3 * cells.count
  }
}
