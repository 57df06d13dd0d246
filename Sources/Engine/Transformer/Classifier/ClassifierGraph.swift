public import ComdBasics
import ComdFormats
public import ComdKernels

extension Model {
  /// A classifier as an ONNX graph, with its preprocessing. Its input `images` is RGB in uint8,
  /// (batch, height, width, 3). Its outputs are `logits`, (batch, classes of all heads), and the
  /// softmax of each head.
  ///
  /// - Parameters:
  ///   - outputs: the name of each head's output.
  ///   - resizes: if false, the images must already have the size of the encoder's input.
  ///   - served: the same model as it is loaded for inference. The graph has the weights that this
  ///     one has after rounding, because the heads were fitted to them.
  /// - Precondition: the model is a classifier with heads, and `isTrainable`. Its image
  ///   processor's filter is bicubic.
  public func onnxGraph(outputs: [String], resizes: Bool, served: Model, on compute: Compute)
    -> ONNXGraph
  {
    guard let config = config.classifier, let tower = visionTensors(), let last = tower.outputNorm,
      let heads = LinearTensors(headsOf: config, layout.taker(of: parameters)), let imageProcessor,
      isTrainable
    else { preconditionFailure("a classifier with heads expected") }
    let encoder = config.encoder
    let builder = GraphBuilder(served, on: compute)
    let pooling = PoolingTensors(config, layout.taker(of: parameters))
    let images = resizes ? builder.resize("images") : "images"
    var x = builder.embed(builder.normalize(images, imageProcessor), tower)
    var features = [String]()
    for (index, layer) in tower.layers.enumerated() {
      x = builder.layer(x, layer)
      guard config.featureLayers.contains(index + 1) else { continue }
      let tokens = builder.norm(x, last)
      let first = encoder.traits.classRows
      if let pooling, index + 1 == encoder.layerCount {
        features.append(builder.pool(tokens, pooling))
      } else if first > 0 {
        features.append(builder.slice(tokens, 0..<1, axis: 1))
      }
      let patches = builder.slice(tokens, first..<first + encoder.patchCount, axis: 1)
      features.append(builder.graph.add("ReduceMean", patches, builder.integers([1])))
    }
    let joined = features.dropFirst().reduce(features[0]) {
      builder.graph.add("Concat", $0, $1, with: ["axis": .integer(2)])
    }
    let logits = builder.linear(builder.reshape(joined, [0, config.featureCount]), heads)
    builder.graph.add("Identity", logits, as: "logits")
    let batch = ONNXGraph.Axis.dynamic("batch")
    let side = ONNXGraph.Axis.fixed(encoder.imageSize)
    let size = resizes ? [.dynamic("height"), .dynamic("width")] : [side, side]
    builder.graph.inputs = [("images", [batch] + size + [.fixed(3)])]
    builder.graph.outputs = [("logits", [batch, .fixed(config.classCount)])]
    for (name, range) in zip(outputs, LinearHeads(self)?.ranges ?? []) {
      let own = builder.slice(logits, range, axis: 1)
      builder.graph.add("Softmax", own, as: name)
      builder.graph.outputs.append((name, [batch, .fixed(range.count)]))
    }
    return builder.graph
  }
}

/// The blocks of `VisionTower` as ONNX nodes. Values are names; tokens are (batch, rows, columns).
private final class GraphBuilder {
  typealias Linear = LinearTensors<FloatBuffer>

  var graph = ONNXGraph()
  private let config: VisionConfig
  private var columns: Int { config.hiddenSize }

  private let coded: [String: PackedMatrix]
  private let compute: Compute

  init(_ served: Model, on compute: Compute) {
    guard let tower = served.config.tower else { preconditionFailure("a classifier expected") }
    config = tower
    coded = served.coded
    self.compute = compute.with(matmul: served.matmulFormat)
  }

