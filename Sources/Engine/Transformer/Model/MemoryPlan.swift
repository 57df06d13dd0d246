public import ComdBasics
public import ComdFormats
public import ComdKernels

/// What is known about a model before it is loaded: its config, and which matrices are quantised. A
/// folder with only `config.json` is enough.
public struct ModelOutline: Sendable {
  public let config: ModelConfig
  public let imageProcessor: ImageProcessor?
  /// Matrices that are kept quantised, by name.
  private var coded: [String: QuantizedLayout]
  /// The matrices that are kept in W8A8 or W16A16 instead, by name.
  private var integers: [String: IntegerScheme] = [:]
  private var matmulFormat = FloatFormat.f32
  let layout: ParameterLayout

  /// - Parameter precision: the precision of generation.
  /// - Throws: `FormatError`, also for a standalone vision tower.
  public init(_ path: String, _ precision: Precision = .f32) throws(FormatError) {
    if try isModelFolder(path) {
      self.init(try ModelConfig(writingText: path), try ImageProcessor.find(in: path))
      try config.checkWork(of: imageProcessor, model: path)
      for parameter in layout.parameters { keep(parameter, stored: nil, precision) }
      matmulFormat = precision.matmulFormat
      return
    }
    let model = try GGUFModel(path)
    self.init(model.config, model.projector?.imageProcessor)
    matmulFormat = precision.matmulFormat
    let store = model.tensors
    for parameter in layout.parameters where store.contains(parameter.name) {
      keep(parameter, stored: try store.encoding(of: parameter.name).quantization, precision)
    }
  }

  private mutating func keep(
    _ parameter: ParameterLayout.Parameter, stored: QuantizationFormat?, _ precision: Precision
  ) {
    coded[parameter.name] = parameter.codes(stored, precision)
    integers[parameter.name] = parameter.integers(stored, precision, config)
  }

  /// - Parameter config: any model, also a standalone vision encoder.
  public init(_ config: ModelConfig, _ imageProcessor: ImageProcessor? = nil) {
    self.config = config
    self.imageProcessor = imageProcessor
    layout = ParameterLayout(config)
    coded = [:]
  }

  /// The same model with all matrices of its language model in this encoding.
  public func quantised(_ encoding: TensorEncoding) -> ModelOutline {
    var outline = self
    for parameter in layout.parameters where parameter.part == .language {
      outline.coded[parameter.name] = parameter.codes(encoding.quantization, .f32)
    }
    return outline
  }

  /// As `Model.text`.
  public var text: DecoderConfig { config.text }

  var isQuantized: Bool { !coded.isEmpty }

  public var seesImages: Bool { config.tower != nil }
  /// The most positions that an image takes in the context; 0 without a tower.
  public var imageTokens: Int { vlm?.imageTokensMax(imageProcessor) ?? 0 }

  /// For native-resolution models, memory is planned for one megapixel. A config may allow 16,
  /// which would take an hour on a CPU.
  private var plannedProcessor: ImageProcessor? {
    if case .area = imageProcessor?.resize { return imageProcessor?.limited(toSide: 1_024) }
    return imageProcessor
  }
  private var plannedImageTokens: Int { vlm?.imageTokensMax(plannedProcessor) ?? 0 }

  /// The most tiles that the tower computes for an image, and the most patches of one.
  private var towerInputMax: (tiles: Int, patches: Int) {
    if let vlm { return vlm.towerInputMax(plannedProcessor) }
    guard let tower = config.tower else { return (0, 0) }
    return towerInput(for: .init(height: tower.imageSize, width: tower.imageSize))
      ?? (1, tower.patchCount)
  }

  /// The tiles of an image of this size, and the patches of one; nil without an image processor.
  private func towerInput(for image: ImageProcessor.Size) -> (tiles: Int, patches: Int)? {
    guard let patch = config.tower?.patchSize,
      let (tiles, size) = imageProcessor?.output(for: image)
    else { return nil }
    return (tiles, size.height / patch * (size.width / patch))
  }

  /// The cost of an image with the most tiles.
  public var costMax: ModelCost {
    ModelCost(config, towerInputMax, imageTokens: plannedImageTokens)
  }

  /// The cost of an image of this size; without an image processor, `costMax`.
  public func cost(of image: ImageProcessor.Size) -> ModelCost {
    guard let input = towerInput(for: image) else { return costMax }
    let tokens = vlm.map { input.tiles * input.patches / $0.patchesPerFeature }
    return ModelCost(config, input, imageTokens: tokens ?? 0)
  }

  public var architecture: String {
    let parts = [config.tower?.family.name, config.decoder?.architecture.name]
      .compactMap(\.self).joined(separator: ", ")
    return vlm.map { "\($0.modelType) (\(parts))" } ?? parts
  }

