/// Activation functions, with the names used by Hugging Face.
public enum Activation: String, Hashable, Sendable, CaseIterable {
  /// `x · σ(x)`
  case silu
  /// `x · Φ(x)`, with the error function. Source: Hendrycks & Gimpel 2016, eq. 1.
  case gelu
  /// `x / 2 · (1 + tanh(√(2/π) · (x + 0.044715 x³)))`: the same paper's approximation.
  case geluTanh = "gelu_pytorch_tanh"
  /// `x · σ(1.702 x)`, as in CLIP.
  case quickGELU = "quick_gelu"
}

/// The activation function of the gate in a gated feed-forward layer.
public enum GateActivation: String, Hashable, Sendable, CaseIterable {
  /// SwiGLU.
  case silu
  /// GeGLU, with the tanh approximation.
  case geluTanh = "gelu_pytorch_tanh"
}
