public import ComdFormats
public import ComdKernels

/// The heads of a classifier: one linear layer, whose outputs are divided among several softmaxes.
public struct LinearHeads: Sendable {
  /// Heads that read only the first features: see `ClassifierConfig.EarlyExit`.
  public struct EarlyExit: Sendable {
    public let heads: LinearHeads
    public let margin: Double

    public init(_ heads: LinearHeads, margin: Double) {
      self.heads = heads
      self.margin = margin
    }

    /// Nil if the heads are unsure, or if their features have not been computed yet.
    func logprobs(_ features: [Float], on compute: Compute) -> [[Double]]? {
      guard features.count >= heads.featureCount else { return nil }
      let logprobs = heads.logprobs(Array(features.prefix(heads.featureCount)), on: compute)
      return LinearHeads.margin(of: logprobs) >= margin ? logprobs : nil
    }
  }

  /// The number of classes of each head.
  public let sizes: [Int]
  /// (classes of all heads, features).
  let weight: FloatBuffer
  /// (classes of all heads).
  let bias: FloatBuffer
  /// The first of these that is sure of an image answers in the place of these heads.
  public var earlyExits: [EarlyExit] = []

  public init(sizes: [Int], weight: FloatBuffer, bias: FloatBuffer) {
    precondition(bias.count == sizes.reduce(0, +), "a bias for each class expected")
    self.sizes = sizes
    self.weight = weight
    self.bias = bias
  }

  /// A view of a model's heads; nil if it has none.
  public init?(_ model: Model) {
    guard let config = model.config.classifier, !config.headSizes.isEmpty else { return nil }
    let parameters = model.layout.parameters.filter { $0.part == .heads }
    self.init(config, tensors: parameters.map { model.parameters[$0.range] })
  }

  /// Reads only the heads of a model; nil if it has none.
  public init?(_ files: ModelFiles) throws(FormatError) {
    guard let config = files.config.classifier, !config.headSizes.isEmpty else { return nil }
    var values: [FloatBuffer] = []
    for parameter in ParameterLayout(files.config).parameters where parameter.part == .heads {
      try files.tensors.require(parameter.name, shape: parameter.shape)
      values.append(FloatBuffer(try files.tensors.floats(parameter.name)))
    }
    self.init(config, tensors: values)
  }

  private init(_ config: ClassifierConfig, tensors: [FloatBuffer]) {
    var remaining = tensors[...]
    func nextHeads() -> LinearHeads {
      LinearHeads(
        sizes: config.headSizes, weight: remaining.removeFirst(), bias: remaining.removeFirst())
    }
    self = nextHeads()
    earlyExits = config.earlyExits.map { EarlyExit(nextHeads(), margin: $0.margin) }
  }

  /// The weight and the bias, and then those of each early exit, as in `ParameterLayout`.
  var tensors: [FloatBuffer] { [weight, bias] + earlyExits.flatMap(\.heads.tensors) }

  public var featureCount: Int { weight.count / bias.count }

  /// The same heads for features that have `count` more values at their start, without exits.
  public func ignoringFirst(_ count: Int) -> LinearHeads {
    let zeros = [Float](repeating: 0, count: count)
    let rows = weight.split(into: bias.count).flatMap { zeros + $0.array }
    return LinearHeads(sizes: sizes, weight: FloatBuffer(rows), bias: bias)
  }

  /// The logprob of each class of each head, in nats. They are bit-identical on every machine.
  ///
  /// - Parameters:
  ///   - features: all of an image's, or at least those up to the exit at which it leaves.
  ///   - compute: it has to multiply in f32.
  public func logprobs(_ features: [Float], on compute: Compute) -> [[Double]] {
    for exit in earlyExits {
      if let logprobs = exit.logprobs(features, on: compute) { return logprobs }
    }
    let logits = FloatBuffer(zeros: bias.count)
    linear(into: logits, FloatBuffer(features), weight: weight, bias: bias, rows: 1, on: compute)
    return ranges.map { logprobs(ofLogits: logits[$0], on: compute) }
  }

  /// Whether there is an exit right after these first features of an image, and it is sure.
  public func exits(after features: [Float], on compute: Compute) -> Bool {
    let exit = earlyExits.first { $0.heads.featureCount == features.count }
    return exit?.logprobs(features, on: compute) != nil
  }

  /// The smallest difference between the logprobs of a head's two most probable classes, in nats.
  ///
  /// - Parameter logprobs: (heads, classes).
  static func margin(of logprobs: [[Double]]) -> Double {
    let ranked = logprobs.filter { $0.count > 1 }.map { $0.sorted(by: >) }
    return ranked.map { $0[0] - $0[1] }.min() ?? .infinity
  }

  /// For each head, the range of its classes among the classes of all heads.
  var ranges: [Range<Int>] {
    var end = 0
    return sizes.map { size in
      end += size
      return end - size..<end
    }
  }

  private func logprobs(ofLogits logits: FloatBuffer, on compute: Compute) -> [Double] {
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

  init(_ exit: ClassifierConfig.EarlyExit, of config: ClassifierConfig, _ take: TakeTensor<Tensor>)
  {
    self.init(
      "early_exits.\(config.featureLayers[exit.level])", out: config.classCount,
      in: config.featureRanges[exit.level].upperBound, bias: true, take)
  }
}
