public import ComdFormats
public import ComdKernels

/// A model's vision tower and projector: pixels in, image tokens out.
///
/// Use an instance from one thread only.
public struct ImageEmbedder {
  private let tower: VisionTower
  private let projector: Projector

  /// Nil for a model without a vision tower.
  public init?(_ model: Model, on compute: Compute) {
    let arena = Arena()
    let compute = compute.with(matmul: model.matmulFormat)
    guard let tower = VisionTower(model, isPacked: true, compute: compute, arena: arena),
      let projector = Projector(model, isPacked: true, compute: compute, arena: arena)
    else { return nil }
    self.tower = tower
    self.projector = projector
  }

  /// - Returns: (levels, image tokens, the language model's hidden size), without marker tokens.
  /// - Throws: `InputError` if the image has a size that the model does not take.
  public func tokens(of image: PixelValues) throws -> FloatBuffer {
    let grid = try projector.vlm.grid(of: image)
    let count = projector.vlm.featureCount(of: grid)
    let projected = FloatBuffer(zeros: projector.levels * count * projector.outputs)
    tower.arena.scope {
      let state = tower.forward([image], grids: [grid], keepsLayers: false)
      _ = projector.forward(projector.selectFeatures(state), into: projected)
    }
    return projected
  }
}