  public var vlm: VisionLanguageConfig? { config.vlm }

  public var parameterCount: Int { layout.count }

  public var partSizes: [ParameterLayout.PartSize] { layout.partSizes }
}

extension ParameterLayout.Parameter {
  /// How the kernels keep this matrix if it is quantised; nil if they keep floats.
  ///
  /// - Parameter stored: the quantisation in the file; nil: floats.
  func codes(_ stored: QuantizationFormat?, _ precision: Precision) -> QuantizedLayout? {
    let isRounded = part == .language || (part == .vision && !isPositionTable)
    guard shape.count == 2, let format = stored ?? (isRounded ? precision.quantization : nil)
    else { return nil }
    let layout = QuantizedLayout(format, activations: precision.activations)
    return shape[1] % layout.group == 0 ? layout : nil
  }

  /// The integers in which the kernels keep this matrix, which take precedence over `codes`. Rows
  /// of an embedding must stay readable.
  func integers(_ stored: QuantizationFormat?, _ precision: Precision, _ config: ModelConfig)
    -> IntegerScheme?
  {
    let isPossible =
      stored == nil && shape.count == 2 && isPacked(config)
      && !name.hasSuffix("embed_tokens.weight") && IntegerScheme.inputs ~= shape[1]
    return isPossible ? precision.integers : nil
  }
}

// MARK: - Generation

/// The memory that generation needs, in bytes, computed before anything is loaded.
public struct GenerationMemory: Hashable, Sendable {
  /// Each matrix once, packed as floats or quantized. An untied embedding stays in its file.
  public var weights: Int
  /// The KV cache pages of all sequences and of the prefix cache.
  public var keyValues: Int
  /// The peak scratch memory of a pass: prefill and decode tokens, logits, or one image.
  public var activations: Int
  public var features: Int
  public var keyValuesPerToken: Int

  public var total: Int { weights + keyValues + activations + features }
}

extension ModelOutline {
  /// - Parameter limits: `keyValueBytesMax` counts in full, because the prefix cache fills it over
  ///   time.
  public func generationMemory(
    _ limits: GenerationLimits, on compute: Compute
  ) -> GenerationMemory {
    GenerationMemory(
      weights: weightBytes(on: compute), keyValues: limits.keyValueBytesMax,
      activations: activationBytes(limits, threads: compute.threads),
      features: vlm == nil ? 0 : limits.featureBytesMax,
      keyValuesPerToken: pageBytes(rows: 32) / 32)
  }

  /// Limits for `batch` concurrent requests, each with up to `context` positions.
  public func limits(batch: Int, context: Int) -> GenerationLimits {
    var limits = GenerationLimits(batchMax: batch, contextMax: context)
    limits.keyValueBytesMax = keyValueBytes(sequences: batch, positions: context, limits: limits)
    limits.prefixBytesMax = limits.keyValueBytesMax / 2
    return limits
  }

  /// The KV cache size for `sequences` sequences of `positions` tokens, in whole pages.
  public func keyValueBytes(sequences: Int, positions: Int, limits: GenerationLimits) -> Int {
    let pages = (positions + limits.pageRows - 1) / limits.pageRows
    return sequences * pages * pageBytes(rows: limits.pageRows)
  }

  private func pageBytes(rows: Int) -> Int {
    guard let text = config.decoder else { return 0 }
    return PagePool.pageBytes(
      PageLayout(
        layers: text.layerCount, rows: rows, keyValueHeads: text.keyValueHeadCount,
        headSize: text.headSize, precision: matmulFormat))
  }

  private func weightBytes(on compute: Compute) -> Int {
    let compute = compute.canReadQuantized ? compute.with(matmul: matmulFormat) : compute
    return layout.parameters.reduce(0) { bytes, parameter in
      let count = parameter.range.count
      guard parameter.part != .unused else { return bytes }
      if compute.canReadQuantized && parameter.isLookedUp(config) { return bytes }
      if compute.canReadQuantized, let integers = integers[parameter.name] {
        return bytes
          + integers.bytes(outputs: parameter.shape[0], inputs: parameter.shape[1], on: compute)
      }
      let codes = coded[parameter.name]
      guard codes != nil || parameter.isPacked(config) else { return bytes + 4 * count }
      return bytes
        + PackedMatrix.bytes(
          outputs: parameter.shape[0], inputs: count / parameter.shape[0], codes: codes,
          on: compute)
    }
  }

