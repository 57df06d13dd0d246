public import ModelTypes

extension QuantizedRow {
  /// Quantises a row of weights to 8 bits, in blocks of 32 with a common scale.
  ///
  /// - Parameter values: (inputs), finite; a multiple of 32.
  public init(quantizing values: [Float]) {
    self.init(
      QuantizationFormat(bits: 8, block: 32, hasOffsets: false, scales: .f32),
      columns: values.count)
    for block in scales.indices {
      let range = 32 * block..<32 * (block + 1)
      let (integers, scale) = roundedToInt8(values[range])
      codes.replaceSubrange(range, with: integers.map { UInt8(bitPattern: Int8($0)) })
      scales[block] = scale
    }
  }
}

/// Rounds values to integers −127…127 times a common scale, ties to even. All are 0 if the largest
/// value is unusable as a scale (below 2⁻¹⁰⁰, above 2¹²⁰ or not a number).
func roundedToInt8(_ values: ArraySlice<Float>) -> (integers: [Int32], scale: Float) {
  let most = values.reduce(Float(0)) { abs($1) > $0 ? abs($1) : $0 }
  guard most >= 0x1p-100, most <= 0x1p120 else {
    return (values.map { _ in 0 }, 0)
  }
  let inverse = 127 / most
  let integers = values.map { Int32(($0.isNaN ? 0 : $0 * inverse).rounded(.toNearestOrEven)) }
  return (integers, most / 127)
}
