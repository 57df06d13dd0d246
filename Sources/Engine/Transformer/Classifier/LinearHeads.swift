public import ComdFormats
public import ComdKernels

/// The heads of a classifier: one linear layer, whose outputs are divided among several softmaxes.
public struct LinearHeads: Sendable {
  /// The number of classes of each head.
  public let sizes: [Int]
  /// (classes of all heads, features).
  let weight: FloatBuffer
  /// (classes of all heads).
  let bias: FloatBuffer

  public init(sizes: [Int], weight: FloatBuffer, bias: FloatBuffer) {
    precondition(bias.count == sizes.reduce(0, +), "a bias for each class expected")
    self.sizes = sizes
    self.weight = weight
    self.bias = bias
  }

  /// A view of a model's heads; nil if it has none.
  public init?(_ model: Model) {
    guard let config = model.config.classifier,
      let heads = LinearTensors(headsOf: config, model.layout.taker(of: model.parameters)),
      let bias = heads.bias
    else { return nil }
    self.init(sizes: config.headSizes, weight: heads.weight, bias: bias)
  }

  /// Reads only the heads of a model; nil if it has none.
  public init?(_ files: ModelFiles) throws(FormatError) {
    guard let config = files.config.classifier, !config.headSizes.isEmpty else { return nil }
    var values: [FloatBuffer] = []
    for parameter in ParameterLayout(files.config).parameters where parameter.part == .heads {
      try files.tensors.require(parameter.name, shape: parameter.shape)
      values.append(FloatBuffer(try files.tensors.floats(parameter.name)))
    }
    self.init(sizes: config.headSizes, weight: values[0], bias: values[1])
  }

  public var featureCount: Int { weight.count / bias.count }

  /// The logprob of each class of each head, in nats. They are bit-identical on every machine.
  ///
  /// - Parameter compute: it has to multiply in f32.
  public func logprobs(_ features: [Float], on compute: Compute) -> [[Double]] {
    let logits = FloatBuffer(zeros: bias.count)
    linear(into: logits, FloatBuffer(features), weight: weight, bias: bias, rows: 1, on: compute)
    return ranges.map { logprobs(ofLogits: logits[$0], on: compute) }
  }

  /// For each head, the range of its classes among the classes of all heads.
  var ranges: [Range<Int>] {
    var end = 0
    return sizes.map { size in
      end += size
      return end - size..<end
    }
  }

  func logprobs(ofLogits logits: FloatBuffer, on compute: Compute) -> [Double] {
    let values = logits.array
    let top = values.indices.reduce(0) { values[$1] > values[$0] ? $1 : $0 }
    let highest = logSoftmax(logits, at: [Int32(top)], on: compute)[0]
    return values.map { highest + Double($0 - values[top]) }
  }
}

extension LinearTensors {
  /// The name under which `transformers` looks for them.
  static var headsName: String { "classifier" }

  /// Takes the tensors of the heads, and returns nil for a classifier that has none.
  init?(headsOf config: ClassifierConfig, _ take: TakeTensor<Tensor>) {
    if config.headSizes.isEmpty { return nil }
    self.init(Self.headsName, out: config.classCount, in: config.featureCount, bias: true, take)
  }
}
