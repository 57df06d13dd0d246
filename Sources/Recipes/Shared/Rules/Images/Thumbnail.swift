public import ComdFormats
import ComdMessages

/// The name is that of the image's file, by which the frames of a video are recognized.
public typealias NamedThumbnail = (name: String, thumbnail: Thumbnail)

/// An image at 16 × 16 pixels, by which a copy of it is recognized that was resized, recompressed,
/// mirrored, or rotated by a multiple of 90 degrees.
public struct Thumbnail: Hashable, Sendable {
  private static let side = 16
  /// (side, side, 3): the mean of each cell.
  private let cells: [UInt8]
  /// FNV-1a of all pixels: equal for copies that differ in metadata or lossless compression.
  let checksum: UInt64
  let outline: ThumbnailOutline
  /// The sharpness ranges from 0.25 for a smooth image to 1 for noise.
  private let sharpness: Float
  /// (width - height) / (width + height) of the image.
  private let wideness: Float
  /// The mean of each of 4 × 4 blocks of cells, over all channels, under each of `symmetries`.
  private let blocks: [SIMD8<Float>]

  /// The 8 symmetries of a square, the identity first. Each has, for every index of `cells`, the
  /// index from which the mirrored or rotated image takes its value.
  private static let symmetries: [[Int]] = (0..<8).map { symmetry in
    (0..<3 * side * side).map { index in
      var y = index / 3 / side
      var x = index / 3 % side
      if symmetry & 1 != 0 { x = side - 1 - x }
      if symmetry & 2 != 0 { y = side - 1 - y }
      if symmetry & 4 != 0 { swap(&x, &y) }
      return 3 * (y * side + x) + index % 3
    }
  }

  private var means: SIMD3<Float> { outline.means }
  private var contrast: Float { outline.contrast }

  /// Images are decoded with at least this many pixels on each side.
  public static let decodedSide = 256

  /// Brightness, contrast, red minus green and blue minus green, from 0 to 255; then sharpness.
  var appearance: [Float] {
    [means.sum() / 3, contrast, means.x - means.y, means.z - means.y, sharpness]
  }

  /// What images of one kind tend to share: `appearance`, the format, and the mean difference
  /// between neighboring cells in each direction.
  package var sceneTraits: [Float] {
    let edges = [3, 3 * Self.side].map { step -> Float in
      let indices = (step..<cells.count).filter { step > 3 || $0 % (3 * Self.side) >= 3 }
      let sum = indices.reduce(0) { $0 + abs(Int(cells[$1]) - Int(cells[$1 - step])) }
      return Float(sum) / Float(indices.count)
    }
    return appearance + [wideness] + edges
  }

  public init(_ image: Image) {
    let side = Self.side
    /// The pixels that a cell covers, each with its share of the cell.
    func coverage(_ length: Int) -> [[(pixel: Int, weight: Float)]] {
      (0..<side).map { (cell: Int) in
        let start = cell * length
        let end = (cell + 1) * length
        let pixels: ClosedRange<Int> = start / side...(end - 1) / side
        return pixels.map { (pixel: Int) in
          let overlap: Int = min(end, (pixel + 1) * side) - max(start, pixel * side)
          return (pixel, Float(overlap) / Float(length))
        }
      }
    }
    let columns = coverage(image.width)
    var cells: [UInt8] = []
    cells.reserveCapacity(3 * side * side)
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
        for channel in 0..<3 { cells.append(UInt8(clamping: Int(sum[channel].rounded()))) }
      }
    }
    self.cells = cells
    blocks = Self.blocks(of: cells)
    checksum = fnv1a(image.pixels)
    let colors = stride(from: 0, to: cells.count, by: 3).map {
      SIMD3<Float>(SIMD3(cells[$0], cells[$0 + 1], cells[$0 + 2]))
    }
    let mean = colors.reduce(.zero, +) / Float(colors.count)
    let squares = colors.reduce(0) { $0 + (($1 - mean) * ($1 - mean)).sum() }
    outline = ThumbnailOutline(
      means: mean, contrast: (squares / Float(cells.count)).squareRoot(),
      blocks: blocks.map { $0[0] })
    sharpness = Self.sharpness(of: image)
    wideness = Float(image.width - image.height) / Float(image.width + image.height)
  }

  private static func blocks(of cells: [UInt8]) -> [SIMD8<Float>] {
    func block(ofIndex index: Int) -> Int { index / 3 / side / 4 * 4 + index / 3 % side / 4 }
    var sums = SIMD16<Int32>.zero
    for (index, cell) in cells.enumerated() { sums[block(ofIndex: index)] &+= Int32(cell) }
    // A symmetry moves whole blocks, so one cell of each tells where it comes from.
    return (0..<16).map { place in
      let corner = 3 * 4 * (place / 4 * side + place % 4)
      var moved = SIMD8<Float>.zero
      for (lane, sources) in symmetries.enumerated() {
        moved[lane] = Float(sums[block(ofIndex: sources[corner])])
      }
      return moved / Float(cells.count / 16)
    }
  }

  /// Compares the green channel's differences over a short distance with those over four times that
  /// distance.
  private static func sharpness(of image: Image) -> Float {
    let step = max(1, image.width / 160)
    let pixels = image.pixels
    var nearSquares: Float = 0
    var farSquares: Float = 0
    for place in stride(from: 1, to: pixels.count - 12 * step, by: 3 * step) {
      let near = Float(pixels[place + 3 * step]) - Float(pixels[place])
      let far = Float(pixels[place + 12 * step]) - Float(pixels[place])
      nearSquares += near * near
      farSquares += far * far
    }
    return (nearSquares / max(1, farSquares)).squareRoot()
  }

  /// Whether the cells are nearly equal under one of the symmetries: as they are, or apart from
  /// exposure and color cast.
  func resembles(_ other: Thumbnail) -> Bool {
    outline.resembles(other.outline) { gain, offset, most, mean in
      isClose(to: other, gain: gain, offset: offset, most: most, mean: mean)
    }
  }

  /// Whether, under one of the symmetries, these cells differ from `gain * other + offset` by at
  /// most `most` each, and by at most `mean` on average.
  private func isClose(
    to other: Thumbnail, gain: Float, offset: SIMD3<Float>, most: Float, mean: Float
  ) -> Bool {
    // Blocks differ no more than their cells do on average.
    let brightness = offset.sum() / 3
    var coarseSums = SIMD8<Float>.zero
    for place in 0..<16 {
      let coarse = (blocks[place][0] - brightness) - gain * other.blocks[place]
      coarseSums += coarse.replacing(with: -coarse, where: coarse .< 0)
    }
    if all(coarseSums .> 16 * mean) { return false }

    return coarseSums.indices.contains { symmetry in
      if coarseSums[symmetry] > 16 * mean { return false }
      var sum: Float = 0
      for (index, source) in Self.symmetries[symmetry].enumerated() {
        let expected = gain * Float(other.cells[source]) + offset[index % 3]
        let distance = abs(Float(cells[index]) - expected)
        if distance > most { return false }
        sum += distance
      }
      return sum <= mean * Float(cells.count)
    }
  }

  /// The cosine similarity of the differences between neighboring cells: about 0 for unrelated
  /// images, and above 0.6 for most consecutive frames.
  package func edgeSimilarity(to other: Thumbnail) -> Float {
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
