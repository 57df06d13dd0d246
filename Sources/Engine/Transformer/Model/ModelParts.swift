import Kernels

/// A model's modules: an image passes through the vision tower and the projector, and the result is
/// inserted into the decoder's input embeddings.
struct ModelParts {
  /// Tower and projector are nil for a text-only model.
  let tower: VisionTower?
  let projector: Projector?
  let decoder: Decoder

  /// - Parameters:
  ///   - trained: the trainable parts; nil for inference.
  ///   - positions: the longest expected sequence.
  /// - Precondition: the model has a decoder.
  init(
    _ model: Model, trained: TrainedParts?, positions: Int, on compute: Compute, _ arena: Arena
  ) {
    func isPacked(_ part: ParameterLayout.Part) -> Bool {
      // An inference-only model has its matrices in packed form only.
      guard let trained, model.coded.isEmpty else { return true }
      return model.layout.isPacked(part, whenTraining: trained)
    }
    tower = VisionTower(model, isPacked: isPacked(.vision), compute: compute, arena: arena)
    projector = Projector(model, isPacked: isPacked(.projector), compute: compute, arena: arena)
    decoder = Decoder(
      model, positions: positions, isPacked: isPacked(.language), compute: compute, arena: arena)
  }
}
