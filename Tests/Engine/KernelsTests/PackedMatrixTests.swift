import ComdKernels
import Testing

@Suite("A packed matrix")
struct PackedMatrixTests {
  @Test("is bit-identical to the unpacked matrix on every instruction set and thread count")
  func bitIdentical() throws {
    var values = Values(5)
    for compute in try everyCompute() {
      for (m, n, k) in MatMulTests.shapes {
        let (a, b, start) = (
          values.floats(m * k), values.floats(k * n), values.floats(m * n)
        )
        for variant in 0..<8 {
          let product = MatMulShape(
            m: m, n: n, k: k, transposeA: variant & 1 != 0, transposeB: variant & 2 != 0,
            accumulate: variant & 4 != 0)
          let expected = start.copy
          matmulReference(into: expected, a, b, product)
          let packed = try #require(pack(b, product, in: Arena(), on: compute))
          let c = start.copy
          matmul(into: c, a, packed, product, on: compute)
          #expect(c.bits == expected.bits, "\(product) on \(compute.instructionSet)")
        }
      }
    }
  }

  @Test("applies a bias as if every row of C were initialized with it, even without terms")
  func bias() throws {
    var values = Values(8)
    for compute in try everyCompute() {
      for (m, n, k) in MatMulTests.shapes {
        let (a, b, bias) = (values.floats(m * k), values.floats(k * n), values.floats(n))
        var product = MatMulShape(m: m, n: n, k: k, transposeB: true)
        let packed = try #require(pack(b, product, in: Arena(), on: compute))
        let (expected, found) = (FloatBuffer(zeros: m * n), values.floats(m * n))
        for row in 0..<m { expected[row * n..<(row + 1) * n].copy(from: bias) }
        matmul(into: found, a, packed, bias: bias, product, on: compute)
        product.accumulate = true
        matmulReference(into: expected, a, b, product)
        #expect(found.bits == expected.bits, "\(product) on \(compute.instructionSet)")
      }
    }
  }

  @Test("returns its rows, and reports its size in advance")
  func rows() throws {
    var values = Values(7)
    for compute in try everyCompute() {
      for (n, k) in [(1, 5), (70, 256), (33, 600)] {
        let weight = values.floats(n * k)
        let packed = try #require(packLinear(weight, outputs: n, in: Arena(), on: compute))
        let ids = [0, n - 1, n / 2].map { Int32($0) }
        let rows = FloatBuffer(zeros: 3 * k)
        packed.gatherRows(into: rows, ids: ids, on: compute)
        let expected = ids.flatMap { weight[Int($0) * k..<(Int($0) + 1) * k].array }
        #expect(rows.array == expected)
        #expect(
          PackedMatrix.bytes(outputs: n, inputs: k, codes: nil, on: compute) == packed.bytes)
      }
    }
  }

  @Test("can be reused for any number of rows")
  func anyRows() throws {
    let (n, k, rows) = (200, 300, 40)
    var values = Values(6)
    let (a, b) = (values.floats(rows * k), values.floats(n * k))
    let compute = try Compute(threads: 2)
    let packed = try #require(packLinear(b, outputs: n, in: Arena(), on: compute))
    #expect(packed.bytes >= 4 * n * k)
    for m in 1...rows {
      let (c, expected) = (FloatBuffer(zeros: m * n), FloatBuffer(zeros: m * n))
      let product = MatMulShape(m: m, n: n, k: k, transposeB: true)
      matmul(into: c, a[0..<m * k], packed, product, on: compute)
      matmul(into: expected, a[0..<m * k], b, product, on: compute)
      #expect(c.bits == expected.bits, "\(m) rows")
    }
  }

  @Test("is nil for a backend without a packed layout")
  func otherBackends() throws {
    let compute = try Compute(matMul: .openBLAS)
    #expect(packLinear(FloatBuffer([1, 2, 3, 4]), outputs: 2, in: Arena(), on: compute)?.n == nil)
  }
}