  /// `Image.resized` with the bicubic filter: (batch, height, width, 3) in uint8 becomes
  /// (batch, side, side, 3).
  ///
  /// Pixels are rounded and clipped after each direction, so their order matters for fine patterns.
  /// `Resize` starts with the horizontal one. A first node therefore resizes the height of those
  /// images for which Pillow starts with it, and leaves the others as they are.
  func resize(_ images: String) -> String {
    let shape = graph.add("Shape", images)
    let batch = slice(shape, 0..<1, axis: 0)
    let height = slice(shape, 1..<2, axis: 0)
    let width = slice(shape, 2..<3, axis: 0)
    let side = integers([config.imageSize])
    func resized(_ x: String, _ height: String, _ width: String) -> String {
      let sizes = graph.add(
        "Concat", batch, height, width, integers([3]), with: ["axis": .integer(0)])
      return graph.add(
        "Resize", x, "", "", sizes,
        with: [
          "mode": .text("cubic"), "cubic_coeff_a": .float(-0.5), "antialias": .integer(1),
          "exclude_outside": .integer(1),
        ])
    }
    let lostRows = apply("Sub", height, side)
    let lostColumns = apply("Max", apply("Sub", width, side), integers([0]))
    let startsWithHeight = apply("Greater", lostRows, apply("Add", lostColumns, lostColumns))
    let firstHeight = graph.add("Where", startsWithHeight, side, height)
    return resized(resized(images, firstHeight, width), side, side)
  }

  /// Turns (batch, side, side, 3) in uint8 into the pixel values (batch, 3, side, side).
  func normalize(_ images: String, _ processor: ImageProcessor) -> String {
    var x = graph.add("Cast", images, with: ["to": .integer(ONNXGraph.DataType.float.rawValue)])
    if let factor = processor.rescaleFactor { x = times(x, Float(factor)) }
    if let normalization = processor.normalization {
      x = apply("Sub", x, constant(normalization.mean.map(Float.init)))
      x = apply("Div", x, constant(normalization.deviation.map(Float.init)))
    }
    return transpose(x, [0, 3, 1, 2])
  }

  func embed(_ pixels: String, _ tower: VisionTensors<FloatBuffer>) -> String {
    let patch = config.patchSize
    var x = apply(
      "Conv", pixels, constant(tower.patches.weight.array, [columns, 3, patch, patch]),
      ["kernel_shape": .integers([patch, patch]), "strides": .integers([patch, patch])])
    x = transpose(reshape(x, [0, columns, config.patchCount]), [0, 2, 1])
    if let bias = tower.patches.bias { x = apply("Add", x, constant(bias.array)) }
    // The class token is added, with its position, to a row of zeros.
    var positions = tower.positions.array
    if let token = tower.classEmbedding {
      x = apply("Pad", x, integers([0, 1, 0, 0, 0, 0]))
      for column in 0..<columns { positions[column] += token[column] }
    }
    x = apply("Add", x, constant(positions, [positions.count / columns, columns]))
    return tower.inputNorm.map { norm(x, $0) } ?? x
  }

  func layer(_ x: String, _ layer: VisionLayerTensors<FloatBuffer>) -> String {
    func residual(_ x: String, _ branch: String, _ scales: FloatBuffer?) -> String {
      apply("Add", x, scales.map { apply("Mul", branch, constant($0.array)) } ?? branch)
    }
    let normed = norm(x, layer.attentionNorm)
    let attended = attention(layer.queryKeyValue.map { linear(normed, $0) }, layer.output)
    let middle = residual(x, attended, layer.attentionScale)
    let branch = feedForward(norm(middle, layer.feedForwardNorm), layer.first, layer.second)
    return residual(middle, branch, layer.feedForwardScale)
  }

  func pool(_ x: String, _ pooling: PoolingTensors<FloatBuffer>) -> String {
    let queryInput = constant(pooling.queryInput.array, [1, 1, columns])
    let parts = [queryInput, x, x].enumerated().map { part, input in
      linear(input, pooling.queryKeyValue, outputs: part * columns..<(part + 1) * columns)
    }
    let attended = attention(parts, pooling.output)
    let branch = feedForward(norm(attended, pooling.norm), pooling.first, pooling.second)
    return apply("Add", attended, branch)
  }

