public import ComdFormats

/// Whether an image shows anything but one color.
public enum ImageFill: Hashable, Sendable {
  case varied
  case solid(red: Int, green: Int, blue: Int)

  /// Noise and compression make the levels of a solid image differ by up to this much.
  private static let tolerance = 6

  /// Every pixel counts, so a page with a single word is varied.
  public init(_ image: Image) {
    let pixels = image.pixels
    var darkest = SIMD3<UInt8>(repeating: 255)
    var brightest = SIMD3<UInt8>.zero
    for start in stride(from: 0, to: pixels.count, by: 3) {
      let color = SIMD3(pixels[start], pixels[start + 1], pixels[start + 2])
      darkest = pointwiseMin(darkest, color)
      brightest = pointwiseMax(brightest, color)
      if Int((brightest &- darkest).max()) > Self.tolerance {
        self = .varied
        return
      }
    }
    self = .solid(red: Int(darkest.x), green: Int(darkest.y), blue: Int(darkest.z))
  }

  /// The positions of the images in a sample that show nothing: those that are solid black or
  /// white, and the other solid ones if nearly all of those have one color. Swatches of different
  /// colors are not blank, because their color may be what a task is about.
  public static func blankIndices(in fills: [ImageFill]) -> [Int] {
    let colored = fills.filter { $0 != .varied && !$0.isBlackOrWhite }
    return fills.indices.filter { index in
      let fill = fills[index]
      if fill == .varied { return false }
      return fill.isBlackOrWhite || 10 * colored.count(where: fill.resembles) >= 9 * colored.count
    }
  }

  private var levels: [Int] {
    switch self {
    case .varied: []
    case .solid(let red, let green, let blue): [red, green, blue]
    }
  }

  private var isBlackOrWhite: Bool {
    levels.allSatisfy { $0 < 16 } || levels.allSatisfy { $0 >= 240 }
  }

  private func resembles(_ other: ImageFill) -> Bool {
    zip(levels, other.levels).allSatisfy { abs($0 - $1) <= Self.tolerance }
  }
}
