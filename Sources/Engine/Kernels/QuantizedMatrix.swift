import CComdKernels
public import ComdBasics

/// How a quantised matrix is stored and multiplied.
public struct QuantizedLayout: Hashable, Sendable {
  /// The precision of the activations that are multiplied with the weights.
  public enum Activations: Hashable, Sendable {
    /// That of `Compute.matmulFormat`: the result has the bits of a matmul with the dequantised
    /// weights.
    case f32
    /// Rounded to integers −127…127, with a scale for each 256 terms of a row, and multiplied as
    /// integers. Every instruction set gives the bits of `int8MatMulReference`.
    case int8
  }

  public let format: QuantizationFormat
  public let activations: Activations

  /// Formats with kernels: those of GGUF's encodings, and 8 bits in blocks of 32 with scales in
  /// f32.
  private static let supported: Set<QuantizationFormat> = [
    QuantizationFormat(bits: 4, block: 32, hasOffsets: false, scales: .f16),
    QuantizationFormat(bits: 4, block: 32, hasOffsets: true, scales: .f16),
    QuantizationFormat(bits: 4, block: 32, hasOffsets: true, scales: .superBlock),
    QuantizationFormat(bits: 8, block: 32, hasOffsets: false, scales: .f32),
    QuantizationFormat(bits: 8, block: 32, hasOffsets: false, scales: .f16),
    QuantizationFormat(bits: 5, block: 32, hasOffsets: false, scales: .f16),
    QuantizationFormat(bits: 5, block: 32, hasOffsets: true, scales: .f16),
    QuantizationFormat(bits: 5, block: 32, hasOffsets: true, scales: .superBlock),
    QuantizationFormat(bits: 6, block: 16, hasOffsets: false, scales: .superBlock),
  ]

  /// - Precondition: there are kernels for the format.
  public init(_ format: QuantizationFormat, activations: Activations = .f32) {
    precondition(Self.supported.contains(format), "no kernel for \(format)")
    self.format = format
    self.activations = activations
  }

  /// The number of a layer's inputs must be a multiple of this.
  public var group: Int { Int(format.scales == .superBlock ? SUPER_BLOCK : QUANT_GROUP) }

  func description(of panels: FloatBuffer?) -> ck_quantized {
    var codes = unsafe ck_quantized()
    unsafe codes.bits = Int32(format.bits)
    unsafe codes.block = format.block
    unsafe codes.offsets = format.hasOffsets
    unsafe codes.scales =
      switch format.scales {
      case .f32: CK_SCALES_F32
      case .f16: CK_SCALES_F16
      case .superBlock: CK_SCALES_SUPER_BLOCK
      }
    unsafe codes.int8 = activations == .int8
    unsafe codes.panels = panels.map { unsafe UnsafeMutableRawPointer($0.base) }?
      .assumingMemoryBound(to: UInt8.self)
    return unsafe codes
  }
}

extension Compute {
  /// Whether the backend can multiply quantised matrices directly.
  public var canReadQuantized: Bool { openBLAS == nil }
}

extension PackedMatrix {
  /// Allocates a linear layer's quantised weight (outputs, inputs); set every row with `setRow`.
  /// See `pack` for `memory`.
  ///
  /// - Precondition: `inputs` is a multiple of the layout's `group`; `compute.canReadQuantized`.
  public init(
    outputs: Int, inputs: Int, codes layout: QuantizedLayout, in memory: Arena, on compute: Compute
  ) {
    precondition(compute.canReadQuantized, "only the native backend reads quantised matrices")
    precondition(
      inputs % layout.group == 0, "\(inputs) inputs are no whole groups of codes")
    var codes = unsafe layout.description(of: nil)
    let bytes = unsafe ck_quantized_bytes(compute.pool, &codes, outputs, inputs)
    self.init(
      n: outputs, k: inputs, codes: layout, instructionSet: compute.instructionSet,
      panels: memory.floats((bytes + 3) / 4))
    panels.fill(0)
  }

  /// Sets the weights of one output. Call it once for each row, from one thread at a time.
  ///
  /// - Precondition: `values` has the matrix's format and one code for each input.
  public func setRow(_ row: Int, _ values: QuantizedRow, on compute: Compute) {
    guard let layout = codes else { preconditionFailure("a matrix that is kept as floats") }
    check(on: compute)
    precondition((0..<n).contains(row), "row \(row) of \(n)")
    precondition(
      values.format == layout.format && values.codes.count == k,
      "\(values.codes.count) codes of \(values.format) for \(k) inputs of \(layout.format)")
    var codes = unsafe layout.description(of: panels)
    unsafe values.codes.withUnsafeBufferPointer { bytes in
      unsafe values.scales.withUnsafeBufferPointer { scales in
        unsafe values.offsets.withUnsafeBufferPointer { offsets in
          unsafe values.scaleSteps.withUnsafeBufferPointer { scaleSteps in
            unsafe values.offsetSteps.withUnsafeBufferPointer { offsetSteps in
              var coded = unsafe ck_quant_row(
                codes: bytes.baseAddress, scales: scales.baseAddress,
                offsets: offsets.baseAddress, scale_steps: scaleSteps.baseAddress,
                offset_steps: offsetSteps.baseAddress)
              unsafe ck_quantized_place(compute.pool, &codes, k, row, &coded)
            }
          }
        }
      }
    }
  }

  /// Bytes that a linear layer's weight takes: quantised, or packed as floats if `layout` is nil.
  /// For a backend that does not pack, the size of the plain weight.
  public static func bytes(
    outputs: Int, inputs: Int, codes layout: QuantizedLayout?, on compute: Compute
  ) -> Int {
    guard compute.canReadQuantized else { return 4 * outputs * inputs }
    guard let layout else { return 4 * floats(outputs: outputs, inputs: inputs, on: compute) }
    var codes = unsafe layout.description(of: nil)
    return unsafe ck_quantized_bytes(compute.pool, &codes, outputs, inputs)
  }

  /// The size, in floats, of a weight packed by the native backend.
  static func floats(outputs: Int, inputs: Int, on compute: Compute) -> Int {
    let bytes = unsafe ck_packed_bytes(
      compute.pool, outputs, inputs, compute.matmulFormat == .bf16)
    return (bytes + 3) / 4
  }

  /// Reads rows of a packed weight, dequantised if necessary: `y[t] = W[ids[t]]`.
  ///
  /// - Parameters:
  ///   - y: (T, inputs), overwritten.
  ///   - ids: (T), each below `outputs`.
  public func gatherRows(into y: FloatBuffer, ids: [Int32], on compute: Compute) {
    check(on: compute)
    precondition(integers == nil, "the rows of this matrix cannot be read")
    precondition(y.count == ids.count * k, "(\(ids.count), \(k)) expected")
    for (place, id) in ids.enumerated() {
      precondition((0..<n).contains(Int(id)), "row \(id) of \(n)")
      let row = y[place * k..<(place + 1) * k]
      if let codes {
        var codes = unsafe codes.description(of: panels)
        unsafe ck_quantized_row(compute.pool, &codes, k, Int(id), row.base)
      } else {
        unsafe ck_packed_row(
          compute.pool, n, k, matmulFormat == .bf16, Int(id), panels.base, row.base)
      }
    }
  }
}
