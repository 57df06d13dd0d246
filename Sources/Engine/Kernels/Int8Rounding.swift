public import ComdBasics

extension QuantizedRow {
  /// Quantises a row of weights to integers −127…127, ties to even, in blocks of 32 with a common
  /// scale. A block is 0 if its largest value is below 2⁻¹⁰⁰ or above 2¹²⁰.
  ///
  /// - Parameter values: (inputs), finite; a multiple of 32.
  public init(quantizing values: [Float]) {
    self.init(
      QuantizationFormat(bits: 8, block: 32, hasOffsets: false, scales: .f32),
      columns: values.count)
    var codes = codes
    for block in scales.indices {
      let range = 32 * block..<32 * (block + 1)
      // Floats without a sign are ordered like their bits.
      var largest: UInt32 = 0
      for index in range { largest = max(largest, abs(values[index]).bitPattern) }
      let most = Float(bitPattern: largest)
      guard most >= 0x1p-100, most <= 0x1p120 else { continue }
      scales[block] = most / 127
      let inverse = 127 / most
      // The sum has the rounded product in its low bits.
      for index in range {
        codes[index] = UInt8(truncatingIfNeeded: (values[index] * inverse + 0x1.8p23).bitPattern)
      }
    }
    self.codes = codes
  }
}
