import ComdBasics
public import ComdFormats
public import ComdKernels

/// Caches the outputs of frozen vision towers across generators and trainers. All students of a run
/// share the same tower unless it is trained, so each image is encoded once.
public protocol TowerCache: Sendable {
  /// Fills `output` from the cache, or with `compute` on a cache miss.
  ///
  /// - Parameter tower: equal only for towers whose outputs are bit-identical.
  func fill(_ output: FloatBuffer, tower: String, image: PixelValues, compute: () -> Void)

  /// A cryptographic hash of some of a tower's weights. A student comes from another worker, which
  /// could forge a plain checksum.
  func digest(of weights: [Float]) -> [UInt8]
}

/// A model's tower in a `TowerCache`.
struct CachedTower: Sendable {
  let cache: any TowerCache
  /// The tower's configuration and a hash of each of its tensors.
  let identity: String

  /// Towers with fewer operations for each byte of output are not cached. An estimate: at 100
  /// GFLOP/s and 200 MB/s, reading a byte takes as long as 500 operations.
  private static let operationsPerByteMin = 4_000.0

  /// Nil if the model has no tower, or one so small that recomputing is cheaper than caching.
  init?(_ files: ModelFiles, in cache: (any TowerCache)?) throws(FormatError) {
    guard let cache, case .visionLanguage(let vlm) = files.config else { return nil }
    let operations = vlm.tower.forwardOperations(patches: 1, layers: vlm.visionLayersUsed)
    let bytes = 4 * vlm.featureLevels * vlm.tower.hiddenSize
    guard operations >= Self.operationsPerByteMin * Double(bytes) else { return nil }
    var digests: [[UInt8]] = []
    for parameter in ParameterLayout(files.config).parameters where parameter.part == .vision {
      digests.append(cache.digest(of: try files.tensors.floats(parameter.name)))
      files.tensors.release(parameter.name)
    }
    self.cache = cache
    identity = "\(vlm.tower) \(vlm.deepstackLayers) \(digests)"
  }
}

extension VisionTower {
  /// As `forward` without keeping layers, but takes what it can from the model's `TowerCache`.
  /// With bf16 matmuls, the output is rounded to bf16, which halves the cache.
  ///
  /// - Parameter cost: accumulates the FLOPs and the cache hits.
  func frozenForward(
    _ images: [PixelValues], grids: [ImageGrid], cost: inout WorkCost
  ) -> VisionState {
    func rounded(_ images: [PixelValues], _ grids: [ImageGrid]) -> VisionState {
      let state = forward(images, grids: grids, keepsLayers: false)
      if compute.matmulFormat == .bf16 { roundToBF16(state.output, on: compute) }
      return state
    }
    guard let cached else {
      cost.operations += operations(grids)
      return rounded(images, grids)
    }
    let counts = grids.map { $0.tileCount * rows($0.patches) * columns }
    let output = arena.floats(outputs.levels * counts.reduce(0, +))
    let matrices = weights.layers.flatMap { $0.queryKeyValue + [$0.output, $0.first, $0.second] }
    let blocks = matrices.compactMap { $0.packed?.activations }.first.map { "\($0)" } ?? "floats"
    let scheme = matrices.compactMap { $0.packed?.integers }.first?.rawValue ?? blocks
    let tower = "\(cached.identity) \(compute.matmulFormat) \(scheme)"
    var start = 0
    for (index, count) in counts.enumerated() {
      arena.scope {
        let own = arena.floats(outputs.levels * count)
        cost.imagesCached += 1
        cached.cache.fill(own, tower: tower, image: images[index]) {
          own.copy(from: rounded([images[index]], [grids[index]]).output)
          cost.imagesCached -= 1
          cost.operations += operations([grids[index]])
        }
        let levels = outputs.levels
        for (level, values) in zip(output.split(into: levels), own.split(into: levels)) {
          level[start..<start + count].copy(from: values)
        }
      }
      start += count
    }
    return VisionState(grids: grids, output: output, kept: nil)
  }

  /// FLOPs of a forward pass over images.
  func operations(_ grids: [ImageGrid]) -> Double {
    grids.reduce(0) {
      $0 + Double($1.tileCount)
        * config.forwardOperations(patches: $1.patches.count, layers: outputs.layers)
    }
  }
}
