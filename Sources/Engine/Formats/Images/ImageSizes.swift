extension ImageProcessor.Resize {
  /// The size that an image gets, rounded as in `transformers`.
  func size(of image: ImageProcessor.Size) -> ImageProcessor.Size {
    let short = min(image.width, image.height)
    let long = max(image.width, image.height)
    switch self {
    case .none: return image
    case .exact(let size): return size
    case .shortestEdge(let edge):
      return image.oriented(short: edge, long: Int(Double(edge * long) / Double(short)))
    case .longestEdge(let edge):
      let other = image.shortEdge(forLong: edge)
      return image.oriented(short: max(1, other + other % 2), long: edge)
    case .area(let pixels, let patch, let merge):
      // `smart_resize` refuses an image that is 200 times as long as wide. Here it is squeezed.
      let edges = [Double(short), Double(min(long, 200 * short))]
      let unit = Double(patch * merge)
      let area = edges[0] * edges[1]
      let least = Double(pixels.lowerBound)
      let most = Double(pixels.upperBound)
      var units = edges.map { ($0 / unit).rounded(.toNearestOrEven) }
      let rounded = units[0] * units[1] * unit * unit
      if rounded > most {
        units = edges.map { max(1, ($0 / (area / most).squareRoot() / unit).rounded(.down)) }
      } else if rounded < least {
        units = edges.map { ($0 * (least / area).squareRoot() / unit).rounded(.up) }
      }
      return image.oriented(short: Int(units[0] * unit), long: Int(units[1] * unit))
    }
  }
}

extension ImageProcessor.Size {
  fileprivate var ratio: Double { Double(width) / Double(height) }

  /// A size that is upright if this one is.
  fileprivate func oriented(short: Int, long: Int) -> Self {
    width >= height ? Self(height: short, width: long) : Self(height: long, width: short)
  }

  fileprivate func shortEdge(forLong edge: Int) -> Int {
    Int(width >= height ? Double(edge) / ratio : Double(edge) * ratio)
  }
}

/// How an image is stretched over a grid of square tiles with an `edge` in pixels.
public enum TileRule: Hashable, Sendable {
  /// One tile.
  case whole(edge: Int)
  /// The smallest grid that covers the image.
  case covering(edge: Int)
  /// Of all grids with a tile count in this range, the one with the closest aspect ratio.
  case closestRatio(edge: Int, tiles: ClosedRange<Int>)

  var edge: Int {
    switch self {
    case .whole(let edge), .covering(let edge), .closestRatio(let edge, _): edge
    }
  }

  /// The numbers of tiles down and across.
  func grid(of image: ImageProcessor.Size) -> ImageProcessor.Size {
    switch self {
    case .whole: return ImageProcessor.Size(height: 1, width: 1)
    case .covering:
      let long = (max(image.height, image.width) + edge - 1) / edge
      let short = (image.shortEdge(forLong: long * edge) + edge - 1) / edge
      return image.oriented(short: max(1, short), long: long)
    case .closestRatio(_, let tiles):
      let grids = tiles.flatMap { count in
        (1...count).filter { count % $0 == 0 }
          .map { ImageProcessor.Size(height: count / $0, width: $0) }
      }
      // Among equals the larger one wins, if the image fills more than half of it.
      return grids.reduce(grids[0]) { best, grid in
        let old = abs(image.ratio - best.ratio)
        let new = abs(image.ratio - grid.ratio)
        let isFilled = 2 * image.height * image.width > edge * edge * grid.height * grid.width
        return new < old || new == old && isFilled ? grid : best
      }
    }
  }

  /// The tiles, then the whole image; `grid` as `PixelValues.tileGrid`.
  func tiles(
    of image: Image, _ filter: ResampleFilter
  ) -> (tiles: [Image], grid: ImageProcessor.Size?) {
    let grid = grid(of: ImageProcessor.Size(height: image.height, width: image.width))
    let stretched = image.resized(width: grid.width * edge, height: grid.height * edge, filter)
    if grid.height * grid.width == 1 { return ([stretched], nil) }
    let tiles = (0..<grid.height * grid.width).map { tile in
      stretched.region(
        top: tile / grid.width * edge, left: tile % grid.width * edge,
        ImageProcessor.Size(height: edge, width: edge))
    }
    let whole = if case .covering = self { stretched } else { image }
    return (tiles + [whole.resized(width: edge, height: edge, filter)], grid)
  }
}

