import Kernels

/// The reference for the W8A8 matmul: `C = start + A · Wᵀ`.
///
/// The rows of A and of W are padded to blocks of 64, rotated and quantized. Then
/// `C = fma(Σ a · w · scale of a, scale of w / 64, start)`, where the sum is an exact integer.
/// - Parameters:
///   - a: (m, k).
///   - weight: (n, k).
///   - start: (m, n).
func w8a8MatMulReference(_ a: FloatBuffer, _ weight: FloatBuffer, k: Int, start: [Float]) -> [Float]
{
  func rows(_ x: FloatBuffer) -> [(codes: [Int], scale: Float)] {
    stride(from: 0, to: x.count, by: k).map { quantized(rotated(x[$0..<$0 + k].array)) }
  }
  let (tokens, outputs) = (rows(a), rows(weight))
  return start.indices.map { index in
    let (x, w) = (tokens[index / outputs.count], outputs[index % outputs.count])
    let sum = zip(x.codes, w.codes).reduce(0) { $0 + $1.0 * $1.1 }
    return start[index].addingProduct(Float(sum) * x.scale, w.scale / 64)
  }
}

/// The unnormalized Walsh-Hadamard transform of each block, from the longest butterflies down.
private func rotated(_ row: [Float]) -> [Float] {
  var x = row + repeatElement(0, count: (64 - row.count % 64) % 64)
  for distance in [32, 16, 8, 4, 2, 1] {
    for i in x.indices where i & distance == 0 {
      (x[i], x[i + distance]) = (x[i] + x[i + distance], x[i] - x[i + distance])
    }
  }
  return x
}

private func quantized(_ row: [Float]) -> (codes: [Int], scale: Float) {
  let most = row.map(abs).max() ?? 0
  guard most >= 0x1p-100 else { return (row.map { _ in 0 }, 0) }
  return (row.map { Int(($0 * (127 / most)).rounded(.toNearestOrEven)) }, most / 127)
}
