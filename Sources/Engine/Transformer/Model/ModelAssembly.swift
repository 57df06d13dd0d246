public import ComdBasics
public import ComdFormats
import ComdKernels

/// The given parts do not fit together.
public enum AssemblyError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The language model has no tokenizer, so the image token cannot be found.
  case noTokenizer
  case unknownImageToken(String)
  /// The tower comes without an image processor, and none was given.
  case noImageProcessor(folder: String)
  case notATower(folder: String)

  public var description: String {
    switch self {
    case .noTokenizer: "the language model has no tokenizer; use a folder with tokenizer.json"
    case .unknownImageToken(let name):
      "\(name) is not a special token of the language model; specify one of its unused ones"
    case .noImageProcessor(let folder):
      "\(folder) has no preprocessor_config.json; specify an image processor"
    case .notATower(let folder): "\(folder)/config.json does not describe a vision tower"
    }
  }
}

extension Model {
  /// A vision-language model from a language model, a vision tower and a new projector.
  ///
  /// The projector's weights are uniform in ±1/√inputs; its biases are 0. Its last layer is then
  /// scaled so that projected images have the same root mean square as the word embeddings.
  /// Larger values would swamp the text, and projector pretraining would first have to shrink them.
  /// - Parameters:
  ///   - language: any text model, or a vision-language model, of which only the decoder is used.
  ///   - tower: Hugging Face folder of a standalone vision encoder.
  ///   - imageToken: a special token of the vocabulary that stands for the image.
  ///   - imageProcessor: nil: the one in the tower's folder.
  ///   - imageTokenCount: the number of features per image with `imageProcessor`; nil: the number
  ///     at the tower's native resolution.
  ///   - featureLayer: as `VisionLanguageConfig.featureLayer`.
  /// - Throws: `AssemblyError`, `FormatError`.
  public static func assemble(
    language: Model, tower folder: String, projector: ProjectorKind = .mlp(.gelu),
    imageToken: String, imageProcessor: ImageProcessor? = nil, imageTokenCount: Int? = nil,
    featureLayer: Int = -2, seed: UInt64
  ) throws -> Model {
    guard let tokenizer = language.tokenizer else { throw AssemblyError.noTokenizer }
    guard let token = tokenizer.specialToken(imageToken),
      Int(token) < language.text.vocabularySize
    else { throw AssemblyError.unknownImageToken(imageToken) }
    let towerConfig = try ModelConfig(folder: folder)
    guard case .vision(let vision) = towerConfig else {
      throw AssemblyError.notATower(folder: folder)
    }
    guard let processor = try imageProcessor ?? ImageProcessor.find(in: folder) else {
      throw AssemblyError.noImageProcessor(folder: folder)
    }
    let vlm = VisionLanguageConfig(
      tower: vision, projector: ProjectorConfig(projector), decoder: language.text,
      imageToken: token, featureLayer: featureLayer,
      // The class token, if any, comes first and is dropped.
      featureSelection: vision.traits.classRows == 0 ? .all : .patches,
      imageTokenCount: imageTokenCount ?? vision.patchCount)
    let config = ModelConfig.visionLanguage(vlm)
    var model = Model(
      config: config, parameters: FloatBuffer(zeros: ParameterLayout(config).count),
      tokenizer: tokenizer, imageProcessor: processor)
    model.generationConfig = language.generationConfig
    model.parameters[model.layout.range(of: .language)].copy(
      from: language.parameters[language.layout.range(of: .language)])
    let encoder = try load(towerConfig, StoredModel(folder).tensors, .anything)
    for parameter in encoder.layout.parameters {
      model.tensor(config.prefixes.tower + parameter.name)?.copy(
        from: encoder.parameters[parameter.range])
    }
    try model.drawProjector(seed: seed)
    return model
  }

  private func drawProjector(seed: UInt64) throws {
    for parameter in layout.parameters
    where parameter.part == .projector && parameter.name.hasSuffix(".weight") {
      drawUniform(parameter, seed: seed)
    }
    let compute = try Compute()
    let size = try projectedNoise(seed: seed, on: compute).rootMeanSquare
    let scale = text.traits.scalesEmbedding ? Float(text.hiddenSize).squareRoot() : 1
    let wanted = decoderTensors().embedding.rootMeanSquare * scale
    guard let projector = projectorTensors()?.levels[0], size.isNormal, wanted.isNormal else {
      return
    }
    let last = (projector.second ?? projector.first).weight
    for index in 0..<last.count { last[index] *= wanted / size }
  }

  /// The projector's output for an image of noise: (P, hidden size).
  private func projectedNoise(seed: UInt64, on compute: Compute) throws -> FloatBuffer {
    guard let encoder = ImageEmbedder(self, on: compute), let tower = vlm?.tower else {
      preconditionFailure("a model without a tower has no projector")
    }
    let channels = tower.channelCount
    let side = tower.imageSize
    var stream = SeededRandom(seed: seed ^ fnv1a("noise".utf8))
    // Uniform with variance 1, like normalised pixels.
    let values = (0..<channels * side * side).map { _ in
      Float(3.0.squareRoot() * (2 * stream.unit() - 1))
    }
    let image = PixelValues(channels: channels, height: side, width: side, values: values)
    return try encoder.tokens(of: image)
  }
}

extension FloatBuffer {
  fileprivate var rootMeanSquare: Float {
    var sum = 0.0
    for index in 0..<count { sum += Double(self[index]) * Double(self[index]) }
    return Float((sum / Double(max(1, count))).squareRoot())
  }
}
