/// The compute cost of a request, a training step or a whole phase.
///
/// Times are wall-clock seconds of a worker using all its threads. Requests in one batch share the
/// time of a forward pass in proportion to their tokens. Unlike a result, a cost depends on the
/// machine and on other requests.
public struct WorkCost: Hashable, Codable, Sendable {
  /// Input tokens of prompts or samples, including image tokens.
  public var tokensRead = 0
  /// How many of those tokens were in the prefix cache.
  public var tokensCached = 0
  public var tokensWritten = 0
  /// Images in prompts or samples.
  public var images = 0
  /// How many of those images were in the feature cache, and so skipped the vision tower.
  public var imagesCached = 0
  /// Time in the decoder layers for prompt tokens.
  public var prefillSeconds = 0.0
  /// Time in the decoder layers for generated tokens.
  public var decodeSeconds = 0.0
  /// Time for computing logits and sampling.
  public var headSeconds = 0.0
  /// Time for decoding images and running a frozen vision tower.
  public var towerSeconds = 0.0
  /// The part of the vision tower's time that went into decoding images. Only a classifier measures
  /// it.
  public var imageSeconds = 0.0
  /// Time in forward and backward passes.
  public var trainingSeconds = 0.0
  /// The remaining time of training steps: summing and sending gradients, waiting for other
  /// workers, and updating the weights.
  public var exchangeSeconds = 0.0
  /// Matmul FLOPs, two per multiply-add.
  public var operations = 0.0
  /// The FLOPs that the CPUs could have done in the same time at peak throughput.
  public var peakOperations = 0.0
  /// The engine's peak memory for inference with the model, in bytes; nil if it was not measured.
  /// A sum of costs has the maximum.
  public var peakBytes: Int?

  public static var counts: [WritableKeyPath<WorkCost, Int>] {
    [\.tokensRead, \.tokensCached, \.tokensWritten, \.images, \.imagesCached]
  }

  public static var amounts: [WritableKeyPath<WorkCost, Double>] {
    [
      \.prefillSeconds, \.decodeSeconds, \.headSeconds, \.towerSeconds, \.trainingSeconds,
      \.exchangeSeconds, \.imageSeconds, \.operations, \.peakOperations,
    ]
  }

  /// The limits of these fields. Sums saturate, since workers may report any value within them.
  public static let countRange = 0...1 << 48
  public static let amountRange = 0...1e30

  public init() {}

  public var seconds: Double {
    prefillSeconds + decodeSeconds + headSeconds + towerSeconds + trainingSeconds + exchangeSeconds
  }

  public static func += (sum: inout WorkCost, more: WorkCost) {
    for field in counts {
      sum[keyPath: field] = min(sum[keyPath: field] + more[keyPath: field], countRange.upperBound)
    }
    for field in amounts {
      sum[keyPath: field] = min(sum[keyPath: field] + more[keyPath: field], amountRange.upperBound)
    }
    if let bytes = more.peakBytes { sum.peakBytes = max(sum.peakBytes ?? 0, bytes) }
  }

  /// The names in JSON, which other programs read.
  private enum CodingKeys: String, CodingKey {
    case tokensRead, tokensCached, tokensWritten, prefillSeconds, decodeSeconds, headSeconds
    case towerSeconds, trainingSeconds, exchangeSeconds, operations, peakOperations, peakBytes
    case imageSeconds
    case images = "pictures"
    case imagesCached = "picturesCached"
  }
}
