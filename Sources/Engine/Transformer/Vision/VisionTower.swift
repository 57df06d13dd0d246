import ComdBasics
import ComdFormats
import ComdKernels

/// Which outputs of a vision encoder the rest of a model reads.
struct TowerOutputs {
  /// How many layers run.
  let layers: Int
  /// Whether the last of them is followed by the encoder's final norm, if it has one.
  let isNormed: Bool
  /// Further layers whose outputs are read, ascending.
  let intermediate: [Int]

  var levels: Int { 1 + intermediate.count }
}

extension ModelConfig {
  /// A standalone encoder runs whole; other models read their feature layers. Nil for a text-only
  /// model.
  var towerOutputs: TowerOutputs? {
    if let classifier {
      return TowerOutputs(
        layers: classifier.encoder.layerCount, isNormed: false,
        intermediate: classifier.featureLayers.dropLast().map { $0 - 1 })
    }
    guard let vlm else {
      return tower.map { TowerOutputs(layers: $0.layerCount, isNormed: true, intermediate: []) }
    }
    return TowerOutputs(
      layers: vlm.visionLayersUsed, isNormed: vlm.traits.normsTowerOutput,
      intermediate: vlm.deepstackLayers)
  }
}

/// The forward and backward pass of a vision encoder, up to the last layer whose output is read.
///
/// Use an instance from one thread only: its arena is not synchronised.
struct VisionTower: TransformerEncoder {
  let config: VisionConfig
  let outputs: TowerOutputs
  let weights: VisionTensors<FloatBuffer>
  let compute: Compute
  let arena: Arena
  let cached: CachedTower?
  /// This is false for a classifier. Beside an attention sink, the other weights of its early
  /// layers would be rounded to 0, and its few tokens gain little.
  let allowsInt8Attention: Bool

  /// Returns nil for a text-only model.
  /// - Parameter isPacked: as for `Decoder`.
  init?(_ model: Model, isPacked: Bool, compute: Compute, arena: Arena) {
    guard let config = model.config.tower, let outputs = model.config.towerOutputs,
      let tensors = model.visionTensors()
    else { return nil }
    self.config = config
    self.outputs = outputs
    cached = model.cachedTower
    allowsInt8Attention = model.config.classifier == nil
    let compute = compute.with(matmul: model.frozenTower?.matmulFormat ?? compute.matmulFormat)
    let coded = model.frozenTower?.coded ?? model.coded
    weights =
      isPacked || !coded.isEmpty
      ? tensors.packed(layersUsed: outputs.layers, Packing(coded: coded, compute: compute))
      : tensors
    self.compute = compute
    self.arena = arena
  }

  var side: Int { config.imageSize / config.patchSize }
  var outputNorm: NormTensors<FloatBuffer>? { outputs.isNormed ? weights.outputNorm : nil }
  var pixelColumns: Int {
    config.channelCount * config.traits.frames * config.patchSize * config.patchSize
  }

  /// The tower's tokens for an image or tile: the patches, and the class token if there is one.
  func rows(_ grid: PatchGrid) -> Int { config.traits.classRows + grid.count }
}

/// The activations of one vision layer that are saved for the backward pass; all in the arena.
struct VisionLayerState {
  /// (T, hiddenSize) each; `logSumExp` (T, heads).
  let input, query, key, value, attentionValues, logSumExp: FloatBuffer
  /// (T, hiddenSize), the output of attention, before LayerScale.
  let attentionOutput: FloatBuffer
  let attentionResidual: FloatBuffer
  /// (T, intermediate), before the activation.
  let hidden: FloatBuffer
  /// (T, hiddenSize), the output of the feed-forward, before LayerScale.
  let feedForwardOutput: FloatBuffer
}

/// The tower's output for a batch of images, and its saved activations; all in the arena.
struct VisionState {
  let grids: [ImageGrid]
  /// (levels, T, hiddenSize): the output of the last layer that runs, then those of
  /// `TowerOutputs.intermediate`. Each tile begins with its class token.
  let output: FloatBuffer
  /// The activations for the backward pass, or nil if the layers were not kept.
  let kept: Kept?

  struct Kept {
    /// (patches of all images, pixelColumns).
    let unfolded: FloatBuffer
    /// (T, hiddenSize), before the input norm.
    let embedded: FloatBuffer
    let layers: [VisionLayerState]
    /// (T, hiddenSize), before the last norm.
    let last: FloatBuffer
  }

  /// The patch grids of the tiles of all images, in order.
  var tiles: [PatchGrid] {
    grids.flatMap { Array(repeating: $0.patches, count: $0.tileCount) }
  }
}

extension VisionTower {
  /// Runs the tower over several images at once; no image affects the result of another.
  ///
  /// - Parameter keepsLayers: keep what a backward pass needs in the arena. Otherwise a few tiles
  ///   run at a time, and layers reuse the memory of two.
  /// - Precondition: `grids` are the results of `grid(of:)` for the images.
  func forward(
    _ images: [PixelValues], grids: [ImageGrid], keepsLayers: Bool
  ) -> VisionState {
    precondition(images.count == grids.count, "a grid for each image expected")
    var tiles = zip(images, grids).flatMap { image, grid in
      (0..<grid.tileCount).map { Tile(image: image, index: $0, grid: grid.patches) }
    }[...]
    let output = arena.floats(outputs.levels * tiles.reduce(0) { $0 + rows($1.grid) } * columns)
    let levels = output.split(into: outputs.levels)
    if keepsLayers {
      return VisionState(
        grids: grids, output: output, kept: forward(tiles, into: levels, keepsLayers: true))
    }
    var start = 0
    while let first = tiles.first {
      let some = tiles.prefix(max(1, Self.frozenRows / rows(first.grid))).prefix {
        $0.grid == first.grid
      }
      let end = start + some.count * rows(first.grid) * columns
      arena.scope { _ = forward(some, into: levels.map { $0[start..<end] }, keepsLayers: false) }
      tiles = tiles.dropFirst(some.count)
      start = end
    }
    return VisionState(grids: grids, output: output, kept: nil)
  }