  private func attention(_ queryKeyValue: [String], _ output: Linear) -> String {
    let size = columns / config.headCount
    let parts = zip(queryKeyValue, [[0, 2, 1, 3], [0, 2, 3, 1], [0, 2, 1, 3]]).map {
      transpose(reshape($0, [0, 0, config.headCount, size]), $1)
    }
    let scores = times(apply("MatMul", parts[0], parts[1]), 1 / Float(size).squareRoot())
    let values = apply("MatMul", graph.add("Softmax", scores), parts[2])
    return linear(reshape(transpose(values, [0, 2, 1, 3]), [0, 0, columns]), output)
  }

  private func feedForward(_ x: String, _ first: Linear, _ second: Linear) -> String {
    let h = linear(x, first)
    func gelu(_ curve: String) -> String {
      times(apply("Mul", h, apply("Add", curve, constant([1], []))), 0.5)
    }
    let activated: String
    switch config.activation {
    case .gelu: activated = gelu(graph.add("Erf", apply("Div", h, constant([1.414_213_5], []))))
    case .geluTanh:
      let inner = apply("Add", h, times(apply("Pow", h, constant([3], [])), 0.044_715))
      activated = gelu(graph.add("Tanh", times(inner, 0.797_884_6)))
    case .quickGELU: activated = apply("Mul", h, graph.add("Sigmoid", times(h, 1.702)))
    case .silu: activated = apply("Mul", h, graph.add("Sigmoid", h))
    }
    return linear(activated, second)
  }

  func linear(_ x: String, _ layer: Linear, outputs: Range<Int>? = nil) -> String {
    let inputs = layer.weight.count / layer.outputs
    let outputs = outputs ?? 0..<layer.outputs
    // The layer's response to the identity, which no precision rounds, is its transposed weight.
    let identity = FloatBuffer(zeros: inputs * inputs)
    let weight = FloatBuffer(zeros: layer.weight.count)
    for index in 0..<inputs { identity[index * (inputs + 1)] = 1 }
    ComdKernels.linear(
      into: weight, identity, weight: layer.weight, packed: coded[layer.name], bias: nil,
      rows: inputs,
      on: coded[layer.name] == nil ? compute.with(matmul: .f32) : compute)
    let values = weight.split(into: inputs).flatMap { $0[outputs].array }
    let product = apply("MatMul", x, constant(values, [inputs, outputs.count]))
    return layer.bias.map { apply("Add", product, constant($0[outputs].array)) } ?? product
  }

  func norm(_ x: String, _ norm: NormTensors<FloatBuffer>) -> String {
    let weight = constant(norm.weight.array)
    let bias = constant(norm.bias.array)
    return graph.add(
      "LayerNormalization", x, weight, bias, with: ["epsilon": .float(Float(config.normEpsilon))])
  }

  func slice(_ x: String, _ range: Range<Int>, axis: Int) -> String {
    let limits = [range.lowerBound, range.upperBound, axis].map { integers([$0]) }
    return graph.add("Slice", x, limits[0], limits[1], limits[2])
  }

  /// - Parameter shape: 0 keeps the length of that axis.
  func reshape(_ x: String, _ shape: [Int]) -> String { apply("Reshape", x, integers(shape)) }

  private func transpose(_ x: String, _ axes: [Int]) -> String {
    graph.add("Transpose", x, with: ["perm": .integers(axes)])
  }

  private func times(_ x: String, _ factor: Float) -> String {
    apply("Mul", x, constant([factor], []))
  }

  private func apply(
    _ operation: String, _ first: String, _ second: String,
    _ attributes: KeyValuePairs<String, ONNXGraph.Attribute> = [:]
  ) -> String {
    graph.add(operation, first, second, with: attributes)
  }

  private func constant(_ values: [Float], _ shape: [Int]? = nil) -> String {
    graph.constant(.floats(values), shape: shape ?? [values.count])
  }

  func integers(_ values: [Int]) -> String {
    graph.constant(.integers(values), shape: [values.count])
  }
}
