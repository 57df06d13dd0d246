/// Which features of a tiled image the language model reads (AnyRes).
///
/// The features of all tiles form one grid, arranged like the tiles. Rows and columns that contain
/// only padding are dropped.
/// - Source: transformers, `modeling_llava_next.unpad_image`.
public struct TiledFeatures: Hashable, Sendable {
  /// Numbers of tiles, vertically and horizontally.
  public let tileRows, tileColumns: Int
  /// What is kept of `tileRows · side` lines and `tileColumns · side` columns.
  public let lines, columns: Range<Int>

  /// - Parameters:
  ///   - image: the size of the original image.
  ///   - resolution: the size into which it was fitted, in whole tiles.
  ///   - tile: edge of a tile in pixels.
  ///   - side: patches along the edge of a tile.
  public init(
    image: ImageProcessor.Size, resolution: ImageProcessor.Size, tile: Int, side: Int
  ) {
    tileRows = resolution.height / tile
    tileColumns = resolution.width / tile
    let down = tileRows * side
    let across = tileColumns * side
    let height = Double(image.height)
    let width = Double(image.width)
    if width / height > Double(across) / Double(down) {
      lines = middle(of: down, filled: height * (Double(across) / width))
      columns = 0..<across
    } else {
      lines = 0..<down
      columns = middle(of: across, filled: width * (Double(down) / height))
    }
  }
}

/// What is left of `count` after equal borders are removed from both ends.
private func middle(of count: Int, filled: Double) -> Range<Int> {
  // Rounded to seven decimals first, so that a tiny error does not lose a whole line.
  let border = (count - Int((filled * 1e7).rounded(.toNearestOrEven) / 1e7)) / 2
  return border..<count - border
}

extension ImageProcessor.Size {
  /// The resolution that keeps the most pixels of an image of this size and, among equals, wastes
  /// the fewest; if these are equal too, the first.
  ///
  /// - Precondition: at least one resolution.
  /// - Source: transformers, `image_processing_utils.select_best_resolution`.
  public func best(of resolutions: [ImageProcessor.Size]) -> ImageProcessor.Size {
    precondition(!resolutions.isEmpty, "at least one resolution expected")
    func kept(_ target: ImageProcessor.Size) -> Int {
      let scale = min(
        Double(target.width) / Double(width), Double(target.height) / Double(height))
      let scaled = Int(Double(width) * scale) * Int(Double(height) * scale)
      return min(scaled, width * height)
    }
    var best = resolutions[0]
    for target in resolutions.dropFirst() {
      let new = kept(target)
      let old = kept(best)
      let wastesLess = target.width * target.height < best.width * best.height
      if new > old || new == old && wastesLess { best = target }
    }
    return best
  }

  /// This size scaled to fit into `target`, with one edge equal.
  ///
  /// - Source: transformers, `image_processing_utils.get_patch_output_size`.
  func fitted(to target: ImageProcessor.Size) -> ImageProcessor.Size {
    let across = Double(target.width) / Double(width)
    let down = Double(target.height) / Double(height)
    if across < down {
      let edge = (Double(height) * across).rounded(.up)
      return ImageProcessor.Size(height: min(Int(edge), target.height), width: target.width)
    }
    let edge = (Double(width) * down).rounded(.up)
    return ImageProcessor.Size(height: target.height, width: min(Int(edge), target.width))
  }
}

extension ImageProcessor {
  /// The whole image squeezed into one tile, then the tiles of the image fitted into the best
  /// resolution, with a black border.
  func tiles(of image: Image, edge: Int, _ resolutions: [Size]) -> [Image] {
    let size = Size(height: image.height, width: image.width)
    let target = size.best(of: resolutions)
    let fitted = size.fitted(to: target)
    let resized = image.resized(width: fitted.width, height: fitted.height, filter)
    let top = (target.height - fitted.height) / 2
    let left = (target.width - fitted.width) / 2
    var tiles = [image.resized(width: edge, height: edge, filter)]
    for y in stride(from: 0, to: target.height, by: edge) {
      for x in stride(from: 0, to: target.width, by: edge) {
        tiles.append(
          resized.region(top: y - top, left: x - left, Size(height: edge, width: edge)))
      }
    }
    return tiles
  }
}
