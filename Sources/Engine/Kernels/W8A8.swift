import CComdKernels

// W8A8: 8-bit weights with one scale per output channel, and 8-bit activations with one per token.
// Both are first multiplied with the same block-diagonal Hadamard matrix. That leaves the product
// unchanged, and spreads outliers over their blocks of 64, without calibration data.

extension PackedMatrix {
  /// Allocates a linear layer's weight (outputs, inputs) in W8A8; set every row with `quantizeRow`.
  /// See `pack` for `memory`.
  ///
  /// Every instruction set gives bit-identical products. A token whose activations are not
  /// finite gets NaN in all outputs.
  /// - Parameter isNarrow: costs the weights about 0.8 bits, and is 1.5 times as fast with AVX2.
  /// - Precondition: `inputs` is within `w8a8Inputs`; `compute.canReadQuantized`.
  /// - Source: Ashkboos et al. 2024 (QuaRot), for the rotation.
  public init(
    w8a8 shape: (outputs: Int, inputs: Int), isNarrow: Bool = false, in memory: Arena,
    on compute: Compute
  ) {
    precondition(compute.canReadQuantized, "only the native backend reads quantized matrices")
    precondition(Self.w8a8Inputs ~= shape.inputs, "\(shape.inputs) inputs are out of range")
    self.init(
      n: shape.outputs, k: shape.inputs, codes: nil, isW8A8: true, isNarrow: isNarrow,
      instructionSet: compute.instructionSet,
      panels: memory.floats(Self.bytes(w8a8: shape, on: compute) / 4))
    panels.fill(0)
  }

  /// The numbers of inputs whose sums fit 32 bits.
  public static let w8a8Inputs = 1...131_072

  /// Bytes that a linear layer's weight takes in W8A8.
  public static func bytes(w8a8 shape: (outputs: Int, inputs: Int), on compute: Compute) -> Int {
    unsafe ck_w8a8_bytes(compute.pool, shape.outputs, shape.inputs)
  }

  /// Rotates and quantizes the weights of one output.
  ///
  /// - Parameter values: (inputs).
  public func quantizeRow(_ row: Int, _ values: [Float], on compute: Compute) {
    precondition(isW8A8 && (0..<n).contains(row) && values.count == k, "row \(row) does not fit")
    check(on: compute)
    var scratch = values + repeatElement(0, count: Int(CK_W8A8_BLOCK))
    unsafe ck_w8a8_place(compute.pool, panels.base, k, row, &scratch, isNarrow)
  }
}
