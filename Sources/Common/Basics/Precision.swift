/// A model's compute precision. The raw value is the name in `cluster.yaml`.
public enum Precision: String, Hashable, Codable, Sendable, CaseIterable {
  /// Quantized matrices stay quantized in memory; the output tokens are the same as with the
  /// dequantized model.
  case f32
  /// Matmul operands are rounded to bf16 and accumulated in f32; weights and the KV cache take half
  /// the memory.
  case bf16
  /// Inference only: the matrices of the language model and the vision tower are quantized to 8
  /// bits, or keep fewer bits if their file has fewer, and activations are rounded to 8 bits. The
  /// rest is as with `bf16`. `comd-dev parity precision` measures how much the answers change.
  case int8
  /// Weights have 8 bits and a scale per output channel, activations 8 bits and a scale per token,
  /// both after a Hadamard rotation. The vision tower's attention is in 8 bits, too. Faster and
  /// more accurate than `int8`. Matrices that their file has quantized, a tied embedding and the
  /// rest are as with `int8`.
  ///
  /// In training, it applies to a frozen vision tower and to the layers of a frozen language model,
  /// forward and backward. The rest is as with `w16a16`.
  case w8a8
  /// Weights and activations are 16-bit integers, with scales as in `w8a8`. The rest is in f32.
  ///
  /// In training, it applies to the forward pass of a frozen language model, whose layers' backward
  /// pass is in `w8a8`.
  case w16a16

  /// Whether a model can be trained in this precision.
  public var isTrainable: Bool { self != .int8 }

  /// Whether a language model can be trained in this precision only if its own weights are frozen.
  public var needsFrozenLanguageModel: Bool { self == .w8a8 || self == .w16a16 }
}

/// The floating-point format of matmul operands, the KV cache, and gradients sent between workers.
public enum FloatFormat: String, Hashable, Codable, Sendable, CaseIterable {
  case f32
  /// The upper half of an f32, rounded to nearest, ties to even.
  case bf16

  /// Bytes per number.
  public var bytes: Int { self == .f32 ? 4 : 2 }
}
