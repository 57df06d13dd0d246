/// How a quantized matrix stores its weights: weight = scale · code, or scale · code + offset. A
/// block of adjacent weights in a row shares a scale and an offset.
///
/// The multiplications are exact in f32 and the sum is rounded once, so the weights are
/// bit-identical to those of ggml and its `gguf` package.
public struct QuantizationFormat: Hashable, Sendable {
  /// With 4, 5 or 6 bits, codes are 0…2^bits−1; in formats without offsets, 2^(bits−1) is
  /// subtracted from the code. With 8 bits, codes are −128…127 in two's complement.
  public let bits: Int
  /// The number of weights that share a scale: 16 or 32.
  public let block: Int
  public let hasOffsets: Bool
  public let scales: Scales

  /// How scales and offsets are stored.
  public enum Scales: Hashable, Sendable {
    case f32, f16
    /// An 8-bit integer for each block, times an f16 number for each super-block of 256 weights.
    case superBlock
  }

  /// The number of weights in a super-block.
  public static let superBlock = 256

  public init(bits: Int, block: Int, hasOffsets: Bool, scales: Scales) {
    self.bits = bits
    self.block = block
    self.hasOffsets = hasOffsets
    self.scales = scales
  }

  /// Weights that share one element of `QuantizedRow.scales`.
  public var weightsPerScale: Int { scales == .superBlock ? Self.superBlock : block }

  /// The integer that a code stands for.
  public func value(of code: UInt8) -> Int32 {
    bits == 8 ? Int32(Int8(bitPattern: code)) : Int32(code) - (hasOffsets ? 0 : 1 << (bits - 1))
  }
}

/// One row of a quantized matrix.
public struct QuantizedRow: Sendable {
  public let format: QuantizationFormat
  /// One byte for each weight.
  public var codes: [UInt8]
  /// One for each block, or for each super-block.
  public var scales: [Float]
  /// The offsets, laid out like `scales`. The list is empty if the format has none.
  public var offsets: [Float]
  /// For each block, the factors for its super-block's scale and offset; empty without
  /// super-blocks.
  public var scaleSteps, offsetSteps: [Int8]

  /// A row of zeros.
  /// - Precondition: `columns` is a multiple of the block size, or of the super-block size if the
  ///   format has super-blocks.
  public init(_ format: QuantizationFormat, columns: Int) {
    precondition(columns % format.weightsPerScale == 0, "\(columns) columns are not whole blocks")
    self.format = format
    codes = Array(repeating: 0, count: columns)
    scales = Array(repeating: 0, count: columns / format.weightsPerScale)
    offsets = format.hasOffsets ? scales : []
    let steps = format.scales == .superBlock ? columns / format.block : 0
    scaleSteps = Array(repeating: 0, count: steps)
    offsetSteps = format.hasOffsets ? scaleSteps : []
  }

  public func scale(ofBlock block: Int) -> Float { number(scales, scaleSteps, block) }

  /// 0 without offsets.
  public func offset(ofBlock block: Int) -> Float {
    format.hasOffsets ? number(offsets, offsetSteps, block) : 0
  }

  private func number(_ values: [Float], _ steps: [Int8], _ block: Int) -> Float {
    steps.isEmpty
      ? values[block] : values[block * format.block / format.weightsPerScale] * Float(steps[block])
  }
}
