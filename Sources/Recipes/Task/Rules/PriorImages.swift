import ComdBasics
public import ComdFormats

/// How many images `Choices.prior(from:)` averages over.
public let priorImageCount = 16

/// A generated image that shows nothing; the same for a given number on every machine.
///
/// A model reads something into each kind, such as balls into discs, so the kinds are mixed.
public func priorImage(_ number: Int) -> Image {
  var painter = Painter(random: SeededRandom(seed: UInt64(number), "calibration image"))
  let values =
    switch number % 8 {
    case 0...2: painter.discs()
    case 3...5: painter.clouds()
    case 6: painter.plain()
    default: painter.noise()
    }
  return Image(width: side, height: side, pixels: values.map { UInt8(clamping: $0) })
}

private let side = 256

/// Each method returns (side, side, 3) values around 0 to 255.
private struct Painter {
  var random: SeededRandom

  private mutating func color() -> [Int] {
    let gray = 32 + random.below(192)
    return (0..<3).map { _ in gray + random.below(97) - 48 }
  }

  mutating func plain() -> [Int] { Array(repeatElement(color(), count: side * side).joined()) }

  mutating func noise() -> [Int] { (0..<3 * side * side).map { _ in random.below(256) } }

  /// Overlapping discs whose radii follow a power law, which have a photograph's statistics.
  /// - Source: the dead leaves model, Lee, Mumford and Huang 2001.
  mutating func discs() -> [Int] {
    let palette = (0..<6).map { _ in color() }
    var values = plain()
    for _ in 0..<1_500 {
      let radius = min(side / 2, Int(5 / (1 - random.unit()).squareRoot()))
      let x = random.below(side)
      let y = random.below(side)
      let shade = random.below(49) - 24
      let paint = palette[random.below(palette.count)]
      for row in max(0, y - radius)...min(side - 1, y + radius) {
        for column in max(0, x - radius)...min(side - 1, x + radius)
        where (row - y) * (row - y) + (column - x) * (column - x) <= radius * radius {
          for channel in 0..<3 {
            values[3 * (row * side + column) + channel] = paint[channel] + shade
          }
        }
      }
    }
    return values
  }

  /// Pink noise: random grids of all scales, interpolated bilinearly and added.
  mutating func clouds() -> [Int] {
    var values = [Int](repeating: 128, count: 3 * side * side)
    for (cell, weight) in zip([128, 64, 32, 16, 8, 4, 2, 1], [70, 56, 45, 36, 29, 23, 18, 10]) {
      let points = side / cell + 1
      let grid = (0..<points * points).flatMap { _ in color() }
      let steps = (0..<side).map { $0.quotientAndRemainder(dividingBy: cell) }
      for index in values.indices {
        let (row, down) = steps[index / 3 / side]
        let (column, right) = steps[index / 3 % side]
        let corner = 3 * (row * points + column) + index % 3
        func across(_ start: Int) -> Int { grid[start] * (cell - right) + grid[start + 3] * right }
        let upper = across(corner)
        let lower = across(corner + 3 * points)
        let value = (upper * (cell - down) + lower * down) / (cell * cell)
        values[index] += (value - 128) * weight / 100
      }
    }
    return values
  }
}
