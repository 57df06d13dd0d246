package import ComdFormats

/// The grid of patches of an image or tile.
struct PatchGrid: Hashable {
  let rows: Int
  let columns: Int
  var count: Int { rows * columns }

  /// The indices of all patches, square by square; squares and their patches are row-major.
  func inSquares(of side: Int) -> [Int] {
    (0..<count).map { index in
      let (square, patch) = index.quotientAndRemainder(dividingBy: side * side)
      let (line, column) = square.quotientAndRemainder(dividingBy: columns / side)
      return (line * side + patch / side) * columns + column * side + patch % side
    }
  }
}

/// The patch and tile layout of an image in the vision tower.
package struct ImageGrid: Hashable, Sendable {
  /// The patches of the image, or of each of its tiles.
  let patches: PatchGrid
  /// How many tiles the tower computes for the image.
  let tileCount: Int
  /// With `VisionLanguageConfig.resolutions`; the whole image comes first, as an additional tile.
  var tiled: TiledFeatures?
}

/// The token layout of an image in the language model's input.
package struct ImageLayout: Hashable, Sendable {
  package enum Run: Hashable, Sendable {
    /// Some of the image's features.
    case features(Range<Int>)
    /// The projector's newline embedding.
    case newline
    /// One of `ImageMarkers`.
    case token(Int32)

    package var rows: Int { if case .features(let range) = self { range.count } else { 1 } }
  }

  /// With M-RoPE, the number of features in a row of the image; otherwise nil.
  var lineLength: Int?
  /// The tokens of a run attend to each other bidirectionally.
  var isBidirectional = false
  package private(set) var runs: [Run] = []
  private(set) var features = 0
  package private(set) var rows = 0

  mutating func append(_ run: Run) {
    runs.append(run)
    rows += run.rows
  }

  mutating func append(features count: Int) {
    append(.features(features..<features + count))
    features += count
  }
}

extension Model {
  /// An image's layout in the tower and the language model. Without a tokenizer, it has no markers.
  package func arrange(_ pixels: PixelValues) throws(InputError) -> (
    grid: ImageGrid, layout: ImageLayout
  ) {
    guard let vlm else { throw .cannotSee }
    let grid = try vlm.grid(of: pixels)
    var layout = ImageLayout(isBidirectional: vlm.traits.isBidirectionalInImages)
    if text.ropeSections != nil {
      layout.lineLength = grid.patches.columns / vlm.projector.mergeSide
    }
    let markers = (vlm.traits.markers ?? .around("", ""))
      .texts(pixels.tileGrid?.height ?? 0, pixels.tileGrid?.width ?? 0)
    for (index, marker) in markers.enumerated() {
      if index > 0 { layout.append(features: vlm.featuresPerTile(grid)) }
      for token in tokenizer?.encodeMarkup(marker) ?? [] {
        try check([.token(token)], images: 0)
        layout.append(.token(token))
      }
    }
    guard let tiled = grid.tiled else { return (grid, layout) }
    for _ in tiled.lines {
      layout.append(features: tiled.columns.count)
      layout.append(.newline)
    }
    return (grid, layout)
  }
}

extension VisionConfig {
  /// An image's layout in the tower; throws if the tower does not take its size.
  func grid(of pixels: PixelValues) throws(InputError) -> ImageGrid {
    let patches = PatchGrid(rows: pixels.height / patchSize, columns: pixels.width / patchSize)
    guard pixels.channels == channelCount, patches.count > 0,
      traits.takesAnySize || isNative(pixels)
    else { throw sizeError(pixels) }
    return ImageGrid(patches: patches, tileCount: pixels.tileCount)
  }

  fileprivate func isNative(_ pixels: PixelValues) -> Bool {
    pixels.height == imageSize && pixels.width == imageSize
  }

  fileprivate func sizeError(_ pixels: PixelValues) -> InputError {
    .imageSize(
      channels: pixels.channels, height: pixels.height, width: pixels.width, expected: imageSize)
  }
}

extension VisionLanguageConfig {
  /// An image's layout in the tower; throws if it does not fit the tower and the projector.
  func grid(of pixels: PixelValues) throws(InputError) -> ImageGrid {
    var grid = try tower.grid(of: pixels)
    guard resolutions == nil || tower.isNative(pixels),
      grid.patches.rows % projector.mergeSide == 0, grid.patches.columns % projector.mergeSide == 0
    else { throw tower.sizeError(pixels) }
    var tiles = pixels.tileGrid.map { $0.height * $0.width } ?? 0
    if let resolutions {
      guard let size = pixels.imageSize else {
        throw .imageTiles(found: pixels.tileCount, expected: nil)
      }
      let tiled = TiledFeatures(
        image: size, resolution: size.best(of: resolutions), tile: tower.imageSize,
        side: grid.patches.rows)
      grid.tiled = tiled
      tiles = tiled.tileRows * tiled.tileColumns
    }
    guard pixels.tileCount == 1 + tiles else {
      throw .imageTiles(found: pixels.tileCount, expected: 1 + tiles)
    }
    return grid
  }

  fileprivate func featuresPerTile(_ grid: ImageGrid) -> Int {
    tower.featureCount(patches: grid.patches.count, featureSelection) / patchesPerFeature
  }

  func featureCount(of grid: ImageGrid) -> Int { featureRows(of: grid).count / patchesPerFeature }

  /// The positions in the tower's output that are features, in the order of the language model's
  /// input; the patches of one feature are adjacent. The image starts at position 0.
  func featureRows(of grid: ImageGrid) -> [Int] {
    let rows = tower.traits.classRows + grid.patches.count
    let first = rows - tower.featureCount(patches: grid.patches.count, featureSelection)
    guard let tiled = grid.tiled else {
      let inTile =
        projector.mergeSide == 1
        ? Array(first..<rows) : grid.patches.inSquares(of: projector.mergeSide).map { first + $0 }
      return (0..<grid.tileCount).flatMap { tile in inTile.map { tile * rows + $0 } }
    }
    let side = grid.patches.rows
    let inTiles = tiled.lines.flatMap { line in
      tiled.columns.map { column in
        let tile = 1 + line / side * tiled.tileColumns + column / side
        return tile * rows + first + line % side * side + column % side
      }
    }
    return Array(first..<rows) + inTiles
  }
}