extension ImageProcessor {
  /// The most tiles of an image by `tileRule`, with the whole image.
  var tilesMax: Int {
    if case .closestRatio(_, let tiles) = tileRule, tiles.upperBound > 1 {
      return tiles.upperBound + 1
    }
    return output(for: Size(height: 1, width: 1)).tiles
  }

  /// The tiles along the longer side of a padded image; nil if this processor cannot pad, because
  /// it follows the aspect ratio by itself.
  public var paddedTiles: Int? {
    switch (resize, tileRule) {
    case (.longestEdge(let longest), .covering(let edge)): (longest + edge - 1) / edge
    case (_, .closestRatio(_, let tiles)): tiles.upperBound == 1 ? 1 : nil
    case (.area, _), (.none, nil): nil
    case _: resolutions == nil ? 1 : nil
    }
  }

  /// A longer image is scaled down to this many pixels before it is padded, to bound the memory.
  public static let paddedSideMax = 4_096

  private func sizeBeforePadding(_ image: Size) -> Size {
    let short = min(image.width, image.height)
    let long = max(image.width, image.height)
    guard pads, long > Self.paddedSideMax else { return image }
    return image.oriented(
      short: max(1, short * Self.paddedSideMax / long), long: Self.paddedSideMax)
  }

  /// The image at its `paddedSize`.
  public func padded(_ image: Image) -> Image {
    let size = sizeBeforePadding(Size(height: image.height, width: image.width))
    return image.resized(width: size.width, height: size.height, .bicubic)
      .padded(to: paddedSize(of: size))
  }

  /// With `pads`, the smallest grid of square cells that has `paddedTiles` along the longer side,
  /// and covers the image. Otherwise the image's own size.
  public func paddedSize(of image: Size) -> Size {
    guard pads, let tiles = paddedTiles else { return image }
    let image = sizeBeforePadding(image)
    let cell = (max(image.width, image.height) + tiles - 1) / tiles
    let short = (min(image.width, image.height) + cell - 1) / cell
    return image.oriented(short: short * cell, long: tiles * cell)
  }

  /// How many tiles an image of this size becomes, with the whole image, and their size.
  public func output(for image: Size) -> (tiles: Int, size: Size) {
    let image = paddedSize(of: image)
    if let resolutions, let crop {
      let best = image.best(of: resolutions)
      return (1 + best.height / crop.height * (best.width / crop.width), crop)
    }
    let resized = resize.size(of: image)
    guard let tileRule else { return (1, crop ?? resized) }
    let grid = tileRule.grid(of: resized)
    let count = grid.height * grid.width
    return (count > 1 ? count + 1 : 1, Size(height: tileRule.edge, width: tileRule.edge))
  }

  /// The same processor for images of at most `side` × `side` pixels, or one tile if that is
  /// larger. Nil if the model fixes the size of its images.
  public func limited(toSide side: Int) -> ImageProcessor? {
    var limited = self
    switch (resize, tileRule) {
    case (.area(let pixels, let patch, let merge), _):
      limited.resize = .area(pixels.clamped(to: 1...side * side), patch: patch, merge: merge)
    case (.longestEdge(let longest), let rule?):
      limited.resize = .longestEdge(min(longest, max(1, side / rule.edge) * rule.edge))
    case (_, .closestRatio(let edge, let tiles)):
      let most = max(1, side * side / (edge * edge))
      limited.tileRule = .closestRatio(edge: edge, tiles: tiles.clamped(to: 1...most))
    case _: return nil
    }
    return limited
  }

  /// The same processor for square images of `side` pixels: it crops their center, or stretches
  /// them, as its kind does.
  public func square(side: Int) -> ImageProcessor {
    var processor = self
    let square = Size(height: side, width: side)
    processor.resize = kind.crops ? .shortestEdge(side) : .exact(square)
    processor.crop = kind.crops ? square : nil
    return processor
  }
}
