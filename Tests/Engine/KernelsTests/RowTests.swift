import ComdKernels
import TestSupport
import Testing

@Suite("Row-wise operations")
struct RowTests {
  /// Runs an operation on every compute; results must be bit-identical and near the reference.
  func compare(
    _ name: String, tolerance: Float = 2e-6, _ fast: (Compute) -> [FloatBuffer],
    _ reference: () -> [FloatBuffer]
  ) throws {
    let expected = reference()
    var first: [[UInt32]]?
    for compute in try everyCompute() {
      let results = fast(compute)
      for (result, wanted) in zip(results, expected) {
        let d = relativeDifference(result.array, wanted.array)
        #expect(d < tolerance, "\(name) on \(compute.instructionSet): \(d)")
      }
      let bits = results.map(\.bits)
      #expect(bits == first ?? bits, "\(name): other bits on \(compute.instructionSet)")
      first = bits
    }
  }

  @Test("RMSNorm and its gradients match the reference", arguments: oddSizes, [0, 1])
  func rms(columns: Int, plus: Float) throws {
    var values = Values(UInt64(columns))
    let rows = 5
    for scale in [1e-12, 1, 1e12] as [Float] {
      let x = values.floats(rows * columns, scale: scale)
      let dy = values.floats(rows * columns)
      let (weight, start) = (values.floats(columns), values.floats(columns))
      try compare("rmsNorm") { compute in
        let y = FloatBuffer(zeros: x.count)
        rmsNorm(into: y, x, weight: weight, plus: plus, eps: 1e-5, on: compute)
        return [y]
      } _: {
        let y = FloatBuffer(zeros: x.count)
        rmsNormReference(into: y, x, weight: weight, plus: plus, eps: 1e-5)
        return [y]
      }
      try compare("rmsNormBackward", tolerance: 1e-5) { compute in
        let (dx, dw) = (dy.copy, start.copy)
        rmsNormBackward(
          dx: dx, dWeight: dw, dy: dy, x, weight: weight, plus: plus, eps: 1e-5,
          accumulateInput: true,
          on: compute)
        return [dx, dw]
      } _: {
        let (dx, dw) = (dy.copy, start.copy)
        rmsNormBackwardReference(
          dx: dx, dWeight: dw, dy: dy, x, weight: weight, plus: plus, eps: 1e-5,
          accumulateInput: true)
        return [dx, dw]
      }
    }
  }

  @Test("LayerNorm and its gradients match the reference", arguments: oddSizes)
  func layer(columns: Int) throws {
    var values = Values(UInt64(columns) + 1)
    let rows = 5
    for offset in [0, 3] as [Float] {
      let x = FloatBuffer((0..<rows * columns).map { _ in values.next() + offset })
      let dy = values.floats(rows * columns)
      let (weight, bias) = (values.floats(columns), values.floats(columns))
      try compare("layerNorm", tolerance: 1e-5) { compute in
        let y = FloatBuffer(zeros: x.count)
        layerNorm(into: y, x, weight: weight, bias: bias, eps: 1e-6, on: compute)
        return [y]
      } _: {
        let y = FloatBuffer(zeros: x.count)
        layerNormReference(into: y, x, weight: weight, bias: bias, eps: 1e-6)
        return [y]
      }
      // One column has no variance: its gradient is 0, up to rounding error.
      guard columns > 1 else { continue }
      try compare("layerNormBackward", tolerance: 2e-5) { compute in
        let (dx, dw, db) = (FloatBuffer(zeros: x.count), bias.copy, weight.copy)
        layerNormBackward(
          dx: dx, dWeight: dw, dBias: db, dy: dy, x, weight: weight, eps: 1e-6, on: compute)
        return [dx, dw, db]
      } _: {
        let (dx, dw, db) = (FloatBuffer(zeros: x.count), bias.copy, weight.copy)
        layerNormBackwardReference(
          dx: dx, dWeight: dw, dBias: db, dy: dy, x, weight: weight, eps: 1e-6)
        return [dx, dw, db]
      }
    }
  }

