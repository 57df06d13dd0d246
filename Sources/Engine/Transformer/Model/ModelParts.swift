import Kernels

/// The parts of a model that compute: an image goes through tower and projector, and the result is
/// placed among the embeddings that the decoder reads.
struct ModelParts {
  /// Tower and projector are nil for a model that reads only text.
  let tower: VisionTower?
  let projector: Projector?
  let decoder: Decoder

  /// - Parameters:
  ///   - trained: parts whose weights change; nil: the model generates.
  ///   - positions: the longest expected sequence.
  init(
    _ model: Model, trained: TrainedParts?, positions: Int, on compute: Compute, _ arena: Arena
  ) {
    func isPacked(_ part: ParameterLayout.Part) -> Bool {
      // A model that was loaded to generate has its matrices in packed form only.
      guard let trained, model.coded.isEmpty else { return true }
      return model.layout.isPacked(part, whenTraining: trained)
    }
    tower = VisionTower(model, isPacked: isPacked(.vision), compute: compute, arena: arena)
    projector = Projector(model, isPacked: isPacked(.projector), compute: compute, arena: arena)
    decoder = Decoder(
      model, positions: positions, isPacked: isPacked(.language), compute: compute, arena: arena)
  }
}
