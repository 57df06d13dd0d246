import ComdBasics
import ComdKernels
import TestSupport
import Testing

@Suite("A bf16 matmul")
struct HalfMatMulTests {
  /// Large and small tasks of rows, and of columns; rows in several passes; terms in three.
  private static let divided = [(1_250, 40, 70), (20, 1_100, 70), (400, 420, 33), (7, 35, 8_300)]

  /// The reference implementation.
  private func expected(
    _ start: FloatBuffer, _ a: FloatBuffer, _ b: FloatBuffer, _ product: MatMulShape
  ) -> [UInt32] {
    let c = start.copy
    bf16MatMulReference(into: c, a, b, product)
    return c.bits
  }

  @Test("is bit-identical to the reference, packed or not, on any instruction set and threads")
  func chain() throws {
    var values = Values(21)
    for (m, n, k) in MatMulTests.shapes + Self.divided {
      let (a, b, start) = (values.floats(m * k), values.floats(k * n), values.floats(m * n))
      for variant in 0..<8 {
        let product = MatMulShape(
          m: m, n: n, k: k, transposeA: variant & 1 != 0, transposeB: variant & 2 != 0,
          accumulate: variant & 4 != 0)
        let expected = expected(start, a, b, product)
        for compute in try everyCompute().map({ $0.with(matmul: .bf16) }) {
          let (lying, packed) = (start.copy, start.copy)
          matmul(into: lying, a, b, product, on: compute)
          #expect(lying.bits == expected, "\(product) on \(compute.instructionSet)")
          let matrix = try #require(pack(b, product, in: Arena(), on: compute))
          matmul(into: packed, a, matrix, product, on: compute)
          #expect(packed.bits == expected, "packed \(product) on \(compute.instructionSet)")
        }
      }
    }
  }

  @Test("flushes subnormals to 0 in terms, sums and the accumulated output")
  func subnormal() throws {
    var values = Values(24)
    let (m, n, k) = (33, 35, 70)
    // Products and sums around the smallest normal number, 2⁻¹²⁶.
    func small(_ count: Int, _ size: Float) -> FloatBuffer {
      let result = values.floats(count)
      for index in 0..<count { result[index] *= size }
      return result
    }
    let (a, b, start) = (small(m * k, 0x1p-62), small(k * n, 0x1p-62), small(m * n, 0x1p-126))
    for accumulate in [false, true] {
      let product = MatMulShape(m: m, n: n, k: k, accumulate: accumulate)
      let expected = expected(start, a, b, product)
      let nothing = expected.filter { $0 << 1 == 0 }.count
      #expect(nothing > 10 && nothing < expected.count / 2)
      for compute in try everyCompute().map({ $0.with(matmul: .bf16) }) {
        let c = start.copy
        matmul(into: c, a, b, product, on: compute)
        #expect(c.bits == expected, "\(compute.instructionSet)")
      }
    }
  }

  @Test("rounds to nearest, ties to even, and preserves infinities and NaN")
  func rounding() throws {
    let numbers: [(Float, Float)] = [
      (1, 1), (0x1.01p0, 0x1p0), (0x1.03p0, 0x1.04p0), (0x1.010002p0, 0x1.02p0),
      (-0x1.01p0, -0x1p0), (0x1p-140, 0), (Float.leastNormalMagnitude.nextDown, 0),
      (.greatestFiniteMagnitude, .infinity), (-.infinity, -.infinity), (0x1.fep-126, 0x1.fep-126),
    ]
    for compute in try everyCompute().map({ $0.with(matmul: .bf16) }) {
      let count = numbers.count
      let (c, last) = (FloatBuffer(zeros: count), FloatBuffer(zeros: 1))
      let product = MatMulShape(m: count, n: 1, k: 1)
      matmul(into: c, FloatBuffer(numbers.map(\.0)), FloatBuffer([1]), product, on: compute)
      #expect(c.array == numbers.map(\.1), "\(compute.instructionSet)")
      for bits: UInt32 in [0x7fff_ffff, 0x7f80_0001, 0xffff_ffff] {
        let none = FloatBuffer([Float(bitPattern: bits)])
        matmul(into: last, none, FloatBuffer([1]), MatMulShape(m: 1, n: 1, k: 1), on: compute)
        #expect(last[0].isNaN)
        matmul(into: last, FloatBuffer([1]), none, MatMulShape(m: 1, n: 1, k: 1), on: compute)
        #expect(last[0].isNaN)
      }
    }
  }

  @Test("takes half the memory when packed, and returns rounded rows")
  func memory() throws {
    var values = Values(22)
    for compute in try everyCompute().map({ $0.with(matmul: .bf16) }) {
      for (n, k) in [(1, 5), (70, 256), (33, 600)] {
        let weight = values.floats(n * k)
        let packed = try #require(packLinear(weight, outputs: n, in: Arena(), on: compute))
        #expect(
          packed.bytes == PackedMatrix.bytes(outputs: n, inputs: k, codes: nil, on: compute))
        // Two bytes each, in whole panels and groups.
        #expect(packed.bytes == 2 * ((n + 15) / 16 * 16) * ((k + 31) / 32 * 32))
        let row = FloatBuffer(zeros: k)
        packed.gatherRows(into: row, ids: [Int32(n - 1)], on: compute)
        let one = FloatBuffer(zeros: k)
        matmul(
          into: one, FloatBuffer([1]), weight[(n - 1) * k..<n * k], MatMulShape(m: 1, n: k, k: 1),
          on: compute)
        #expect(row.bits == one.bits)
      }
    }
  }

  @Test("shares the thread pool of the compute that it was derived from")
  func sharing() throws {
    var values = Values(23)
    let compute = try Compute(threads: 2)
    let (a, b) = (values.floats(300 * 70), values.floats(70 * 90))
    let product = MatMulShape(m: 300, n: 90, k: 70)
    let expected = FloatBuffer(zeros: 300 * 90)
    matmulReference(into: expected, a, b, product)
    #expect(compute.with(matmul: .f32) === compute)
    // The pool outlives the compute that created it.
    let back = compute.with(matmul: .bf16).with(matmul: .f32)
    let c = FloatBuffer(zeros: 300 * 90)
    matmul(into: c, a, b, product, on: back)
    #expect(c.bits == expected.bits)
  }
}
