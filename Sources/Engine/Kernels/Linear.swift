/// A linear layer: `Y = X · Wᵀ + b`, by rows.
///
/// - Parameters:
///   - y: (T, out), overwritten.
///   - x: (T, in).
///   - weight: (out, in) row-major, as Hugging Face stores it.
///   - packed: the same weight packed by `packLinear` on this `compute`; faster and bit-identical.
///   - bias: (out).
///   - update: (T, out), added to Y.
/// - Precondition: the counts fit; `rows` is T.
public func linear(
  into y: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer, packed: PackedMatrix? = nil,
  bias: FloatBuffer?, adding update: LowRankProduct? = nil, rows: Int, on compute: Compute
) {
  guard rows > 0 else { return }
  let inputs = x.count / rows
  let outputs = y.count / rows
  precondition(bias.map { $0.count == outputs } ?? true, "a bias of \(outputs) expected")
  if let packed {
    let shape = MatMulShape(m: rows, n: outputs, k: inputs, transposeB: true)
    return matmul(into: y, x, packed, bias: bias, shape, adding: update, on: compute)
  }
  if let bias {
    for row in 0..<rows { y[row * outputs..<(row + 1) * outputs].copy(from: bias) }
  }
  let shape = MatMulShape(
    m: rows, n: outputs, k: inputs, transposeB: true, accumulate: bias != nil)
  matmul(into: y, x, weight, shape, on: compute)
  update?.add(to: y, on: compute)
}

/// Packs a linear layer's weight, (out, in), into `memory` for `linear`; nil when the backend does
/// not use packed weights.
public func packLinear(
  _ weight: FloatBuffer, outputs: Int, in memory: Arena, on compute: Compute
) -> PackedMatrix? {
  pack(
    weight, MatMulShape(m: 0, n: outputs, k: weight.count / outputs, transposeB: true), in: memory,
    on: compute)
}

/// The gradients of `linear`: `dX = dY · W`, `dW += dYᵀ · X`, `db += Σ rows of dY`.
///
/// - Parameters:
///   - dx: (T, in), overwritten, or added to with `accumulateInput`; nil: not wanted.
///   - dWeight: (out, in), added to; nil: frozen, costs nothing.
///   - dBias: (out), added to; nil: frozen or absent.
///   - dy: (T, out).
///   - x: (T, in), the layer's input.
///   - weight: (out, in).
public func linearBackward(
  dx: FloatBuffer?, dWeight: FloatBuffer?, dBias: FloatBuffer?, dy: FloatBuffer, _ x: FloatBuffer,
  weight: FloatBuffer,
  rows: Int, accumulateInput: Bool = false, on compute: Compute
) {
  guard rows > 0 else { return }
  let inputs = x.count / rows
  let outputs = dy.count / rows
  if let dx {
    matmul(
      into: dx, dy, weight,
      MatMulShape(m: rows, n: inputs, k: outputs, accumulate: accumulateInput), on: compute)
  }
  if let dWeight {
    matmul(
      into: dWeight, dy, x,
      MatMulShape(m: outputs, n: inputs, k: rows, transposeA: true, accumulate: true), on: compute)
  }
  if let dBias { addColumnSums(into: dBias, dy, on: compute) }
}
