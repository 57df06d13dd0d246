import ComdBasics
import ComdKernels
import TestSupport
import Testing

@Suite("Quantized weights")
struct CodesTests {
  static let layouts = layouts(.f32)

  static func layouts(_ activations: QuantizedLayout.Activations) -> [QuantizedLayout] {
    let formats: [(bits: Int, block: Int, hasOffsets: Bool, scales: QuantizationFormat.Scales)] = [
      (4, 32, false, .f16), (4, 32, true, .f16), (8, 32, false, .f32), (8, 32, false, .f16),
      (5, 32, false, .f16), (5, 32, true, .f16), (4, 32, true, .superBlock),
      (5, 32, true, .superBlock),
      (6, 16, false, .superBlock),
    ]
    return formats.map {
      QuantizedLayout(
        QuantizationFormat(
          bits: $0.bits, block: $0.block, hasOffsets: $0.hasOffsets, scales: $0.scales),
        activations: activations)
    }
  }

  /// A quantized matrix, its source rows, and its reference dequantization.
  private func matrix(
    _ layout: QuantizedLayout, outputs: Int, inputs: Int, seed: UInt64, on compute: Compute
  ) -> (coded: PackedMatrix, rows: [QuantizedRow], decoded: FloatBuffer) {
    var values = Values(seed)
    let coded = PackedMatrix(
      outputs: outputs, inputs: inputs, codes: layout, in: Arena(), on: compute)
    let decoded = FloatBuffer(zeros: outputs * inputs)
    var rows: [QuantizedRow] = []
    for row in 0..<outputs {
      let codes = (0..<inputs).map { _ in
        let span = Float(1 << layout.format.bits)
        return UInt8(truncatingIfNeeded: Int(((values.next() + 1) / 2 * span).rounded(.down)))
      }
      rows.append(Self.row(codes, layout, &values))
      coded.setRow(row, rows[row], on: compute)
      for column in 0..<inputs {
        let byte = codes[column]
        let code =
          layout.format.bits == 8
          ? Float(Int8(bitPattern: byte))
          : Float(byte) - (layout.format.hasOffsets ? 0 : Float(1 << (layout.format.bits - 1)))
        let block = column / layout.format.block
        let scale = rows[row].scale(ofBlock: block)
        decoded[row * inputs + column] =
          layout.format.hasOffsets
          ? rows[row].offset(ofBlock: block).addingProduct(scale, code) : scale * code
      }
    }
    return (coded, rows, decoded)
  }

  /// Scales and offsets across the format's whole range, including the smallest value and 0.
  private static func row(
    _ codes: [UInt8], _ layout: QuantizedLayout, _ values: inout Values
  ) -> QuantizedRow {
    func numbers(_ count: Int) -> [Float] {
      (0..<count).map { place in
        let value = values.next()
        if layout.format.scales == .f32 { return value }
        return place % 7 == 3 ? [0, -0x1p-24, 0x1.8p-15][place % 3] : Float(Float16(value))
      }
    }
    let isNested = layout.format.scales == .superBlock
    let blocks = codes.count / layout.format.block
    func steps(_ from: Int) -> [Int8] {
      isNested ? (0..<blocks).map { Int8(truncatingIfNeeded: 37 * $0 + from) } : []
    }
    let scales = numbers(isNested ? codes.count / layout.group : blocks)
    var row = QuantizedRow(layout.format, columns: codes.count)
    (row.codes, row.scales) = (codes, scales)
    if layout.format.hasOffsets { row.offsets = numbers(scales.count) }
    row.scaleSteps = steps(-128)
    if layout.format.hasOffsets { row.offsetSteps = steps(5) }
    return row
  }

  /// The number of inputs, rounded up to whole groups.
  private static func whole(_ inputs: Int, _ layout: QuantizedLayout) -> Int {
    (inputs + layout.group - 1) / layout.group * layout.group
  }

  @Test(
    "are bit-identical to dequantized ones for any rows, instruction set and thread count",
    arguments: layouts, FloatFormat.allCases)
  func shape(_ layout: QuantizedLayout, matmulFormat: FloatFormat) throws {
    for compute in try everyCompute().map({ $0.with(matmul: matmulFormat) }) {
      for (outputs, about) in [(1, 32), (64, 288), (77, 320), (200, 576)] {
        let inputs = Self.whole(about, layout)
        let (coded, _, decoded) = matrix(
          layout, outputs: outputs, inputs: inputs, seed: UInt64(outputs), on: compute)
        var values = Values(9)
        for rows in [1, 2, 3, 4, 5, 6, 7, 14, 33, 130] {
          let x = values.floats(rows * inputs)
          let start = values.floats(rows * outputs)
          let shape = MatMulShape(
            m: rows, n: outputs, k: inputs, transposeB: true, accumulate: rows % 2 == 0)
          let (expected, found) = (start.copy, start.copy)
          switch matmulFormat {
          case .f32: matmulReference(into: expected, x, decoded, shape)
          case .bf16: bf16MatMulReference(into: expected, x, decoded, shape)
          }
          matmul(into: found, x, coded, shape, on: compute)
          #expect(found.bits == expected.bits, "\(rows) rows of (\(outputs), \(inputs))")
        }
      }
    }
  }

