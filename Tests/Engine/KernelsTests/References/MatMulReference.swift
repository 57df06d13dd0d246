import ComdKernels

/// The reference: each element is one chain of fused multiply-adds over k in order, which begins
/// at the old value (`accumulate`) or 0. `NativeMatMul` gives exactly these bits.
func matmulReference(
  into c: FloatBuffer, _ a: FloatBuffer, _ b: FloatBuffer, _ shape: MatMulShape
) {
  let (m, n, k) = (shape.m, shape.n, shape.k)
  for i in 0..<m {
    for j in 0..<n {
      var sum: Float = shape.accumulate ? c[i * n + j] : 0
      for p in 0..<k {
        let x = shape.transposeA ? a[p * m + i] : a[i * k + p]
        let y = shape.transposeB ? b[j * k + p] : b[p * n + j]
        sum.addProduct(x, y)
      }
      c[i * n + j] = sum
    }
  }
}

/// The reference for the bf16 matmul: both matrices are rounded first. Terms are processed in
/// groups of 32; the last group is padded with zeros. In each group the even terms form one chain
/// of fused multiply-adds from 0, the odd terms another; then `C = C + (even + odd)`. Subnormal
/// numbers are read and written as 0. `NativeMatMul` gives exactly these bits.
///
/// - Source: the dot product of bf16 tiles, Intel 64 and IA-32 Architectures Software Developer's
///   Manual, volume 2, TDPBF16PS; the padding and the order of groups are ours.
func bf16MatMulReference(
  into c: FloatBuffer, _ a: FloatBuffer, _ b: FloatBuffer, _ shape: MatMulShape
) {
  let (m, n, k) = (shape.m, shape.n, shape.k)
  func term(_ i: Int, _ j: Int, _ p: Int) -> (Float, Float) {
    guard p < k else { return (0, 0) }
    return (
      bf16Reference(flushed(shape.transposeA ? a[p * m + i] : a[i * k + p])),
      bf16Reference(flushed(shape.transposeB ? b[j * k + p] : b[p * n + j]))
    )
  }
  for i in 0..<m {
    for j in 0..<n {
      var sum = shape.accumulate ? flushed(c[i * n + j]) : 0
      for group in stride(from: 0, to: k, by: 32) {
        var (even, odd): (Float, Float) = (0, 0)
        for p in stride(from: group, to: group + 32, by: 2) {
          let (first, second) = (term(i, j, p), term(i, j, p + 1))
          even = flushed(even.addingProduct(first.0, first.1))
          odd = flushed(odd.addingProduct(second.0, second.1))
        }
        sum = flushed(sum + flushed(even + odd))
      }
      c[i * n + j] = sum
    }
  }
}

/// Replaces a subnormal number with 0 of the same sign.
private func flushed(_ x: Float) -> Float {
  abs(x) < .leastNormalMagnitude ? Float(signOf: x, magnitudeOf: 0) : x
}

/// The nearest bf16, ties to even; NaN stays NaN.
///
/// - Source: the format is f32's upper half.
func bf16Reference(_ value: Float) -> Float {
  let bits = value.bitPattern
  if value.isNaN { return Float(bitPattern: (bits | 0x40_0000) & 0xffff_0000) }
  let near = bits &+ 0x7fff &+ (bits >> 16 & 1)
  return Float(bitPattern: near & 0xffff_0000)
}
