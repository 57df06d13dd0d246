import ComdKernels
public import ComdTransformer

extension Model {
  /// The same model with its own parameter vector.
  /// - Precondition: `isTrainable`.
  public func copy() -> Model {
    precondition(isTrainable, "an inference-only model cannot be copied")
    let own = FloatBuffer(zeros: parameters.count)
    own.copy(from: parameters)
    var model = Model(
      config: config, adapters: adapters, parameters: own, tokenizer: tokenizer,
      imageProcessor: imageProcessor)
    model.generationConfig = generationConfig
    return model.with(matmul: matmulFormat)
  }
}
