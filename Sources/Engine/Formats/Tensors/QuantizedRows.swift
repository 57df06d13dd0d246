public import ComdBasics

extension TensorEncoding {
  /// The format of the quantization, or nil for an encoding that is not quantized.
  public var quantization: QuantizationFormat? {
    switch self {
    case .q40: QuantizationFormat(bits: 4, block: 32, hasOffsets: false, scales: .f16)
    case .q41: QuantizationFormat(bits: 4, block: 32, hasOffsets: true, scales: .f16)
    case .q50: QuantizationFormat(bits: 5, block: 32, hasOffsets: false, scales: .f16)
    case .q80: QuantizationFormat(bits: 8, block: 32, hasOffsets: false, scales: .f16)
    case .q51: QuantizationFormat(bits: 5, block: 32, hasOffsets: true, scales: .f16)
    case .q4K: QuantizationFormat(bits: 4, block: 32, hasOffsets: true, scales: .superBlock)
    case .q5K: QuantizationFormat(bits: 5, block: 32, hasOffsets: true, scales: .superBlock)
    case .q6K: QuantizationFormat(bits: 6, block: 16, hasOffsets: false, scales: .superBlock)
    case .f32, .f16, .bf16, .other: nil
    }
  }
}

extension QuantizedRow {
  /// Reads stored blocks.
  /// - Precondition: `bytes` are the whole blocks of one row, which has as many columns as `codes`.
  mutating func read(_ bytes: Span<UInt8>, _ encoding: TensorEncoding) {
    for block in 0..<bytes.count / encoding.bytesPerBlock {
      let source = block * encoding.bytesPerBlock
      switch encoding {
      case .q40: nibbles(bytes, block, scale: source, minimum: nil, high: nil, low: source + 2)
      case .q41:
        nibbles(bytes, block, scale: source, minimum: source + 2, high: nil, low: source + 4)
      case .q50:
        nibbles(bytes, block, scale: source, minimum: nil, high: source + 2, low: source + 6)
      case .q51:
        nibbles(
          bytes, block, scale: source, minimum: source + 2, high: source + 4, low: source + 8)
      case .q80:
        scales[block] = half(bytes, source)
        store(at: block * 32) { fields(bytes, source + 2 + $0, from: 0, bits: 8) }
      case .q4K: superBlock(bytes, block, source, high: nil, low: source + 16)
      case .q5K: superBlock(bytes, block, source, high: source + 16, low: source + 48)
      case .q6K: sixBits(bytes, block, source)
      case .f32, .f16, .bf16, .other: preconditionFailure("an encoding without codes")
      }
    }
  }

  private mutating func nibbles(
    _ bytes: Span<UInt8>, _ block: Int, scale: Int, minimum: Int?, high: Int?, low: Int
  ) {
    scales[block] = half(bytes, scale)
    if let minimum { offsets[block] = half(bytes, minimum) }
    let fifth = high.map { word32(bytes, $0) }
    for index in 0..<16 {
      var a = bytes[low + index] & 0xF
      var b = bytes[low + index] >> 4
      if let fifth {
        a |= UInt8(fifth >> UInt32(index) & 1) << 4
        b |= UInt8(fifth >> UInt32(index + 16) & 1) << 4
      }
      codes[block * 32 + index] = a
      codes[block * 32 + index + 16] = b
    }
  }

  private mutating func superBlock(
    _ bytes: Span<UInt8>, _ block: Int, _ source: Int, high: Int?, low: Int
  ) {
    scales[block] = half(bytes, source)
    offsets[block] = -half(bytes, source + 2)
    for group in 0..<8 {
      let (scale, minimum) = sixBitPair(bytes, source + 4, group)
      scaleSteps[block * 8 + group] = Int8(scale)
      offsetSteps[block * 8 + group] = Int8(minimum)
      store(at: block * 256 + group * 32) { index in
        let fifth = high.map { fields(bytes, $0 + index, from: group, bits: 1) } ?? 0
        let lowFour = fields(bytes, low + group / 2 * 32 + index, from: group % 2 * 4, bits: 4)
        return lowFour | fifth << 4
      }
    }
  }

  private mutating func sixBits(_ bytes: Span<UInt8>, _ block: Int, _ source: Int) {
    scales[block] = half(bytes, source + 208)
    for group in 0..<16 {
      scaleSteps[block * 16 + group] = Int8(bitPattern: bytes[source + 192 + group])
    }
    // Four bits of a code are in the first 128 bytes of the block, the upper two in the next 64.
    for group in 0..<8 {
      let part = group / 4
      let quarter = group % 4
      let low = source + part * 64 + quarter % 2 * 32
      let high = source + 128 + part * 32
      store(at: block * 256 + group * 32) { index in
        fields(bytes, low + index, from: quarter / 2 * 4, bits: 4)
          | fields(bytes, high + index, from: 2 * quarter, bits: 2) << 4
      }
    }
  }

  /// Sets 32 codes, eight at a time: a model has billions.
  @inline(__always)
  private mutating func store(at start: Int, _ eight: (_ index: Int) -> UInt64) {
    precondition(start + 32 <= codes.count, "codes beyond the row")
    unsafe codes.withUnsafeMutableBytes { target in
      for index in stride(from: 0, to: 32, by: 8) {
        unsafe target.storeBytes(of: eight(index), toByteOffset: start + index, as: UInt64.self)
      }
    }
  }
}

/// Some bits of each of eight bytes, moved to the low end of their byte.
@inline(__always)
private func fields(_ bytes: Span<UInt8>, _ at: Int, from first: Int, bits: Int) -> UInt64 {
  let word = unsafe bytes.bytes.unsafeLoadUnaligned(fromByteOffset: at, as: UInt64.self)
  return word &>> first & (0x0101_0101_0101_0101 &* (1 &<< bits &- 1))
}

/// Scale and minimum of a group, 6 bits each. Groups 0…3 use the low 6 bits of bytes 0…7. Groups
/// 4…7 use the nibbles of bytes 8…11; their two upper bits are the upper bits of bytes 0…7.
private func sixBitPair(
  _ bytes: Span<UInt8>, _ at: Int, _ group: Int
) -> (scale: UInt8, minimum: UInt8) {
  if group < 4 { return (bytes[at + group] & 63, bytes[at + group + 4] & 63) }
  return (
    bytes[at + group + 4] & 0xF | (bytes[at + group - 4] >> 6) << 4,
    bytes[at + group + 4] >> 4 | (bytes[at + group] >> 6) << 4
  )
}
