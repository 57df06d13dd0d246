public import Formats
import Kernels

/// A model cannot be shrunk as requested.
public enum ShrinkError: Error, Hashable, Sendable, CustomStringConvertible {
  case noVision
  /// The resolution of this `model_type` depends on the image.
  case dynamicResolution(String)
  case resolution(Int, allowed: [Int])

  public var description: String {
    switch self {
    case .noVision: "the model has no vision encoder and image processor"
    case .dynamicResolution(let type):
      "the resolution of this \(type) model is not fixed by its weights; if it depends on the "
        + "image, limit it with `comd model convert --image-side`"
    case .resolution(let pixels, let allowed):
      "a resolution of \(pixels) pixels does not fit the model's patches; choose one of "
        + allowed.map(String.init).joined(separator: ", ")
    }
  }
}

extension VisionLanguageConfig {
  /// The config for one tile of this many pixels per side, with at most as many image tokens.
  ///
  /// If the architecture allows it, a token merges fewer patches, to keep as many as possible.
  /// - Throws: `ShrinkError`.
  public func shrunk(toResolution pixels: Int) throws(ShrinkError) -> VisionLanguageConfig {
    guard !tower.traits.takesAnySize, resolutions == nil else {
      throw .dynamicResolution(modelType)
    }
    guard let side = mergeSide(at: pixels) else {
      throw .resolution(pixels, allowed: (1...tower.imageSize).filter { mergeSide(at: $0) != nil })
    }
    var config = self
    (config.tower.imageSize, config.projector.mergeSide) = (pixels, side)
    config.imageTokenCount =
      tower.featureCount(patches: config.tower.patchCount, featureSelection) / (side * side)
    return config
  }

  /// Nil if the resolution is not possible.
  private func mergeSide(at pixels: Int) -> Int? {
    guard (1...tower.imageSize).contains(pixels), pixels % tower.patchSize == 0 else { return nil }
    let (patches, own) = (pixels / tower.patchSize, projector.mergeSide)
    let tokens = tower.imageSize / tower.patchSize / own
    let isAdjustable = traits.takesAnyMergeSide
    return ((isAdjustable ? 1 : own)...own).first { patches % $0 == 0 && patches / $0 <= tokens }
  }
}

extension Model {
  /// The same model for one tile of this many pixels per side. Half the resolution leaves about a
  /// fifth of the vision encoder's work. The encoder must be fine-tuned to regain its accuracy.
  ///
  /// Position embeddings are interpolated. If a token merges fewer patches, each of them gets the
  /// projector's weights of the patches that it replaces.
  /// - Throws: `ShrinkError`.
  /// - Precondition: `isTrainable`, and no adapters.
  public func shrunk(toResolution pixels: Int) throws -> Model {
    guard let old = vlm, let processor = imageProcessor else { throw ShrinkError.noVision }
    let new = try old.shrunk(toResolution: pixels)
    var result = reshaped(to: .visionLanguage(new))
    result.imageProcessor = processor.oneTile(of: pixels, insteadOf: old.tower.imageSize)
    if let from = visionTensors()?.positions, let to = result.visionTensors()?.positions {
      try resizePositions(into: to, from, old.tower, side: pixels / old.tower.patchSize)
    }
    if new.featureSize != old.featureSize, let from = projectorTensors()?.levels[0].first.weight,
      let to = result.projectorTensors()?.levels[0].first.weight
    {
      try mergePatchWeights(
        into: to, from, sides: (old.projector.mergeSide, new.projector.mergeSide),
        columns: old.tower.hiddenSize)
    }
    return result
  }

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
    precondition(adapters == nil, "merge the LoRA adapters before shrinking the model")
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

/// Resizes position embeddings bicubically, but keeps outliers whole: published towers have a dozen
/// with up to 16 times the median norm, which serve as attention sinks.
private func resizePositions(
  into resized: FloatBuffer, _ table: FloatBuffer, _ tower: VisionConfig, side: Int
) throws {
  let (columns, first) = (tower.hiddenSize, tower.traits.classRows)
  let old = tower.imageSize / tower.patchSize
  PositionTable(side: old, gridRows: side, gridColumns: side, classRows: first)
    .resize(into: resized, table, columns: columns, on: try Compute())
  func row(_ index: Int, of table: FloatBuffer) -> FloatBuffer {
    table.rows(first + index..<first + index + 1, of: columns)
  }
  let norms = (0..<old * old).map {
    row($0, of: table).array.reduce(0) { $0 + $1 * $1 }.squareRoot()
  }
  let limit = 3 * norms.sorted()[norms.count / 2]
  func nearest(_ place: Int) -> Int { (2 * place + 1) * side / (2 * old) }
  // In ascending order, so that the largest of a cell's outliers remains.
  for index in norms.indices.sorted(by: { norms[$0] < norms[$1] }) where norms[index] > limit {
    row(nearest(index / old) * side + nearest(index % old), of: resized)
      .copy(from: row(index, of: table))
  }
}

/// Adds the weights of each old patch to the new patches that cover it, by shared area. A token
/// whose patches are all equal thus keeps its value.
///
/// - Parameters:
///   - merged: (outputs, sides.new², columns), added to.
///   - weights: (outputs, sides.old², columns).
private func mergePatchWeights(
  into merged: FloatBuffer, _ weights: FloatBuffer, sides: (old: Int, new: Int), columns: Int
) throws {
  let (compute, old, new) = (try Compute(), sides.old, sides.new)
  func share(_ from: Int, _ to: Int) -> Float {
    Float(max(0, min((from + 1) * new, (to + 1) * old) - max(from * new, to * old))) / Float(new)
  }
  for source in 0..<weights.count / columns {
    let (output, from) = source.quotientAndRemainder(dividingBy: old * old)
    for to in 0..<new * new {
      let target = output * new * new + to
      addScaled(
        into: merged.rows(target..<target + 1, of: columns),
        weights.rows(source..<source + 1, of: columns),
        by: share(from / old, to / new) * share(from % old, to % new), on: compute)
    }
  }
}
