import ComdBasics
public import ComdFormats
import ComdKernels

extension ClassifierConfig {
  /// A feature extractor, from the config of any model that has a vision encoder. Reads no weights.
  /// It has a feature layer after each sixth of the encoder's depth.
  ///
  /// - Parameters:
  ///   - side: of the input in pixels, rounded down to whole patches; nil for the encoder's own,
  ///     but at most 224.
  ///   - layers: how many of the encoder's layers are kept; nil for all.
  /// - Throws: `FormatError` if the model has no such encoder.
  public init(encoderAt folder: String, side: Int?, layers: Int?) throws(FormatError) {
    func failure(_ found: String, expected: String) -> FormatError {
      FormatError(
        file: folder, subject: "the classifier's encoder", problem: .unsupported(found: found),
        expected: expected, remedy: "name another --student")
    }
    let model = try ModelConfig(folder: folder)
    guard var encoder = model.tower, encoder.family.imageProcessor != nil else {
      throw failure("another model", expected: "a vision encoder: DINOv2, SigLIP or CLIP")
    }
    let depth = encoder.layerCount
    let patch = encoder.patchSize
    let side = side ?? min(224, encoder.imageSize)
    let layers = layers ?? depth
    guard side >= patch, side <= min(4_096, 64 * patch), (1...depth).contains(layers) else {
      throw failure(
        "\(side) pixels and \(layers) layers",
        expected: "\(patch) to \(64 * patch) pixels and at most \(depth) layers")
    }
    let pools = layers == depth && model.vlm == nil ? try encoder.hasPooling(in: folder) : false
    encoder.imageSize = side / patch * patch
    encoder.layerCount = layers
    let earlier = Set((1...5).map { $0 * depth / 6 }).filter((1..<layers).contains).sorted()
    self.init(encoder: encoder, featureLayers: earlier + [layers], hasAttentionPooling: pools)
  }
}

extension Model {
  /// Makes a classifier from the vision encoder of another model. The position table is resized
  /// once, here, and images are stretched to the input's square, so that no part is cut off.
  ///
  /// - Parameter heads: they match the config; nil if it has none.
  /// - Throws: `FormatError` for missing or corrupt weights; `KernelError` as `Compute` does.
  public static func classifier(
    _ config: ClassifierConfig, from path: String, heads: LinearHeads?,
    pixelMapping: PixelMapping = .standard
  ) throws -> Model {
    let stored = try StoredModel(path)
    let encoder = config.encoder
    let names = config.encoder.family.tensorNames
    guard let original = stored.config.tower, var processor = encoder.family.imageProcessor,
      let table = ParameterLayout(.classifier(config))[names.baseModel + names.positions]
    else { preconditionFailure("the config was made from this model") }
    let source = try stored.encoderTensors(prefix: names.baseModel)
    let originalSide = original.imageSize / encoder.patchSize
    let side = encoder.imageSize / encoder.patchSize
    let columns = encoder.hiddenSize
    let classRows = encoder.traits.classRows
    try source.require(
      table.name,
      shape: table.shape.dropLast(2) + [classRows + originalSide * originalSide, columns])
    let positions = FloatBuffer(zeros: table.range.count)
    try PositionTable(side: originalSide, gridRows: side, gridColumns: side, classRows: classRows)
      .resize(
        into: positions, FloatBuffer(source.floats(table.name)), columns: columns, on: Compute())
    var added = [(TensorShape(name: table.name, shape: table.shape), positions.array)]
    let headParameters = ParameterLayout(.classifier(config)).parameters.filter {
      $0.part == .heads
    }
    for (parameter, values) in zip(headParameters, heads?.tensors ?? []) {
      added.append((TensorShape(name: parameter.name, shape: parameter.shape), values.array))
    }
    processor.resize = .exact(.init(height: encoder.imageSize, width: encoder.imageSize))
    processor.normalization = (stored.imageProcessor ?? processor).normalization
    processor.rescaleFactor = (stored.imageProcessor ?? processor).rescaleFactor
    processor.pixelMapping = pixelMapping
    let tensors = source.merging(TensorStore(added, origin: path))
    var model = try load(.classifier(config), tensors, .anything)
    model.imageProcessor = processor
    return model
  }

  /// Decodes an image file for a classifier, in the same way for training and prediction.
  ///
  /// - Throws: `FormatError` if the image is unreadable.
  /// - Precondition: the model is a classifier.
  public func classifierInput(
    _ fileBytes: [UInt8], name: String
  ) throws(FormatError) -> PixelValues {
    guard let side = config.classifier?.encoder.imageSize, let imageProcessor else {
      preconditionFailure("a classifier expected")
    }
    let mapping = imageProcessor.pixelMapping
    let image = try Image.decode(fileBytes, name: name, mapping: mapping, downTo: side).image
    return try imageProcessor.pixelValues(of: image, name: name)
  }
}

extension ClassifierConfig {
  /// Checks that the model's image processor gives every image the size of the input.
  func check(_ processor: ImageProcessor?, model: String) throws(FormatError) {
    let square = ImageProcessor.Size(height: encoder.imageSize, width: encoder.imageSize)
    if let processor, processor.resize == .exact(square), processor.crop == nil,
      processor.tileRule == nil
    {
      return
    }
    throw FormatError(
      file: model + "/preprocessor_config.json", subject: "key size", problem: .missing,
      expected: "a height and a width of \(encoder.imageSize), without a crop",
      remedy: "copy the file from the student's run again")
  }
}
