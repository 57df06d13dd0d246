import CComdKernels

/// `y += x`.
/// - Precondition: equal counts.
public func add(into y: FloatBuffer, _ x: FloatBuffer, on compute: Compute) {
  runElements(CK_ADD, into: y, x, on: compute)
}

/// `y = a + b`; `y` may be either of them.
/// - Precondition: equal counts.
public func add(_ a: FloatBuffer, _ b: FloatBuffer, into y: FloatBuffer, on compute: Compute) {
  runElements(CK_SUM, into: y, a, b, on: compute)
}

/// `y += a · x`, fused.
/// - Precondition: equal counts.
public func addScaled(into y: FloatBuffer, _ x: FloatBuffer, by a: Float, on compute: Compute) {
  runElements(CK_ADD_SCALED, into: y, x, factor: a, on: compute)
}

/// Rounds `x` to bf16 in place, ties to even; NaN stays NaN.
public func roundToBF16(_ x: FloatBuffer, on compute: Compute) {
  runElements(CK_ROUND, into: x, x, on: compute)
}

/// Packs values that are exact in bf16, such as the result of `roundToBF16`, into 2 bytes each.
/// - Returns: ((n + 1) / 2), to be read as bytes: the upper bytes of the values, little-endian.
public func packBF16(_ x: FloatBuffer) -> FloatBuffer {
  let bytes = FloatBuffer(zeros: (x.count + 1) / 2)
  unsafe ck_bf16_pack(bytes.base, x.base, x.count)
  return bytes
}

extension FloatBuffer {
  /// Unpacks bf16 values, 2 bytes each, into new memory; the inverse of `packBF16`.
  /// - Precondition: an even number of bytes.
  public init(bf16 bytes: UnsafeRawBufferPointer) {
    precondition(bytes.count % 2 == 0, "2 bytes for each value expected, \(bytes.count) given")
    self.init(zeros: bytes.count / 2)
    if let start = bytes.baseAddress { unsafe ck_bf16_unpack(base, start, count) }
  }
}

/// `x *= a`.
public func scale(_ x: FloatBuffer, by a: Float, on compute: Compute) {
  runElements(CK_SCALE, into: x, factor: a, on: compute)
}

/// `sums += Σ rows of x`, where each column is summed in row order (the gradient of a bias).
///
/// - Parameters:
///   - sums: (C), added to.
///   - x: (T, C).
/// - Precondition: `x.count` is a multiple of `sums.count`.
public func addColumnSums(into sums: FloatBuffer, _ x: FloatBuffer, on compute: Compute) {
  runColumns(sums: sums, products: nil, x, nil, columns: sums.count, on: compute)
}

/// LayerScale: `y = x · s`, column by column; `y` may be `x` itself.
///
/// - Parameters:
///   - y: (T, C), overwritten.
///   - x: (T, C).
///   - scales: (C).
/// - Source: Touvron et al. 2021 (CaiT), eq. 4.
public func layerScale(
  into y: FloatBuffer, _ x: FloatBuffer, scales: FloatBuffer, on compute: Compute
) {
  runRows(CK_SCALE_COLUMNS, into: y, x, weight: scales, on: compute)
}

/// The gradients of `layerScale`: `dx = dy · s`, `dScales += Σ rows of dy · x`.
///
/// - Parameters:
///   - dx: (T, C), overwritten; may be `dy` itself, not `x`.
///   - dScales: (C), added to, rows in order; nil: frozen.
public func layerScaleBackward(
  dx: FloatBuffer, dScales: FloatBuffer?, dy: FloatBuffer, _ x: FloatBuffer, scales: FloatBuffer,
  on compute: Compute
) {
  precondition(x.count == dy.count && x.count == dx.count, "equal counts expected")
  if let dScales {
    precondition(dScales.count == scales.count, "\(scales.count) scales expected")
    runColumns(sums: nil, products: dScales, dy, x, columns: scales.count, on: compute)
  }
  runRows(CK_SCALE_COLUMNS, into: dx, dy, weight: scales, on: compute)
}

/// A checksum that almost certainly changes with any bit and with the order of values: it detects
/// faults of machines, not attacks. The same on every processor.
///
/// Values are added in parts, each while it is in the cache.
public struct Checksum {
  private var sum = ck_checksum()

  public init() { unsafe ck_checksum_begin(&sum) }

  /// - Precondition: the number of values taken before is a multiple of 64.
  public mutating func take(_ x: FloatBuffer) {
    precondition(sum.count % Int(ck_checksum_lanes) == 0, "parts of 64 values and more expected")
    unsafe ck_checksum_take(&sum, x.base, x.count)
  }

  public var value: UInt64 {
    var sum = sum
    return unsafe ck_checksum_end(&sum)
  }
}
