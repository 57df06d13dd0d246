import ComdBasics

/// An image classifier: a vision encoder whose layers are pooled into one vector of features, and a
/// linear head for each field of the answer. Without heads, it is a feature extractor.
///
/// Each feature layer passes through the encoder's final norm. It contributes a summary token, if
/// it has one, and then the mean of its patches.
/// - Source: the linear evaluation of Oquab et al. 2023 (DINOv2), appendix B.3.
public struct ClassifierConfig: Hashable, Sendable {
  /// Further heads after one of the earlier feature layers, which read the features up to it. If
  /// they are sure of an image, the remaining layers do not run.
  ///
  /// - Source: Teerapittayanon et al. 2016 (BranchyNet), arXiv 1709.01686.
  public struct EarlyExit: Hashable, Sendable {
    /// An index into `featureLayers`.
    public var level: Int
    /// An image leaves if each head's best class leads the next one by this much, in nats.
    public var margin: Double

    public init(level: Int, margin: Double) {
      self.level = level
      self.margin = margin
    }
  }

  /// Its `imageSize` is the side of the input, and its last layer is the last feature layer.
  public var encoder: VisionConfig
  /// Ascending, from 1.
  public var featureLayers: [Int]
  /// Whether the last layer's summary token comes from attention pooling.
  public var hasAttentionPooling: Bool
  /// The number of classes of each head.
  public var headSizes: [Int] = []
  /// The label of each class of each head, or none. Only other programs read them.
  public var labels: [String] = []
  /// In the order of their layers.
  public var earlyExits: [EarlyExit] = []

  public init(encoder: VisionConfig, featureLayers: [Int], hasAttentionPooling: Bool) {
    precondition(featureLayers.last == encoder.layerCount, "the last layer is a feature layer")
    self.encoder = encoder
    self.featureLayers = featureLayers
    self.hasAttentionPooling = hasAttentionPooling
  }

  /// The part of the features that each feature layer contributes.
  public var featureRanges: [Range<Int>] {
    var end = 0
    return featureLayers.map { layer in
      let hasToken =
        encoder.traits.classRows > 0 || hasAttentionPooling && layer == encoder.layerCount
      let start = end
      end += (hasToken ? 2 : 1) * encoder.hiddenSize
      return start..<end
    }
  }

  public var featureCount: Int { featureRanges.last?.upperBound ?? 0 }
  public var classCount: Int { headSizes.reduce(0, +) }

  /// The part of the features that attention pooling computes, and that a text tower's embeddings
  /// can be compared with. It is nil without attention pooling.
  public var pooledRange: Range<Int>? {
    hasAttentionPooling ? featureRanges.last?.prefix(encoder.hiddenSize) : nil
  }

  /// The same encoder with only some of its feature layers, no layers after them, and no
  /// early exits.
  ///
  /// - Parameter levels: indices into `featureLayers`.
  public func keeping(_ levels: ClosedRange<Int>) -> ClassifierConfig {
    var kept = self
    kept.earlyExits = []
    kept.featureLayers = Array(featureLayers[levels])
    kept.encoder.layerCount = featureLayers[levels.upperBound]
    kept.hasAttentionPooling = hasAttentionPooling && kept.encoder.layerCount == encoder.layerCount
    return kept
  }

  /// The class of `transformers` that computes the same logits; nil if it has none.
  public var transformersClass: String? {
    featureLayers.count == 1 && !headSizes.isEmpty ? encoder.family.classifierClassName : nil
  }
}

// MARK: - config.json

extension ClassifierConfig {
  /// The object that makes an encoder's config that of a classifier.
  static let key = "comd_classifier"

  init(_ config: ConfigObject, encoder: VisionConfig) throws(FormatError) {
    let own = try config.objectOrEmpty(Self.key)
    try own.require("format_version", .int(1))
    let last = encoder.layerCount
    let pools = try own.bool("attention_pooling", default: false)
    let layers = try own.integers("feature_layers", default: [last], in: 1...last, count: 1...8)
    guard layers.last == last, layers == Set(layers).sorted() else {
      throw own.failure(
        "feature_layers", .malformed(found: "\(layers)"), expected: "ascending layers up to \(last)"
      )
    }
    if encoder.family.tensorNames.pooling == nil {
      try own.require("attention_pooling", .bool(false))
    }
    self.init(encoder: encoder, featureLayers: layers, hasAttentionPooling: pools)
    headSizes = try own.integers("head_sizes", default: [], in: 1...4_096, count: 0...4_096)
    if let names = try config.object("id2label"), classCount <= names.members.count {
      for index in 0..<classCount { labels.append(try names.string("\(index)") ?? "") }
    }
    try readEarlyExits(from: own)
  }

  /// `early_exits` has the margin of each layer that has an exit.
  private mutating func readEarlyExits(from own: ConfigObject) throws(FormatError) {
    let margins = try own.objectOrEmpty("early_exits")
    for (level, layer) in featureLayers.dropLast().enumerated() {
      guard !headSizes.isEmpty, margins.value("\(layer)") != nil else { continue }
      let margin = try margins.number("\(layer)", default: 0, in: 0...1_000)
      earlyExits.append(EarlyExit(level: level, margin: margin))
    }
    guard earlyExits.count == margins.members.count else {
      throw own.failure(
        "early_exits", .malformed(found: "an exit without heads or features"),
        expected: "feature layers before the last one")
    }
  }

  var members: ConfigMembers {
    var own: ConfigMembers = [
      ("format_version", .int(1)), ("feature_layers", .integers(featureLayers)),
      ("attention_pooling", .bool(hasAttentionPooling)), ("head_sizes", .integers(headSizes)),
    ]
    let margins = earlyExits.map { ("\(featureLayers[$0.level])", JSONValue.number($0.margin)) }
    if !margins.isEmpty { own.append(("early_exits", .members(margins))) }
    let names = labels.enumerated().map { ("\($0)", JSONValue.string($1)) }
    return encoder.members().map {
      $0 == encoder.family.poolingKey ? ($0, .bool(hasAttentionPooling)) : ($0, $1)
    } + [(Self.key, .members(own))] + (names.isEmpty ? [] : [("id2label", .members(names))])
  }
}

extension VisionConfig {
  /// Whether the encoder in a folder, alone or as half of a dual encoder, has attention pooling.
  public func hasPooling(in folder: String) throws(FormatError) -> Bool {
    guard let key = family.poolingKey else { return false }
    let config = try ConfigObject(path: folder + "/config.json")
    return try (config.object("vision_config") ?? config).bool(key, default: true)
  }
}
