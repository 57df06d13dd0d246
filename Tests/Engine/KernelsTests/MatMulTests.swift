import ComdKernels
import TestSupport
import Testing

@Suite("A native matmul")
struct MatMulTests {
  static let shapes = [
    (1, 1, 1), (1, 576, 192), (2, 33, 7), (6, 65, 63), (7, 64, 300), (9, 192, 192),
    (14, 32, 256), (15, 31, 257), (29, 100, 65), (63, 1, 576), (113, 130, 17), (225, 77, 515),
    (40, 1030, 33), (131, 16, 290), (19, 11, 37),
  ]

  @Test("is bit-identical to one chain of multiply-adds on any instruction set and thread count")
  func chain() throws {
    let computes = try everyCompute()
    var values = Values(1)
    for (m, n, k) in Self.shapes {
      for variant in 0..<8 {
        let shape = MatMulShape(
          m: m, n: n, k: k, transposeA: variant & 1 != 0, transposeB: variant & 2 != 0,
          accumulate: variant & 4 != 0)
        let (a, b) = (values.floats(m * k), values.floats(k * n))
        let start = values.floats(m * n)
        let expected = start.copy
        matmulReference(into: expected, a, b, shape)
        for compute in computes {
          // Surrounded by guards: nothing outside C is written.
          let memory = FloatBuffer([Float](repeating: 7, count: m * n + 2))
          let c = memory[1..<m * n + 1]
          c.copy(from: start)
          matmul(into: c, a, b, shape, on: compute)
          #expect(c.bits == expected.bits, "\(shape) on \(compute.instructionSet)")
          #expect(memory[0] == 7 && memory[m * n + 1] == 7)
        }
      }
    }
  }

  @Test("gives a bit-identical row for any batch size, with 1 and 2 threads")
  func rowInvariance() throws {
    let (n, k, rows) = (200, 300, 256)
    var values = Values(2)
    let (a, b) = (values.floats(rows * k), values.floats(n * k))
    let one = try Compute(threads: 1)
    let two = try Compute(threads: 2)
    let whole = FloatBuffer(zeros: rows * n)
    matmul(into: whole, a, b, MatMulShape(m: rows, n: n, k: k, transposeB: true), on: one)
    let expected = whole.bits
    for m in 1...rows {
      for compute in [one, two] {
        let c = FloatBuffer(zeros: m * n)
        let shape = MatMulShape(m: m, n: n, k: k, transposeB: true)
        matmul(into: c, a[0..<m * k], b, shape, on: compute)
        #expect(c.bits.elementsEqual(expected[..<(m * n)]), "\(m) rows")
      }
    }
  }

  @Test("with an empty inner dimension is zero, or leaves the accumulated output unchanged")
  func empty() throws {
    let compute = try Compute()
    let c = FloatBuffer([1, 2])
    matmul(
      into: c, FloatBuffer([]), FloatBuffer([]), MatMulShape(m: 1, n: 2, k: 0, accumulate: true),
      on: compute)
    #expect(c.array == [1, 2])
    matmul(into: c, FloatBuffer([]), FloatBuffer([]), MatMulShape(m: 1, n: 2, k: 0), on: compute)
    #expect(c.array == [0, 0])
  }

  @Test("propagates extreme values and NaN only to their own row and column")
  func extremes() throws {
    let compute = try Compute()
    let tiny = Float.leastNormalMagnitude / 8
    let a = FloatBuffer([Float.greatestFiniteMagnitude, 1, .nan, 1, tiny, 1])
    let b = FloatBuffer([2, 1e-3, 0, 1])
    let c = FloatBuffer(zeros: 6)
    matmul(into: c, a, b, MatMulShape(m: 3, n: 2, k: 2), on: compute)
    #expect(c[0] == .infinity && c[2].isNaN && c[3].isNaN)
    #expect(c[4] == 2 * tiny)
  }

  @Test("may run on several threads at once, with separate pools or a shared one")
  func concurrency() async throws {
    var values = Values(3)
    let (a, b) = (values.floats(60 * 90), values.floats(90 * 70))
    let shape = MatMulShape(m: 60, n: 70, k: 90)
    let expected = FloatBuffer(zeros: 60 * 70)
    matmulReference(into: expected, a, b, shape)
    let shared = try Compute(threads: 2)
    await withTaskGroup(of: Bool.self) { group in
      for index in 0..<6 {
        group.addTask {
          guard let own = try? Compute(threads: 2) else { return false }
          return (0..<20).allSatisfy { _ in
            let c = FloatBuffer(zeros: 60 * 70)
            matmul(into: c, a, b, shape, on: index % 2 == 0 ? shared : own)
            return c.bits == expected.bits
          }
        }
      }
      for await equal in group { #expect(equal) }
    }
  }
}

@Suite("A matmul by OpenBLAS")
struct LibraryMatMulTests {
  @Test("matches the reference, and reports which kernels it uses")
  func agrees() throws {
    let compute = try Compute(threads: 2, matMul: .openBLAS)
    var values = Values(4)
    for (m, n, k) in [(1, 1, 1), (7, 65, 33), (130, 96, 257)] {
      for variant in 0..<8 {
        let shape = MatMulShape(
          m: m, n: n, k: k, transposeA: variant & 1 != 0, transposeB: variant & 2 != 0,
          accumulate: variant & 4 != 0)
        let (a, b) = (values.floats(m * k), values.floats(k * n))
        let c = values.floats(m * n)
        let expected = c.copy
        matmulReference(into: expected, a, b, shape)
        matmul(into: c, a, b, shape, on: compute)
        #expect(relativeDifference(c.array, expected.array) < 1e-5, "\(shape)")
      }
    }
    // A row is bit-identical alone and in a batch, on one thread and on three.
    let (m, n, k) = (37, 700, 65)
    let (a, b) = (values.floats(m * k), values.floats(k * n))
    let whole = FloatBuffer(zeros: m * n)
    matmul(into: whole, a, b, MatMulShape(m: m, n: n, k: k), on: compute)
    for row in [0, 15, 16, 36] {
      let alone = FloatBuffer(zeros: n)
      matmul(
        into: alone, a[row * k..<(row + 1) * k], b, MatMulShape(m: 1, n: n, k: k),
        on: try Compute(threads: 3, matMul: .openBLAS))
      #expect(alone.bits == whole[row * n..<(row + 1) * n].bits, "row \(row)")
    }
    #expect(compute.kernelSet.contains("openblas"))
    // By default, OpenBLAS would select the kernels of an older CPU.
    if InstructionSet.best == .avx512 {
      #expect(compute.kernelSet.hasSuffix("-SkylakeX"), "\(compute.kernelSet)")
    }
  }
}