  /// The arena grows by doubling, so it may be twice as large as needed.
  private func activationBytes(_ limits: GenerationLimits, threads: Int) -> Int {
    let rows = max(limits.stepRowsMax, limits.batchMax + 1)
    let columns = text.hiddenSize
    let layer =
      4 * columns + 2 * text.headCount * text.headSize
      + 2 * text.keyValueHeadCount * text.headSize + 3 * text.intermediateSize
    let head = limits.batchMax * (2 * columns + text.vocabularySize) + 2 * text.vocabularySize
    let passes = max(
      rows * layer + head, rows * columns + towerFloats(images: 1, keepsLayers: false))
    let context = limits.contextMax ?? text.contextLength
    // For each thread: packed blocks of both operands, and the scores of 64 queries.
    let kernels = threads * (768 * 256 + 128 * 272 + 64 * (context + 256))
    return 4 * (2 * passes + kernels + packedRows(rows))
  }

  /// Floats needed to pack the left operand of the largest matmul for all threads. f32 matmuls do
  /// not pack it.
  private func packedRows(_ rows: Int) -> Int {
    guard matmulFormat != .f32 else { return 0 }
    let widest = max(text.hiddenSize, text.intermediateSize, text.headCount * text.headSize)
    return max(rows * widest, towerRows * (config.tower?.intermediateSize ?? 0))
  }

  /// The tower's tokens for an image at its native resolution, or with the most tiles.
  private var towerRows: Int { towerInputMax.tiles * (towerInputMax.patches + 1) }

  /// Floats for the largest images in the tower.
  /// - Parameter keepsLayers: the states of all layers are kept.
  private func towerFloats(images: Int, keepsLayers: Bool) -> Int {
    guard let vision = config.tower, let outputs = config.towerOutputs else { return 0 }
    let all = images * towerRows
    let atOnce = max(VisionTower.frozenRows, towerInputMax.patches + 1)
    let rows = keepsLayers ? all : min(all, atOnce)
    let layer = 8 * vision.hiddenSize + vision.headCount + vision.intermediateSize
    let pixels = vision.channelCount * vision.patchSize * vision.patchSize
    let scratch = vision.traits.frames * pixels + 4 * vision.hiddenSize + vision.intermediateSize
    let level = 2 * all * vision.hiddenSize + 4 * images * plannedImageTokens * text.hiddenSize
    return rows * ((keepsLayers ? outputs.layers : 1) * layer + scratch) + all * pixels
      + outputs.levels * level
  }
}

/// Generation needs more memory than is allowed.
public struct MemoryShortage: Error, Hashable, Sendable, CustomStringConvertible {
  public var needed: GenerationMemory
  public var allowed: Int

  public init(needed: GenerationMemory, allowed: Int) {
    self.needed = needed
    self.allowed = allowed
  }

  public var description: String {
    func gibibytes(_ bytes: Int) -> String {
      let tenths = (bytes * 10 + (1 << 30) - 1) >> 30
      return "\(tenths / 10).\(tenths % 10) GiB"
    }
    return """
      the model needs \(gibibytes(needed.total)) for inference (weights \
      \(gibibytes(needed.weights)), KV cache \(gibibytes(needed.keyValues)), activations \
      \(gibibytes(needed.activations)), image features \(gibibytes(needed.features))), but the \
      limit is \(gibibytes(allowed)): use a lower precision, a smaller model or a machine with \
      more memory, or raise --memory
      """
  }
}

extension ModelOutline {
  /// Lowers the limits to fit into memory: first image features (by half at most), then pages.
  ///
  /// - Parameters:
  ///   - allowed: bytes; nil: no limit.
  ///   - positions: the KV cache of at least one sequence of this length must fit.
  /// - Throws: `MemoryShortage` with the least memory that is needed.
  public func fitting(
    _ limits: GenerationLimits, into allowed: Int?, positions: Int = 1_024, on compute: Compute
  ) throws(MemoryShortage) -> GenerationLimits {
    guard let allowed else { return limits }
    var fitting = limits
    let missing = generationMemory(limits, on: compute).total - allowed
    guard missing > 0 else { return limits }
    let context = min(limits.contextMax ?? text.contextLength, text.contextLength)
    let least = keyValueBytes(
      sequences: 1, positions: min(positions, context), limits: limits)
    let lessFeatures = vlm == nil ? 0 : min(missing, limits.featureBytesMax / 2)
    fitting.featureBytesMax -= lessFeatures
    fitting.keyValueBytesMax = max(
      min(least, limits.keyValueBytesMax), limits.keyValueBytesMax - (missing - lessFeatures))
    fitting.prefixBytesMax = min(limits.prefixBytesMax, fitting.keyValueBytesMax / 2)
    let needed = generationMemory(fitting, on: compute)
    guard needed.total <= allowed else {
      throw MemoryShortage(needed: needed, allowed: allowed)
    }
    return fitting
  }
}

// MARK: - Training

