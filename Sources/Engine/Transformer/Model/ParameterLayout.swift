public import ComdBasics
public import ComdFormats
import ComdKernels

/// The position of every tensor in a model's parameter vector.
///
/// The order is: tensors that no output depends on (`unused`), vision tower, projector, adapters,
/// language model, heads; within each, the order of the forward pass. So the trained parts are
/// always one contiguous range. There are no gaps between tensors.
public struct ParameterLayout: Sendable {
  /// `unused`: layers of the vision tower after the feature layer, kept only to be saved again.
  /// `adapters`: those of the language model; see `Model.drawAdapters`. `heads`: of a classifier.
  public enum Part: Int, Hashable, Sendable, CaseIterable {
    case unused, vision, projector, adapters, language, heads
  }

  public struct Parameter: Hashable, Sendable {
    /// The parameter's name in the files of Hugging Face.
    public var name: String
    public var shape: [Int]
    public var part: Part
    /// Position in the parameter vector; values are row-major.
    public var range: Range<Int>
  }

  /// The parameters, in the order in which the vector holds them.
  public let parameters: [Parameter]
  /// Values in the vector.
  public let count: Int
  private let hasAdapters: Bool
  private let indices: [String: Int]
  /// Tensors that are not kept in the vector.
  private let omitted: Set<String>

  public init(
    _ config: ModelConfig, adapters: LoRAConfig? = nil, omitting omitted: Set<String> = []
  ) {
    var found: [Parameter] = []
    func visit(_ part: Part) -> TakeTensor<Void> {
      { name, shape in
        if omitted.contains(name) { return }
        found.append(Parameter(name: name, shape: shape, part: part, range: 0..<0))
      }
    }
    func visitDecoder(_ text: DecoderConfig) {
      if let adapters { _ = DecoderAdapters(config.prefixes, text, adapters, visit(.adapters)) }
      _ = DecoderTensors(config.prefixes, text, visit(.language))
    }
    switch config {
    case .decoder(let text): visitDecoder(text)
    case .vision(let vision): _ = VisionTensors("", vision, visit(.vision))
    case .classifier(let classifier):
      _ = VisionTensors(config.prefixes.tower, classifier.encoder, visit(.vision))
      _ = PoolingTensors(classifier, visit(.vision))
      _ = LinearTensors(headsOf: classifier, visit(.heads))
      for exit in classifier.earlyExits { _ = LinearTensors(exit, of: classifier, visit(.heads)) }
    case .visionLanguage(let vlm):
      _ = VisionTensors(vlm.prefixes.tower, vlm.tower) { name, shape in
        visit(vlm.isUsed(name) ? .vision : .unused)(name, shape)
      }
      _ = ProjectorTensors(vlm, visit(.projector))
      visitDecoder(vlm.decoder)
    }
    var ordered: [Parameter] = []
    var offset = 0
    for part in Part.allCases {
      for var parameter in found where parameter.part == part {
        let end = offset + parameter.shape.reduce(1, *)
        parameter.range = offset..<end
        offset = end
        ordered.append(parameter)
      }
    }
    parameters = ordered
    count = offset
    hasAdapters = ordered.contains { $0.part == .adapters }
    self.omitted = omitted
    indices = Dictionary(
      uniqueKeysWithValues: ordered.enumerated().map { ($0.element.name, $0.offset) })
  }

  public subscript(name: String) -> Parameter? { indices[name].map { parameters[$0] } }

  /// The range of a part; empty when the model has none.
  public func range(of part: Part) -> Range<Int> { range(where: { $0 == part }) }

  /// The contiguous range of trainable parameters; empty when the model has no such part.
  public func range(of trained: Trainable) -> Range<Int> {
    range { isTrained($0, under: trained) }
  }

  /// Adapters take the place of the language model. A classifier's heads are fitted, not trained.
  public func isTrained(_ part: Part, under trained: Trainable) -> Bool {
    switch part {
    case .unused, .heads: false
    case .vision: trained.includesVision
    case .projector: true
    case .adapters: trained.includesLanguage
    case .language: trained.includesLanguage && !hasAdapters
    }
  }

  private func range(where isMember: (Part) -> Bool) -> Range<Int> {
    let members = parameters.filter { isMember($0.part) }
    guard let first = members.first, let last = members.last else { return 0..<0 }
    return first.range.lowerBound..<last.range.upperBound
  }

  /// The ranges of a language model layer's parameters, including its adapters, in order.
  func ranges(ofLayer layer: Int) -> [Range<Int>] {
    var ranges: [Range<Int>] = []
    for parameter in parameters
    where [.language, .adapters].contains(parameter.part)
      && parameter.name.contains("layers.\(layer).")
    {
      if let last = ranges.last, last.upperBound == parameter.range.lowerBound {
        ranges[ranges.count - 1] = last.lowerBound..<parameter.range.upperBound
      } else {
        ranges.append(parameter.range)
      }
    }
    return ranges
  }

  /// Returns views of the parameter vector; empty ones for omitted tensors.
  func taker(of vector: FloatBuffer) -> TakeTensor<FloatBuffer> { taker { vector[$0] } }

  /// - Parameter window: returns a view of one tensor's range of the parameter vector; an empty
  ///   view for an empty range.
  func taker(_ window: @escaping (Range<Int>) -> FloatBuffer) -> TakeTensor<FloatBuffer> {
    { name, shape in
      if omitted.contains(name) { return window(0..<0) }
      guard let parameter = self[name], parameter.shape == shape else {
        preconditionFailure("\(name) \(shape) is not in this layout")
      }
      return window(parameter.range)
    }
  }
}

extension ParameterLayout {
  /// The size of one part of a model.
  public struct PartSize: Sendable {
    public var part: Part
    /// The number of the part's tensors, and of their elements.
    public var tensors: Int
    public var parameters: Int
  }

  /// The size of each part that the model has, in the order of the vector.
  public var partSizes: [PartSize] {
    Part.allCases.compactMap { part in
      let members = parameters.filter { $0.part == part }
      guard !members.isEmpty else { return nil }
      return PartSize(part: part, tensors: members.count, parameters: range(of: part).count)
    }
  }
}

extension VisionLanguageConfig {
  /// How many vision layers run; the output of the last one is the feature.
  ///
  /// `featureLayer` is an index into `hidden_states` of transformers: 0 is the input of the first
  /// layer; negative numbers count from the end, −1 being the last layer's output.
  public var visionLayersUsed: Int {
    featureLayer >= 0 ? featureLayer : tower.layerCount + 1 + featureLayer
  }

  func isUsed(_ visionName: String) -> Bool {
    let names = tower.family.tensorNames
    let prefix = "\(prefixes.tower)\(names.layers)."
    if visionName.hasPrefix(prefix) {
      let digits = visionName.dropFirst(prefix.count).prefix { $0 != "." }
      return Int(digits).map { $0 < visionLayersUsed } ?? true
    }
    return traits.normsTowerOutput || !visionName.hasPrefix("\(prefixes.tower)\(names.outputNorm).")
  }
}
