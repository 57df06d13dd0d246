import ComdBasics
import Foundation

@testable import ComdKernels

/// The reference implementation of `softmaxCrossEntropy`, in f64.
func softmaxCrossEntropyReference(
  dLogits: FloatBuffer?, _ logits: FloatBuffer, targets: [Int32], counted: [Bool]
) -> Double {
  guard !targets.isEmpty else { return 0 }
  let columns = logits.count / targets.count
  precondition(logits.count == targets.count * columns, "(T, V) logits expected")
  precondition(counted.count == targets.count, "a mask of \(targets.count) expected")
  precondition(dLogits.map { $0.count == logits.count } ?? true, "(T, V) expected")
  var loss = 0.0
  for (row, target) in targets.enumerated() {
    let x = logits[row * columns..<(row + 1) * columns].array.map(Double.init)
    guard counted[row] else {
      dLogits?[row * columns..<(row + 1) * columns].fill(0)
      continue
    }
    precondition(target >= 0 && Int(target) < columns, "target \(target) not in 0..<\(columns)")
    let top = x.max() ?? 0
    let sum = x.reduce(0) { $0 + exp($1 - top) }
    loss += top + log(sum) - x[Int(target)]
    if let dLogits {
      for c in 0..<columns {
        dLogits[row * columns + c] = Float(exp(x[c] - top) / sum - (c == Int(target) ? 1 : 0))
      }
    }
  }
  return loss
}

/// The reference implementation of `layerNorm`.
func layerNormReference(
  into y: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer, bias: FloatBuffer, eps: Float
) {
  let columns = weight.count
  precondition(x.count == y.count && x.count % columns == 0, "rows of \(columns) expected")
  precondition(bias.count == columns, "a bias of \(columns) expected")
  for start in stride(from: 0, to: x.count, by: columns) {
    let (mean, r) = momentsReference(x[start..<start + columns], eps: eps)
    for c in 0..<columns {
      y[start + c] = Float((Double(x[start + c]) - mean) * r) * weight[c] + bias[c]
    }
  }
}

/// The reference implementation of `layerNormBackward`.
func layerNormBackwardReference(
  dx: FloatBuffer, dWeight: FloatBuffer?, dBias: FloatBuffer?, dy: FloatBuffer, _ x: FloatBuffer,
  weight: FloatBuffer,
  eps: Float, accumulateInput: Bool = false
) {
  let columns = weight.count
  precondition(x.count == dy.count && x.count == dx.count, "equal counts expected")
  for start in stride(from: 0, to: x.count, by: columns) {
    let (mean, r) = momentsReference(x[start..<start + columns], eps: eps)
    var (gMean, gnMean) = (0.0, 0.0)
    for c in 0..<columns {
      let g = Double(dy[start + c]) * Double(weight[c])
      gMean += g / Double(columns)
      gnMean += g * (Double(x[start + c]) - mean) * r / Double(columns)
    }
    for c in 0..<columns {
      let n = (Double(x[start + c]) - mean) * r
      let g = Double(dy[start + c]) * Double(weight[c])
      let gradient = Float(r * (g - gMean - n * gnMean))
      dx[start + c] = accumulateInput ? dx[start + c] + gradient : gradient
      if let dWeight { dWeight[c] += Float(Double(dy[start + c]) * n) }
      if let dBias { dBias[c] += dy[start + c] }
    }
  }
}

/// The mean of a row and `1 / sqrt(variance + eps)`.
private func momentsReference(_ row: FloatBuffer, eps: Float) -> (mean: Double, r: Double) {
  var (sum, squares) = (0.0, 0.0)
  for c in 0..<row.count { sum += Double(row[c]) }
  let mean = sum / Double(row.count)
  for c in 0..<row.count { squares += (Double(row[c]) - mean) * (Double(row[c]) - mean) }
  return (mean, 1 / (squares / Double(row.count) + Double(eps)).squareRoot())
}

/// The reference implementation of `rmsNorm`.
func rmsNormReference(
  into y: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer, plus: Float = 0, eps: Float
) {
  let columns = weight.count
  precondition(x.count == y.count && x.count % columns == 0, "rows of \(columns) expected")
  for start in stride(from: 0, to: x.count, by: columns) {
    var squares = 0.0
    for c in 0..<columns { squares += Double(x[start + c]) * Double(x[start + c]) }
    let scale = Float(1 / (squares / Double(columns) + Double(eps)).squareRoot())
    for c in 0..<columns { y[start + c] = x[start + c] * scale * (weight[c] + plus) }
  }
}

/// The reference implementation of `rmsNormBackward`.
func rmsNormBackwardReference(
  dx: FloatBuffer, dWeight: FloatBuffer?, dy: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer,
  plus: Float = 0,
  eps: Float, accumulateInput: Bool = false
) {
  let columns = weight.count
  precondition(x.count == dy.count && x.count == dx.count, "equal counts expected")
  for start in stride(from: 0, to: x.count, by: columns) {
    var (squares, mixed) = (0.0, 0.0)
    for c in 0..<columns {
      squares += Double(x[start + c]) * Double(x[start + c])
      mixed += Double(dy[start + c]) * Double(weight[c] + plus) * Double(x[start + c])
    }
    let r = 1 / (squares / Double(columns) + Double(eps)).squareRoot()
    let slope = mixed / Double(columns) * r * r
    for c in 0..<columns {
      let (g, value) = (Double(dy[start + c]) * Double(weight[c] + plus), Double(x[start + c]))
      let gradient = Float(r * (g - value * slope))
      dx[start + c] = accumulateInput ? dx[start + c] + gradient : gradient
      if let dWeight { dWeight[c] += Float(Double(dy[start + c]) * value * r) }
    }
  }
}

/// The reference implementation of `rotate`.
func rotateReference(
  _ x: FloatBuffer, positions: [Int32], _ table: RotaryTable, inverse: Bool = false
) {
  guard !positions.isEmpty else { return }
  let (size, half) = (table.headSize, table.headSize / 2)
  precondition(x.count % (positions.count * size) == 0, "(T, heads, \(size)) expected")
  let columns = x.count / positions.count
  for (row, position) in positions.enumerated() {
    for head in stride(from: row * columns, to: (row + 1) * columns, by: size) {
      for i in 0..<half {
        let (first, second) = (head + i, head + i + half)
        let cosine = table.cosines[Int(position) * half + i]
        let sine = table.sines[Int(position) * half + i] * (inverse ? -1 : 1)
        let (a, b) = (x[first], x[second])
        x[first] = a * cosine - b * sine
        x[second] = b * cosine + a * sine
      }
    }
  }
}
