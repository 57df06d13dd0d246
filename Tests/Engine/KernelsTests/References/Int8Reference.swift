import ComdBasics
import Foundation

@testable import ComdKernels

/// The reference for the matmul with 8-bit activations: `C = A · Wᵀ`, or `C += …`.
///
/// Every 256 terms of a row of A, a part, share a scale s. For each part in order,
/// `C = fma(s, P, C)`. P begins with 0; for each block of the part in order,
/// `P = fma(scale of the block, Σ code · a, P)`, then with offsets `P = fma(offset, Σ a, P)`. The
/// sums Σ are exact, as they are of integers.
/// - Parameters:
///   - c: (m, rows of W).
///   - a: (m, inputs).
func int8MatMulReference(
  into c: FloatBuffer, _ a: FloatBuffer, _ weight: [QuantizedRow],
  accumulate: Bool
) {
  let outputs = weight.count
  let format = weight[0].format
  let rows = c.count / outputs
  let inputs = a.count / rows
  for row in 0..<rows {
    let values = a[row * inputs..<(row + 1) * inputs].array
    let parts = stride(from: 0, to: inputs, by: 256).map { start in
      (start: start, content: roundedToInt8(values[start..<min(start + 256, inputs)]))
    }
    for (output, coded) in weight.enumerated() {
      var sum = accumulate ? c[row * outputs + output] : 0
      for (start, (integers, scale)) in parts {
        var part: Float = 0
        for block in stride(from: 0, to: integers.count, by: format.block) {
          let range = block..<block + format.block
          let products = range.reduce(Int32(0)) { sum, term in
            sum + integers[term] * format.value(of: coded.codes[start + term])
          }
          let index = (start + block) / format.block
          part.addProduct(Float(products), coded.scale(ofBlock: index))
          if format.hasOffsets {
            part.addProduct(Float(integers[range].reduce(0, +)), coded.offset(ofBlock: index))
          }
        }
        sum.addProduct(part, scale)
      }
      c[row * outputs + output] = sum
    }
  }
}

/// Rounds values to integers −127…127 times a common scale, ties to even. All are 0 if the largest
/// value is unusable as a scale (below 2⁻¹⁰⁰, above 2¹²⁰ or not a number).
private func roundedToInt8(_ values: ArraySlice<Float>) -> (integers: [Int32], scale: Float) {
  let most = values.reduce(Float(0)) { abs($1) > $0 ? abs($1) : $0 }
  guard most >= 0x1p-100, most <= 0x1p120 else {
    return (values.map { _ in 0 }, 0)
  }
  let inverse = 127 / most
  let integers = values.map { Int32(($0.isNaN ? 0 : $0 * inverse).rounded(.toNearestOrEven)) }
  return (integers, most / 127)
}
