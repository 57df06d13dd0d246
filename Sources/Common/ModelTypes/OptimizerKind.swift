/// The available optimizers. The raw value is the name in `cluster.yaml`.
public enum OptimizerKind: String, Hashable, Codable, Sendable, CaseIterable {
  /// - Source: Loshchilov & Hutter 2019, "Decoupled Weight Decay Regularization".
  case adamw
  /// Needs half of AdamW's state, and a learning rate that is 3 to 10 times lower.
  /// - Source: Chen et al. 2023, "Symbolic Discovery of Optimization Algorithms".
  case lion

  /// The number of optimizer state values per trainable parameter.
  public var momentCount: Int {
    switch self {
    case .adamw: 2
    case .lion: 1
    }
  }

  /// The default decay rates of its moments.
  public var betas: (first: Double, second: Double) {
    switch self {
    case .adamw: (0.9, 0.999)
    case .lion: (0.9, 0.99)
    }
  }
}
