import ComdBasics

/// Decodes stored elements to f32, exactly as ggml and its `gguf` Python package do.
///
/// - Parameters:
///   - bytes: whole blocks, little-endian.
///   - target: receives `bytes.count / bytesPerBlock · elementsPerBlock` elements from `start` on.
/// - Precondition: the elements fit, and the encoding is not `.other`.
/// - Source: ggml-quants.c, `dequantize_row_*`; block layouts in ggml-common.h.
func dequantize(
  _ bytes: Span<UInt8>, _ encoding: TensorEncoding, into target: UnsafeMutableBufferPointer<Float>,
  at start: Int
) {
  let blocks = bytes.count / encoding.bytesPerBlock
  precondition(
    bytes.count == blocks * encoding.bytesPerBlock
      && start + blocks * encoding.elementsPerBlock <= target.count,
    "stored elements do not fit")
  if let form = encoding.quantization {
    unsafe decodeBlocks(bytes, encoding, form, into: target, at: start)
    return
  }
  unsafe bytes.withUnsafeBytes { source in
    unsafe decodeNumbers(
      source, encoding, into: UnsafeMutableBufferPointer(rebasing: target[start..<start + blocks]))
  }
}

/// Numbers without blocks. A model has billions, so the compiler must vectorise these loops.
private func decodeNumbers(
  _ source: UnsafeRawBufferPointer, _ encoding: TensorEncoding,
  into target: UnsafeMutableBufferPointer<Float>
) {
  func word<Word: FixedWidthInteger & BitwiseCopyable>(_ index: Int, _: Word.Type) -> Word {
    let at = index * MemoryLayout<Word>.size
    return Word(littleEndian: unsafe source.loadUnaligned(fromByteOffset: at, as: Word.self))
  }
  switch encoding {
  case .f32:
    for index in target.indices {
      unsafe target[index] = Float(bitPattern: word(index, UInt32.self))
    }
  case .f16:
    for index in target.indices {
      // `Float16` would call a library function for each number.
      let half = UInt32(word(index, UInt16.self))
      let size = (Float(bitPattern: (half & 0x7FFF) << 13) * 0x1p112).bitPattern
      let exponent: UInt32 = half & 0x7C00 == 0x7C00 ? 0x7F80_0000 : 0
      unsafe target[index] = Float(bitPattern: size | exponent | (half & 0x8000) << 16)
    }
  case .bf16:
    for index in target.indices {
      unsafe target[index] = Float(bitPattern: UInt32(word(index, UInt16.self)) << 16)
    }
  case .q40, .q41, .q50, .q51, .q80, .q4K, .q5K, .q6K, .other:
    preconditionFailure("an encoding that cannot be decoded")
  }
}

/// Decodes quantised blocks as defined in `QuantizationFormat`.
private func decodeBlocks(
  _ bytes: Span<UInt8>, _ encoding: TensorEncoding, _ form: QuantizationFormat,
  into target: UnsafeMutableBufferPointer<Float>, at start: Int
) {
  let elements = encoding.elementsPerBlock
  var row = QuantizedRow(form, columns: elements)
  for block in 0..<bytes.count / encoding.bytesPerBlock {
    let source = block * encoding.bytesPerBlock
    row.read(bytes.extracting(source..<source + encoding.bytesPerBlock), encoding)
    for index in 0..<elements {
      let byte = row.codes[index]
      let scale = row.scale(ofBlock: index / form.block)
      let code = Float(form.value(of: byte))
      // Without offsets nothing is added, because `+ 0` would turn −0 into +0.
      unsafe target[start + block * elements + index] =
        form.hasOffsets ? scale * code + row.offset(ofBlock: index / form.block) : scale * code
    }
  }
}

func word16(_ bytes: Span<UInt8>, _ at: Int) -> UInt16 {
  UInt16(bytes[at]) | UInt16(bytes[at + 1]) << 8
}

func word32(_ bytes: Span<UInt8>, _ at: Int) -> UInt32 {
  UInt32(word16(bytes, at)) | UInt32(word16(bytes, at + 2)) << 16
}

func half(_ bytes: Span<UInt8>, _ at: Int) -> Float {
  Float(Float16(bitPattern: word16(bytes, at)))
}
