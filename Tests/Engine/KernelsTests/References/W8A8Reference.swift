import ComdKernels

/// The reference for a matmul in integers: `C = start + A · Wᵀ`.
///
/// In W8A8, the rows of A and of W are padded to blocks of 64, rotated and quantized. Then
/// `C = fma(Σ a · w · scale of a, scale of w / 64, start)`, where the sum is an exact integer.
/// W16A16 has neither the rotation nor its factor of 64.
/// - Parameters:
///   - a: (m, k).
///   - weight: (n, k).
///   - start: (m, n).
func integerMatMulReference(
  _ a: FloatBuffer, _ weight: FloatBuffer, k: Int, start: [Float], _ integers: IntegerScheme
) -> [Float] {
  func rows(_ x: FloatBuffer, isNarrow: Bool) -> [(codes: [Int], scale: Float)] {
    stride(from: 0, to: x.count, by: k).map {
      let row = x[$0..<$0 + k].array
      return integers == .w16a16 ? quantized16(row) : quantized(rotated(row), isNarrow: isNarrow)
    }
  }
  let (tokens, outputs) = (
    rows(a, isNarrow: false), rows(weight, isNarrow: integers == .narrowW8A8)
  )
  return start.indices.map { index in
    let (x, w) = (tokens[index / outputs.count], outputs[index % outputs.count])
    let sum = zip(x.codes, w.codes).reduce(0) { $0 + $1.0 * $1.1 }
    return start[index].addingProduct(
      Float(sum) * x.scale, w.scale / (integers == .w16a16 ? 1 : 64))
  }
}

/// The squares are summed in 32 lanes, and those by halves.
private func quantized16(_ row: [Float]) -> (codes: [Int], scale: Float) {
  var lanes = [Float](repeating: 0, count: 32)
  for (index, x) in row.enumerated() { lanes[index % 32].addProduct(x, x) }
  while lanes.count > 1 { lanes = zip(lanes, lanes.suffix(lanes.count / 2)).map(+) }
  let norm = lanes[0].squareRoot()
  guard norm >= 0x1p-50 else { return (row.map { _ in 0 }, 0) }
  return (row.map { Int(($0 * (32_767 / norm)).rounded(.toNearestOrEven)) }, norm / 32_767)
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
