extension Image {
  /// The image without its blank margins, as around a receipt on a scanner's page. It is unchanged
  /// unless they are at least half of it.
  ///
  /// Ink is what differs from the median color by more than 32 in a channel. The outermost 0.5 % of
  /// it on each side counts as specks, and a sixteenth of the rest's extent is kept as a border,
  /// or 1/32 of the image's if that is more, so that a thin line does not become a sliver.
  public func trimmed() -> Image {
    var histogram = [Int](repeating: 0, count: 3 * 256)
    for (index, value) in pixels.enumerated() { histogram[index % 3 * 256 + Int(value)] += 1 }
    let median = (0..<3).map { channel in
      sums(histogram[256 * channel..<256 * channel + 256]).count { 2 * $0 < width * height }
    }
    var ink = [[Int](repeating: 0, count: width), [Int](repeating: 0, count: height)]
    for pixel in 0..<width * height
    where (0..<3).contains(where: { abs(Int(pixels[3 * pixel + $0]) - median[$0]) > 32 }) {
      ink[0][pixel % width] += 1
      ink[1][pixel / width] += 1
    }
    guard ink[0].contains(where: { $0 > 0 }) else { return self }
    let x = extent(of: ink[0])
    let y = extent(of: ink[1])
    if 2 * x.count * y.count > width * height { return self }
    return region(top: y.lowerBound, left: x.lowerBound, .init(height: y.count, width: x.count))
  }
}

private func sums(_ counts: some Sequence<Int>) -> [Int] {
  counts.reduce(into: []) { $0.append(($0.last ?? 0) + $1) }
}

/// The columns or rows to keep, from the pixels of ink in each.
private func extent(of ink: [Int]) -> Range<Int> {
  let sums = sums(ink)
  let total = sums[sums.count - 1]
  let specks = total / 200
  let start = sums.count { $0 <= specks }
  let end = sums.count { $0 < total - specks } + 1
  let border = max((end - start) / 16, ink.count / 32)
  return max(0, start - border)..<min(ink.count, end + border)
}
