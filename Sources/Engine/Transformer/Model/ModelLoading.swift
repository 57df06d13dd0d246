public import ComdBasics
public import ComdFormats
public import ComdKernels
import Foundation

extension Model {
  /// Loads a model from a Hugging Face folder (a text decoder or a vision-language model) or a GGUF
  /// file.
  ///
  /// Tokenizer and image processor are optional in a folder, but existing files must be valid.
  /// - Parameters:
  ///   - purpose: what the model is for.
  ///   - towerCache: used wherever the vision tower is frozen, so its weights must not be changed.
  /// - Throws: `FormatError` naming file, tensor or key, and what was expected.
  public static func load(
    _ path: String, for purpose: ModelPurpose = .anything, towerCache: (any TowerCache)? = nil
  ) throws(FormatError) -> Model {
    let files = try ModelFiles(path)
    var model = try load(files.config, files.tensors, purpose)
    try model.complete(from: files, towerCache)
    return model
  }

  /// Loads a model for training, with new LoRA adapters for its language model if configured.
  ///
  /// - Parameters:
  ///   - seed: for initializing the adapters.
  ///   - frozenTower: for inference, the vision tower gives the same outputs as in a model that is
  ///     loaded for it; its weights must not be trained.
  ///   - frozenDecoder: the precision of the decoder's layers, and where they will run. Their
  ///     matrices must not be trained. If the precision has integers, they are kept only as those,
  ///     and saving reads their exact values from the model's files again.
  /// - Throws: as `load(_:for:)`.
  public static func load(
    _ path: String, adapters: LoRAConfig?, seed: UInt64, towerCache: (any TowerCache)? = nil,
    frozenTower: ModelPurpose = .anything,
    frozenDecoder: (precision: Precision, compute: Compute)? = nil
  ) throws(FormatError) -> Model {
    let files = try ModelFiles(path)
    let frozen = try readFrozen(files, frozenDecoder)
    let layout = ParameterLayout(files.config, adapters: adapters, omitting: Set(frozen.keys))
    var model = Model(
      config: files.config, adapters: adapters, layout: layout,
      parameters: try readParameters(layout, files.tensors), frozen: frozen)
    model.drawAdapters(seed: seed)
    let tower = layout.parameters.filter { $0.part == .vision }
    let coded = try readPacked(tower, files.config, files.tensors, frozenTower)
    if !coded.isEmpty { model.frozenTower = (coded, frozenTower.matmulFormat) }
    try model.complete(from: files, towerCache)
    return model
  }

  /// Adds everything but the weights.
  private mutating func complete(
    from files: ModelFiles, _ towerCache: (any TowerCache)?
  ) throws(FormatError) {
    tokenizer = files.tokenizer
    imageProcessor = files.imageProcessor
    generationConfig = files.generationConfig
    cachedTower = try CachedTower(files, in: towerCache)
  }

  /// - Parameter source: tensors named as in the layout.
  static func load(
    _ config: ModelConfig, _ source: TensorStore, _ purpose: ModelPurpose
  ) throws(FormatError) -> Model {
    let all = ParameterLayout(config)
    let coded = try readPacked(all.parameters, config, source, purpose)
    if coded.isEmpty { return Model(config: config, parameters: try readParameters(all, source)) }
    let embedding = all.parameters.first { $0.isLookedUp(config) }
    let elsewhere = all.parameters.filter { $0.part == .unused }.map(\.name)
    let layout = ParameterLayout(
      config, omitting: Set(coded.keys).union(elsewhere).union(embedding.map { [$0.name] } ?? []))
    let embeddingRows = try embedding.map { parameter throws(FormatError) in
      try source.rows(parameter.name, shape: (parameter.shape[0], parameter.shape[1]))
    }
    return Model(
      config: config, adapters: nil, layout: layout, parameters: try readParameters(layout, source),
      coded: coded, embeddingRows: embeddingRows, matmulFormat: purpose.matmulFormat)
  }
}

/// Reads all parameters of a model into one vector.
/// - Parameter source: tensors named as in the layout.
/// - Throws: `FormatError` for the first tensor that is missing or has another shape.
private func readParameters(
  _ layout: ParameterLayout, _ source: TensorStore
) throws(FormatError) -> FloatBuffer {
  let stored = layout.parameters.filter { $0.part != .adapters }
  // Validate first: a config may declare terabytes that the files do not contain.
  for parameter in stored { try source.require(parameter.name, shape: parameter.shape) }
  let parameters = FloatBuffer(zeros: layout.count)
  for parameter in stored {
    try parameters[parameter.range].withUnsafeMutableBufferPointer { buffer throws(FormatError) in
      try source.read(parameter.name, shape: parameter.shape, into: buffer)
    }
    source.release(parameter.name)
  }
  return parameters
}

