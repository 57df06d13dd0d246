/// The number format that a model computes with. The raw value is the word in `cluster.yaml`.
public enum Precision: String, Hashable, Codable, Sendable, CaseIterable {
  /// Matrices that are quantised in the file stay quantised in memory; the tokens are the same as
  /// with the dequantised model.
  case f32
  /// Operands of matrix multiplications are rounded to bf16 and summed in f32; weights, keys and
  /// values take half the memory.
  case bf16
  /// Only for generation: the matrices of language model and vision tower are quantised to 8 bits,
  /// or stay at fewer bits if their file has fewer, and activations are rounded to 8 bits. The rest
  /// is as with `bf16`. `comd-dev parity precision` measures how much the answers change.
  case int8
}

/// The format of floating-point numbers: operands of matrix multiplications, keys and values, and
/// gradients sent between workers.
public enum FloatFormat: String, Hashable, Codable, Sendable, CaseIterable {
  case f32
  /// The upper half of an f32, rounded to nearest, ties to even.
  case bf16

  /// Bytes per number.
  public var bytes: Int { self == .f32 ? 4 : 2 }
}
