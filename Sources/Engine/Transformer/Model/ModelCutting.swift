import ComdFormats
import ComdKernels

extension Model {
  /// The same model with only the first layers of its language model.
  /// - Precondition: `layers` is from 1 to the model's number of layers; no adapters.
  public func cut(layers: Int) -> Model {
    guard var vlm else { return reshaped(to: .decoder(text.cut(layers: layers))) }
    vlm.decoder = vlm.decoder.cut(layers: layers)
    vlm.deepstackLayers = Array(vlm.deepstackLayers.prefix(layers))
    return reshaped(to: .visionLanguage(vlm))
  }

  /// A model with copies of all tensors that keep their size; the others are 0.
  private func reshaped(to config: ModelConfig) -> Model {
    precondition(adapters == nil, "merge the LoRA adapters before cutting the model")
    var result = Model(
      config: config, parameters: FloatBuffer(zeros: ParameterLayout(config).count),
      tokenizer: tokenizer, imageProcessor: imageProcessor)
    result.generationConfig = generationConfig
    for parameter in result.layout.parameters {
      guard let source = tensor(parameter.name) else {
        preconditionFailure("\(parameter.name) is in no model of this shape")
      }
      if source.count == parameter.range.count {
        result.parameters[parameter.range].copy(from: source)
      }
    }
    return result
  }
}