/// The memory that a `Trainer` needs, in bytes. Gradients and the optimizer's state come on top;
/// they depend on the number of workers.
public struct TrainingMemory: Hashable, Sendable {
  /// All weights: in f32, or as two copies in integers.
  public var weights: Int
  /// The part of `weights` that is trained.
  public var trainedWeights: Int
  /// The gradient of the largest layer, and of all non-layer parameters.
  public var gradientScratch: Int
  /// Packed copies of the frozen matrices, in every worker.
  public var packed: Int
  /// The activations saved for the backward pass over `rows` tokens, plus the scratch memory of the
  /// largest step: a layer's gradients, or one chunk of logits.
  public var activations: Int
}

extension ModelOutline {
  /// - Parameters:
  ///   - rows: tokens and image features of one pass; without a decoder, the tower's tokens.
  ///   - gradientCheckpointing: as `Trainer.gradientCheckpointing`.
  ///   - adapters: the LoRA adapters to train.
  ///   - precision: with `w8a8` or `w16a16`, the layers of a frozen decoder are quantized.
  ///   - compute: where it is trained.
  public func trainingMemory(
    _ trained: Trainable, rows: Int, gradientCheckpointing: Bool = false,
    adapters: LoRAConfig? = nil, precision: Precision = .f32, on compute: Compute
  ) -> TrainingMemory {
    var frozen: [ParameterLayout.Parameter] = []
    var frozenBytes = 0
    if let integers = precision.integers, adapters != nil || !trained.includesLanguage {
      frozen = layout.frozenMatrices(on: compute)
      frozenBytes = frozen.reduce(0) {
        $0 + FrozenMatrix.bytes(shape: $1.shape, integers, on: compute)
      }
    }
    let layout = ParameterLayout(config, adapters: adapters, omitting: Set(frozen.map(\.name)))
    let range = layout.range(of: trained)
    let parts = GradientParts(layout, trained: range, layers: text.layerCount)
    let keeps = trained != .projector || vlm != nil
    let perImage = vlm == nil ? towerRows : plannedImageTokens
    let images = (rows + perImage - 1) / max(1, perImage)
    let floats =
      decoderFloats(
        rows: rows, rank: adapters?.rank ?? 0, keeps: keeps,
        gradientCheckpointing: gradientCheckpointing)
      + towerFloats(images: images, keepsLayers: trained.includesVision)
    return TrainingMemory(
      weights: 4 * layout.count + frozenBytes, trainedWeights: 4 * range.count,
      gradientScratch: 4 * (parts.largestLayerCount + parts.othersCount),
      packed: packedBytes(layout, trained, on: compute),
      activations: 4 * (floats + packedRows(rows)))
  }

  private func packedBytes(
    _ layout: ParameterLayout, _ trained: Trainable, on compute: Compute
  ) -> Int {
    guard compute.canReadQuantized else { return 0 }
    let compute = compute.with(matmul: matmulFormat)
    return layout.parameters.reduce(0) { bytes, parameter in
      guard parameter.part != .unused, layout.isPacked(parameter.part, whenTraining: trained),
        parameter.isPacked(config)
      else { return bytes }
      let outputs = parameter.shape[0]
      return bytes
        + PackedMatrix.bytes(
          outputs: outputs, inputs: parameter.range.count / outputs, codes: nil, on: compute)
    }
  }

  /// Floats in the arena when the decoder is trained on `rows` tokens.
  ///
  /// - Parameters:
  ///   - rank: of the adapters; 0 without any.
  ///   - keeps: whether there is a backward pass through the layers.
  private func decoderFloats(rows: Int, rank: Int, keeps: Bool, gradientCheckpointing: Bool) -> Int
  {
    guard let text = config.decoder else { return 0 }
    let columns = text.hiddenSize
    let inner = text.intermediateSize
    let queries = text.headCount * text.headSize
    let keys = text.keyValueHeadCount * text.headSize
    var state = columns + 2 * queries + 2 * keys + 2 * inner + text.headCount
    state += AdaptedLayer.allCases.count * rank
    var backward = 4 * columns + 2 * queries + 2 * keys + 2 * inner
    if text.traits.normsQueriesAndKeys {
      state += queries + keys
      backward += queries + keys
    }
    if text.traits.normsOutputs {
      state += 2 * columns
      backward += 2 * columns
    }
    let headRows = min(rows, text.headRowsMax)
    let head = headRows * (text.vocabularySize + 4 * columns)
    guard keeps else { return rows * (columns + state + 2 * columns + inner) + head }
    // The embeddings, each layer's output, and the gradient that is passed back.
    let carried = rows * columns * (text.layerCount + 2)
    let forward = rows * (state + columns + inner)
    guard gradientCheckpointing else {
      return carried + rows * text.layerCount * state + max(head, rows * backward)
    }
    return carried + max(head, forward, rows * (state + backward))
  }
}
