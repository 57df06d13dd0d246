import ComdKernels

/// The reference for the W8A8 matmul: `C = start + A · Wᵀ`.
///
/// The rows of A and of W are padded to blocks of 64, rotated and quantized. Then
/// `C = fma(Σ a · w · scale of a, scale of w / 64, start)`, where the sum is an exact integer.
/// - Parameters:
///   - a: (m, k).
///   - weight: (n, k).
///   - start: (m, n).
func w8a8MatMulReference(
  _ a: FloatBuffer, _ weight: FloatBuffer, k: Int, start: [Float], isNarrow: Bool = false
) -> [Float] {
  func rows(_ x: FloatBuffer, isNarrow: Bool) -> [(codes: [Int], scale: Float)] {
    stride(from: 0, to: x.count, by: k).map {
      quantized(rotated(x[$0..<$0 + k].array), isNarrow: isNarrow)
    }
  }
  let (tokens, outputs) = (rows(a, isNarrow: false), rows(weight, isNarrow: isNarrow))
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

/// - Parameter isNarrow: the terms 0, 1, 4, 5 and 2, 3, 6, 7 of every 8 are groups. The codes of
///   one sign in a group add up to at most 126 before they are rounded.
private func quantized(_ row: [Float], isNarrow: Bool = false) -> (codes: [Int], scale: Float) {
  var most = row.map(abs).max() ?? 0
  if isNarrow {
    func sum(_ x: [Float]) -> Float { (x[0] + x[1]) + (x[2] + x[3]) }
    let groups = row.indices.filter { [0, 2].contains($0 % 8) }.map { i in
      [0, 1, 4, 5].map { row[i + $0] }
    }
    most = (groups.map { sum($0.map(abs)) + abs(sum($0)) }.max() ?? 0) / 2 * (127 / 126)
  }
  guard most >= 0x1p-100 else { return (row.map { _ in 0 }, 0) }
  return (row.map { Int(($0 * (127 / most)).rounded(.toNearestOrEven)) }, most / 127)
}