  /// The tokens that a frozen tower computes at a time, unless one tile has more.
  static let frozenRows = 2_048

  private struct Tile {
    let image: PixelValues
    let index: Int
    let grid: PatchGrid
  }

  /// - Parameter levels: (T, hiddenSize) each, overwritten.
  private func forward(
    _ tiles: ArraySlice<Tile>, into levels: [FloatBuffer], keepsLayers: Bool
  ) -> VisionState.Kept {
    let unfolded = arena.floats(tiles.reduce(0) { $0 + $1.grid.count } * pixelColumns)
    let embedded = arena.floats(levels[0].count)
    embed(tiles, unfolded: unfolded, into: embedded)
    var current = applyingInputNorm(to: embedded)
    let layout = AttentionLayout.full(tiles.map { rows($0.grid) })
    let rotary = rotary(tiles.map(\.grid))
    var states: [VisionLayerState] = []
    var spare = keepsLayers ? current : arena.floats(embedded.count)
    for (index, layer) in weights.layers[..<outputs.layers].enumerated() {
      if keepsLayers {
        let next = arena.floats(embedded.count)
        states.append(forward(layer, current, into: next, layout, rotary, isKept: true))
        current = next
      } else {
        arena.scope { _ = forward(layer, current, into: spare, layout, rotary, isKept: false) }
        swap(&current, &spare)
      }
      if let level = outputs.intermediate.firstIndex(of: index) {
        levels[1 + level].copy(from: current)
      }
    }
    if let outputNorm {
      norm(outputNorm, current, into: levels[0])
    } else {
      levels[0].copy(from: current)
    }
    return VisionState.Kept(unfolded: unfolded, embedded: embedded, layers: states, last: current)
  }

  /// The input of the first layer, for images of one tile each: (T, hiddenSize), in the arena.
  func inputTokens(of images: [PixelValues], grid: PatchGrid) -> FloatBuffer {
    let tiles = images.map { Tile(image: $0, index: 0, grid: grid) }
    let embedded = arena.floats(images.count * rows(grid) * columns)
    arena.scope {
      let unfolded = arena.floats(images.count * grid.count * pixelColumns)
      embed(tiles[...], unfolded: unfolded, into: embedded)
    }
    return applyingInputNorm(to: embedded)
  }

  private func applyingInputNorm(to embedded: FloatBuffer) -> FloatBuffer {
    guard let inputNorm = weights.inputNorm else { return embedded }
    let normed = arena.floats(embedded.count)
    norm(inputNorm, embedded, into: normed)
    return normed
  }

  /// 2D RoPE: half of the frequencies encode the patch's row, half its column.
  func rotary(_ tiles: [PatchGrid]) -> RotaryTable? {
    guard let base = config.traits.ropeBase else { return nil }
    let longest = tiles.map { max($0.rows, $0.columns) }.max() ?? 0
    let axis = RotaryTable(headSize: shape.headSize / 2, base: base, positions: longest)
    let places = tiles.flatMap { grid in
      (0..<grid.count).map { (line: $0 / grid.columns, column: $0 % grid.columns) }
    }
    let pairs = shape.headSize / 4
    return RotaryTable(from: axis, headSize: shape.headSize, rows: places.count) { row, pair in
      (pair < pairs ? places[row].line : places[row].column, pair % pairs)
    }
  }

  /// Embeds class token and patches, and adds their positions.
  private func embed(_ tiles: ArraySlice<Tile>, unfolded: FloatBuffer, into x: FloatBuffer) {
    arena.scope {
      var patch = 0
      for tile in tiles {
        let image = tile.image
        let frames = config.traits.frames
        let plane = image.height * image.width
        let planes = arena.floats(image.channels * frames * plane)
        for (index, target) in planes.split(into: image.channels * frames).enumerated() {
          let start = (tile.index * image.channels + index / frames) * plane
          target.copy(from: Array(image.values[start..<start + plane]))
        }
        unfoldPatches(
          into: unfolded.rows(patch..<patch + tile.grid.count, of: pixelColumns),
          planes, channels: image.channels * frames, height: image.height, width: image.width,
          patch: config.patchSize)
        patch += tile.grid.count
      }
      let patches = arena.floats(patch * columns)
      weights.patches.apply(unfolded, into: patches, rows: patch, on: compute)
      var row = 0
      var first = 0
      for grid in tiles.map(\.grid) {
        let image = x[row * columns..<(row + rows(grid)) * columns]
        if let classEmbedding = weights.classEmbedding {
          image[0..<columns].copy(from: classEmbedding)
        }
        let end = first + grid.count
        image[config.traits.classRows * columns..<image.count]
          .copy(from: patches[first * columns..<end * columns])
        let positions = arena.floats(image.count)
        table(grid).resize(into: positions, weights.positions, columns: columns, on: compute)
        add(into: image, positions, on: compute)
        first = end
        row += rows(grid)
      }
    }
  }

  func table(_ grid: PatchGrid) -> PositionTable {
    PositionTable(
      side: side, gridRows: grid.rows, gridColumns: grid.columns,
      classRows: config.traits.classRows, isLinear: config.traits.interpolatesLinearly)
  }
}