  @Test(
    "with int8 activations are bit-identical to the reference in every configuration",
    arguments: layouts(.int8), FloatFormat.allCases)
  func wholeNumbers(_ layout: QuantizedLayout, matmulFormat: FloatFormat) throws {
    for compute in try everyCompute().map({ $0.with(matmul: matmulFormat) }) {
      for (outputs, about) in [(1, 32), (77, 320), (130, 800)] {
        let inputs = Self.whole(about, layout)
        let (coded, weight, _) = matrix(
          layout, outputs: outputs, inputs: inputs, seed: UInt64(outputs), on: compute)
        var values = Values(9)
        for rows in [1, 2, 3, 4, 5, 6, 7, 31] {
          let x = values.floats(rows * inputs)
          x[inputs / 2..<inputs].fill(rows == 5 ? 0 : 0.25)
          let start = values.floats(rows * outputs)
          let shape = MatMulShape(
            m: rows, n: outputs, k: inputs, transposeB: true, accumulate: rows % 2 == 0)
          let (expected, found) = (start.copy, start.copy)
          int8MatMulReference(into: expected, x, weight, accumulate: shape.accumulate)
          matmul(into: found, x, coded, shape, on: compute)
          #expect(found.bits == expected.bits, "\(rows) rows of (\(outputs), \(inputs))")
        }
      }
    }
  }

  @Test(
    "apply a bias as if every row of C were initialized with it",
    arguments: layouts(.f32) + layouts(.int8), FloatFormat.allCases)
  func bias(_ layout: QuantizedLayout, matmulFormat: FloatFormat) throws {
    let inputs = Self.whole(320, layout)
    for compute in try everyCompute().map({ $0.with(matmul: matmulFormat) }) {
      let (coded, _, _) = matrix(layout, outputs: 77, inputs: inputs, seed: 5, on: compute)
      var values = Values(3)
      let bias = values.floats(77)
      for rows in [1, 4, 20] {
        let x = values.floats(rows * inputs)
        let (expected, found) = (FloatBuffer(zeros: rows * 77), values.floats(rows * 77))
        for row in 0..<rows { expected[row * 77..<(row + 1) * 77].copy(from: bias) }
        var shape = MatMulShape(m: rows, n: 77, k: inputs, transposeB: true)
        matmul(into: found, x, coded, bias: bias, shape, on: compute)
        shape.accumulate = true
        matmul(into: expected, x, coded, shape, on: compute)
        #expect(found.bits == expected.bits, "\(rows) rows")
      }
    }
  }

  @Test("do not overflow with the largest codes and activations", arguments: layouts(.int8))
  func largest(_ layout: QuantizedLayout) throws {
    let code = layout.format.bits == 8 ? 128 : UInt8(1 << layout.format.bits - 1)
    var values = Values(1)
    let weight = Self.row(Array(repeating: code, count: 256), layout, &values)
    for compute in try everyCompute() {
      let coded = PackedMatrix(outputs: 1, inputs: 256, codes: layout, in: Arena(), on: compute)
      coded.setRow(0, weight, on: compute)
      for rows in [2, 30] {
        let x = FloatBuffer((0..<rows * 256).map { $0 < 256 ? 1 : -1 })
        let (expected, found) = (FloatBuffer(zeros: rows), FloatBuffer(zeros: rows))
        int8MatMulReference(into: expected, x, [weight], accumulate: false)
        let shape = MatMulShape(m: rows, n: 1, k: 256, transposeB: true)
        matmul(into: found, x, coded, shape, on: compute)
        #expect(found.bits == expected.bits, "\(rows) rows")
      }
    }
  }

  @Test("treat NaN and infinite activations as 0")
  func notNumbers() throws {
    for compute in try everyCompute() {
      let (coded, weight, _) = matrix(
        Self.layouts(.int8)[2], outputs: 3, inputs: 544, seed: 1, on: compute)
      let x = FloatBuffer((0..<544).map { Float($0 % 9) - 4 })
      x[3] = .nan
      x[300] = .infinity
      let (expected, found) = (FloatBuffer(zeros: 3), FloatBuffer(zeros: 3))
      int8MatMulReference(into: expected, x, weight, accumulate: false)
      matmul(
        into: found, x, coded, MatMulShape(m: 1, n: 3, k: 544, transposeB: true), on: compute)
      #expect(found.bits == expected.bits)
      #expect(!found.array.contains { !$0.isFinite })
    }
  }

  @Test("are quantized from floats to within half a step, 1/127 of a block's maximum")
  func quantizing() {
    var values = Values(4)
    let row = values.floats(96).array
    let coded = QuantizedRow(quantizing: row)
    for (index, value) in row.enumerated() {
      let scale = coded.scales[index / 32]
      let found = scale * Float(Int8(bitPattern: coded.codes[index]))
      #expect(abs(found - value) <= scale * 0.5001, "element \(index)")
    }
    #expect(QuantizedRow(quantizing: Array(repeating: 0, count: 32)).scales == [0])
  }

  @Test("are dequantized row by row according to the format's definition", arguments: layouts)
  func rows(_ layout: QuantizedLayout) throws {
    let compute = try Compute()
    let inputs = Self.whole(96, layout)
    let (coded, _, decoded) = matrix(layout, outputs: 70, inputs: inputs, seed: 3, on: compute)
    let ids: [Int32] = [69, 0, 31, 32, 0]
    let found = FloatBuffer(zeros: ids.count * inputs)
    coded.gatherRows(into: found, ids: ids, on: compute)
    let expected = ids.flatMap { decoded[Int($0) * inputs..<(Int($0) + 1) * inputs].bits }
    #expect(found.bits == expected)
  }

  @Test("take about the memory that their bit width implies")
  func memory() throws {
    let compute = try Compute()
    let bits = Self.layouts.map { layout in
      let coded = PackedMatrix(
        outputs: 256, inputs: 512, codes: layout, in: Arena(), on: compute)
      return Double(8 * coded.bytes) / (256 * 512)
    }
    #expect(bits == [4.5, 5, 9, 8.5, 5.5, 6, 4.625, 5.625, 6.5625])
  }
}