/// Quantizes the matrices of the decoder's layers, one at a time; none without integers.
private func readFrozen(
  _ files: ModelFiles, _ decoder: (precision: Precision, compute: Compute)?
) throws(FormatError) -> [String: FrozenMatrix] {
  guard let (precision, compute) = decoder, let integers = precision.integers else { return [:] }
  var frozen: [String: FrozenMatrix] = [:]
  let memory = Arena()
  for parameter in ParameterLayout(files.config).frozenMatrices(on: compute) {
    let rows = try files.tensors.rows(
      parameter.name, shape: (parameter.shape[0], parameter.shape[1]))
    frozen[parameter.name] = FrozenMatrix(rows, integers, in: memory, on: compute)
  }
  return frozen
}

/// Reads the matrices one at a time, in the kernels' format; none unless the model is loaded for
/// inference only.
private func readPacked(
  _ parameters: [ParameterLayout.Parameter], _ config: ModelConfig, _ source: TensorStore,
  _ purpose: ModelPurpose
) throws(FormatError) -> [String: PackedMatrix] {
  guard case .generation(let precision, let compute) = purpose, compute.canReadQuantized else {
    return [:]
  }
  let packing = compute.with(matmul: precision.matmulFormat)
  var packed: [String: PackedMatrix] = [:]
  let memory = Arena()
  for parameter in parameters
  where parameter.part != .unused && !parameter.isLookedUp(config) {
    defer { source.release(parameter.name) }
    packed[parameter.name] = try source.matrix(
      parameter, config, precision, in: memory, on: packing)
  }
  return packed
}

extension TensorStore {
  /// Quantized if the file or the precision requires it, otherwise packed; nil if no matmul reads
  /// this tensor.
  fileprivate func matrix(
    _ parameter: ParameterLayout.Parameter, _ config: ModelConfig,
    _ precision: Precision, in memory: Arena, on compute: Compute
  ) throws(FormatError) -> PackedMatrix? {
    try require(parameter.name, shape: parameter.shape)
    let stored = try encoding(of: parameter.name).quantization
    if let integers = parameter.integers(stored, precision, config) {
      // A classifier's heads are fitted to the encoder as it is quantized.
      let matrix = PackedMatrix(
        integers == .w8a8 && config.classifier != nil ? .narrowW8A8 : integers,
        outputs: parameter.shape[0], inputs: parameter.shape[1],
        in: memory, on: compute)
      try readRows(parameter.name, shape: parameter.shape) { row, values in
        matrix.quantizeRow(row, values, on: compute)
      }
      return matrix
    }
    if let codes = parameter.codes(stored, precision) {
      let matrix = PackedMatrix(
        outputs: parameter.shape[0], inputs: parameter.shape[1], codes: codes, in: memory,
        on: compute)
      try fill(matrix, parameter, isCoded: stored != nil, on: compute)
      return matrix
    }
    guard parameter.isPacked(config) else { return nil }
    let values = FloatBuffer(zeros: parameter.range.count)
    try values.withUnsafeMutableBufferPointer { buffer throws(FormatError) in
      try read(parameter.name, shape: parameter.shape, into: buffer)
    }
    return packLinear(values, outputs: parameter.shape[0], in: memory, on: compute)
  }

  // Inlining this makes the optimiser of Swift 6.3.1 fail its own ownership checks.
  @inline(never)
  fileprivate func fill(
    _ matrix: PackedMatrix, _ parameter: ParameterLayout.Parameter, isCoded: Bool,
    on compute: Compute
  ) throws(FormatError) {
    guard isCoded else {
      return try readRows(parameter.name, shape: parameter.shape) { row, values in
        matrix.setRow(row, QuantizedRow(quantizing: values), on: compute)
      }
    }
    try readCodes(parameter.name, shape: parameter.shape) { row, codes in
      matrix.setRow(row, codes, on: compute)
    }
  }
}

extension ModelConfig {
  /// Reads the config of a generative model; rejects a standalone vision tower.
  init(writingText folder: String) throws(FormatError) {
    self = try ModelConfig(folder: folder)
    guard case .vision = self else { return }
    throw FormatError(
      file: folder + "/config.json", subject: "key model_type",
      problem: .unsupported(found: "a standalone vision tower"),
      expected: "a model that generates text: a decoder or a vision-language model",
      remedy: "assemble a vision-language model from the tower and a language model")
  }
}
