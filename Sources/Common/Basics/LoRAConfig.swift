/// A linear layer of a decoder block, as named in model files and settings.
public enum AdaptedLayer: String, Hashable, Codable, Sendable, CaseIterable {
  case query = "q_proj"
  case key = "k_proj"
  case value = "v_proj"
  case output = "o_proj"
  case gate = "gate_proj"
  case up = "up_proj"
  case down = "down_proj"
}

/// LoRA adapters, which are trained instead of the language model's weights.
///
/// Each target with a weight W (out, in) gets the matrices A (rank, in) and B (out, rank) and
/// computes `x·Wᵀ + (alpha / rank)·(x·Aᵀ)·Bᵀ`. After training, the adapters are merged: W becomes
/// `W + (alpha / rank)·B·A`.
/// - Source: Hu et al. 2021, arXiv:2106.09685.
public struct LoRAConfig: Hashable, Codable, Sendable {
  public var rank: Int
  public var alpha: Double
  /// The adapted layers, in every block of the decoder.
  public var targets: Set<AdaptedLayer>

  /// - Precondition: `rank` is above 0.
  public init(
    rank: Int = 16, alpha: Double = 32, targets: Set<AdaptedLayer> = Set(AdaptedLayer.allCases)
  ) {
    precondition(rank > 0, "a rank above 0 expected, \(rank) given")
    self.rank = rank
    self.alpha = alpha
    self.targets = targets
  }

  /// The targets in the order of `AdaptedLayer.allCases`.
  public var orderedTargets: [AdaptedLayer] {
    AdaptedLayer.allCases.filter { targets.contains($0) }
  }
}