  @Test("cross-entropy, its gradient and its mask match the reference", arguments: oddSizes)
  func crossEntropy(columns: Int) throws {
    var values = Values(UInt64(columns) + 3)
    let rows = 6
    let logits = values.floats(rows * columns, scale: 20)
    let targets = (0..<rows).map { Int32(($0 * 37) % columns) }
    let counted = (0..<rows).map { $0 != 2 }
    let dExpected = FloatBuffer(zeros: logits.count)
    let expected = softmaxCrossEntropyReference(
      dLogits: dExpected, logits, targets: targets, counted: counted)
    var first: UInt64?
    for compute in try everyCompute() {
      let place = logits.copy
      let loss = softmaxCrossEntropy(
        dLogits: place, place, targets: targets, counted: counted, on: compute)
      #expect(abs(loss - expected) <= 1e-6 * abs(expected) + 1e-6)
      #expect(relativeDifference(place.array, dExpected.array) < 2e-6)
      #expect(place[2 * columns..<3 * columns].array.allSatisfy { $0 == 0 })
      let alone = softmaxCrossEntropy(
        dLogits: nil, logits, targets: targets, counted: counted, on: compute)
      #expect(alone == loss)
      #expect(loss.bitPattern == first ?? loss.bitPattern)
      first = loss.bitPattern
    }
  }

  @Test("log-softmax matches the reference, bit-identically on every CPU", arguments: oddSizes)
  func logSoftmaxOfRows(columns: Int) throws {
    var values = Values(UInt64(columns) + 5)
    let logits = values.floats(5 * columns, scale: 20)
    let targets = (0..<5).map { Int32(($0 * 37) % columns) }
    let found = try everyCompute().map { logSoftmax(logits, at: targets, on: $0) }
    #expect(Set(found).count == 1)
    for (row, target) in targets.enumerated() {
      let loss = softmaxCrossEntropyReference(
        dLogits: nil, logits[row * columns..<(row + 1) * columns], targets: [target],
        counted: [true])
      #expect(abs(found[0][row] + loss) < 1e-5)
    }
  }

  @Test("RoPE matches the reference and is invertible", arguments: [2, 16, 20, 64, 128])
  func rotary(size: Int) throws {
    var values = Values(UInt64(size))
    let divisors = (0..<size / 2).map { Float($0 + 1) }
    let table = RotaryTable(headSize: size, base: 1e5, divisors: divisors, positions: 50)
    let positions: [Int32] = [0, 49, 7, 7, 20]
    let x = values.floats(5 * 3 * size)
    try compare("rotate") { compute in
      let y = x.copy
      rotate(y, positions: positions, table, on: compute)
      return [y]
    } _: {
      let y = x.copy
      rotateReference(y, positions: positions, table)
      return [y]
    }
    let compute = try Compute()
    let y = x.copy
    rotate(y, positions: positions, table, on: compute)
    rotate(y, positions: positions, table, inverse: true, on: compute)
    #expect(relativeDifference(y.array, x.array) < 1e-6)
  }

  @Test("a row's result does not depend on the batch size")
  func rowInvariance() throws {
    var values = Values(9)
    let columns = 77
    let x = values.floats(300 * columns)
    let weight = values.floats(columns)
    let one = try Compute()
    let three = try Compute(threads: 3)
    let whole = FloatBuffer(zeros: x.count)
    rmsNorm(into: whole, x, weight: weight, eps: 1e-5, on: one)
    for rows in [1, 2, 3, 16, 299] {
      let y = FloatBuffer(zeros: rows * columns)
      rmsNorm(into: y, x[0..<y.count], weight: weight, eps: 1e-5, on: three)
      #expect(y.bits == whole[0..<y.count].bits)
    }
  }

  @Test("column sums and column scaling are correct")
  func columns() throws {
    var values = Values(10)
    for columns in oddSizes {
      let (x, dy) = (values.floats(30 * columns), values.floats(30 * columns))
      let scales = values.floats(columns)
      try compare("columns") { compute in
        let (sums, dScales) = (scales.copy, scales.copy)
        let (dx, y) = (FloatBuffer(zeros: x.count), FloatBuffer(zeros: x.count))
        addColumnSums(into: sums, dy, on: compute)
        layerScaleBackward(dx: dx, dScales: dScales, dy: dy, x, scales: scales, on: compute)
        layerScale(into: y, x, scales: scales, on: compute)
        return [sums, dScales, dx, y]
      } _: {
        let (sums, dScales) = (scales.copy, scales.copy)
        let (dx, y) = (FloatBuffer(zeros: x.count), FloatBuffer(zeros: x.count))
        for i in 0..<x.count {
          let c = i % columns
          sums[c] += dy[i]
          dScales[c] += dy[i] * x[i]
          dx[i] = dy[i] * scales[c]
          y[i] = x[i] * scales[c]
        }
        return [sums, dScales, dx, y]
      }
    }
  }
}
