import CComdKernels

/// Integer weights with one scale per output channel, which are multiplied with integer activations
/// with one scale per token. The sums are exact, so every instruction set gives the same bits.
public enum IntegerScheme: String, Sendable, CaseIterable {
  /// 8 bits on both sides. Both are first multiplied with the same block-diagonal Hadamard matrix.
  /// That leaves the product unchanged, and spreads outliers over their blocks of 64, without
  /// calibration data.
  /// - Source: Ashkboos et al. 2024 (QuaRot), for the rotation.
  case w8a8
  /// Costs the weights about 0.8 bits, and is 1.5 times as fast with AVX2.
  case narrowW8A8
  /// 16 bits on both sides, with rows scaled by their Euclidean norm.
  case w16a16

  /// The numbers of inputs whose sums fit 32 bits.
  public static let inputs: ClosedRange<Int> = 1...131_072

  /// Bytes that a linear layer's weight takes.
  public func bytes(outputs: Int, inputs: Int, on compute: Compute) -> Int {
    unsafe ck_w8a8_bytes(compute.pool, outputs, inputs, code)
  }

  var code: ck_integers {
    switch self {
    case .w8a8: CK_W8A8
    case .narrowW8A8: CK_W8A8_NARROW
    case .w16a16: CK_W16A16
    }
  }
}

extension PackedMatrix {
  /// Allocates a linear layer's weight; set every row with `quantizeRow`. See `pack` for `memory`.
  ///
  /// A token whose activations are not finite gets NaN in all outputs.
  /// - Precondition: `inputs` is within `IntegerScheme.inputs`; `compute.canReadQuantized`.
  public init(
    _ integers: IntegerScheme, outputs: Int, inputs: Int, in memory: Arena, on compute: Compute
  ) {
    precondition(compute.canReadQuantized, "only the native backend reads quantized matrices")
    precondition(IntegerScheme.inputs ~= inputs, "\(inputs) inputs are out of range")
    self.init(
      n: outputs, k: inputs, codes: nil, integers: integers,
      instructionSet: compute.instructionSet,
      panels: memory.floats(integers.bytes(outputs: outputs, inputs: inputs, on: compute) / 4))
    panels.fill(0)
  }

  /// Quantizes a whole weight, (outputs, inputs).
  public init(
    _ integers: IntegerScheme, of weight: FloatBuffer, outputs: Int, in memory: Arena,
    on compute: Compute
  ) {
    self.init(integers, outputs: outputs, inputs: weight.count / outputs, in: memory, on: compute)
    for row in 0..<n { quantizeRow(row, weight[row * k..<(row + 1) * k].array, on: compute) }
  }

  public var isW8A8: Bool { integers == .w8a8 || integers == .narrowW8A8 }

  /// Quantizes the weights of one output.
  ///
  /// - Parameter values: (inputs).
  public func quantizeRow(_ row: Int, _ values: [Float], on compute: Compute) {
    guard let integers, (0..<n).contains(row), values.count == k else {
      preconditionFailure("row \(row) does not fit")
    }
    check(on: compute)
    var scratch = values + repeatElement(0, count: Int(CK_W8A8_BLOCK))
    unsafe ck_w8a8_place(compute.pool, panels.base, k, row, &scratch, integers.code)
  }
}
