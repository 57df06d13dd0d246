import ComdBasics
import ComdKernels
import Testing

/// ‖found − exact‖ / ‖exact‖.
private func relativeError(_ found: FloatBuffer, _ exact: FloatBuffer) -> Float {
  let squares = zip(found.array, exact.array).reduce(Float(0)) {
    $0 + ($1.0 - $1.1) * ($1.0 - $1.1)
  }
  return (squares / exact.array.reduce(0) { $0 + $1 * $1 }).squareRoot()
}

@Suite("A W8A8 or W16A16 matmul")
struct W8A8MatMulTests {
  private func product(
    _ a: FloatBuffer, _ weight: FloatBuffer, k: Int, bias: FloatBuffer? = nil,
    adding start: FloatBuffer? = nil, _ integers: IntegerScheme = .w8a8,
    update: LowRankProduct? = nil, on compute: Compute
  ) -> FloatBuffer {
    let (m, n) = (a.count / k, weight.count / k)
    let matrix = PackedMatrix(integers, of: weight, outputs: n, in: Arena(), on: compute)
    let c = start?.copy ?? FloatBuffer([Float](repeating: .nan, count: m * n))
    let shape = MatMulShape(m: m, n: n, k: k, transposeB: true, accumulate: start != nil)
    matmul(into: c, a, matrix, bias: bias, shape, adding: update, on: compute)
    return c
  }

  @Test(
    "is bit-identical to the reference on any instruction set and threads",
    arguments: IntegerScheme.allCases)
  func reference(integers: IntegerScheme) throws {
    var values = Values(41)
    let small = (1...13).map { ($0, 33, 70) }
    for (m, n, k) in small + [(1, 1, 1), (25, 64, 64), (7, 100, 1000), (260, 40, 3100)] {
      let (a, weight) = (values.floats(m * k, scale: 3), values.floats(n * k))
      if m > 1 { a[0..<k].fill(0) }
      let (bias, start) = (values.floats(n), values.floats(m * n))
      let starts = [[Float](repeating: 0, count: m * n), (0..<m).flatMap { _ in bias.array }]
      let expected = (starts + [start.array]).map {
        integerMatMulReference(a, weight, k: k, start: $0, integers).map(\.bitPattern)
      }
      for compute in try everyCompute() {
        let found = [
          product(a, weight, k: k, integers, on: compute),
          product(a, weight, k: k, bias: bias, integers, on: compute),
          product(a, weight, k: k, adding: start, integers, on: compute),
        ]
        #expect(found.map(\.bits) == expected, "\(m) × \(n) × \(k) on \(compute.instructionSet)")
      }
    }
  }

  @Test("does not saturate if all codes are at their limits", arguments: IntegerScheme.allCases)
  func limits(integers: IntegerScheme) throws {
    // The rotation makes all terms of such a row equal.
    let rows = FloatBuffer([1, -1].flatMap { [$0] + repeatElement(0, count: 63) })
    let expected = integerMatMulReference(rows, rows, k: 64, start: [0, 0, 0, 0], integers)
    for compute in try everyCompute() {
      #expect(product(rows, rows, k: 64, integers, on: compute).array == expected)
    }
    #expect(abs(expected[0] - 1) < 0.02)
  }

  @Test(
    "adds a low-rank product with the bits of a separate matmul", arguments: IntegerScheme.allCases,
    [false, true])
  func update(integers: IntegerScheme, transposesRight: Bool) throws {
    var values = Values(46)
    for (m, n, k, rank) in [(1, 1, 1, 1), (13, 33, 70, 3), (270, 100, 3100, 16), (5, 70, 64, 300)] {
      let (a, weight, start) = (values.floats(m * k), values.floats(n * k), values.floats(m * n))
      let update = LowRankProduct(
        values.floats(m * rank), values.floats(rank * n), rank: rank,
        transposesRight: transposesRight)
      for compute in try everyCompute() {
        let expected = product(a, weight, k: k, adding: start, integers, on: compute)
        update.add(to: expected, on: compute)
        let found = product(a, weight, k: k, adding: start, integers, update: update, on: compute)
        #expect(found.bits == expected.bits, "\(m) × \(n) × \(k) on \(compute.instructionSet)")
      }
    }
  }

  @Test(
    "in 16 bits does not overflow if a token equals the weights", arguments: [1, 2, 576, 131_072])
  func parallel(k: Int) throws {
    let row = FloatBuffer([Float](repeating: -1, count: k))
    for compute in try everyCompute() {
      #expect(abs(product(row, row, k: k, .w16a16, on: compute)[0] / Float(k) - 1) < 0.02)
    }
  }

  @Test("in 16 bits is closer to f32 than bf16 is")
  func closerThanBF16() throws {
    var values = Values(47)
    let (m, n, k, compute) = (8, 64, 1_536, try Compute())
    let (a, weight) = (values.floats(m * k), values.floats(n * k))
    let floats = FloatFormat.allCases.map { format in
      let c = FloatBuffer(zeros: m * n)
      let shape = MatMulShape(m: m, n: n, k: k, transposeB: true)
      matmul(into: c, a, weight, shape, on: compute.with(matmul: format))
      return c
    }
    let error = relativeError(product(a, weight, k: k, .w16a16, on: compute), floats[0])
    #expect(3 * error < relativeError(floats[1], floats[0]))
  }

  @Test("keeps the small channels of a token that has an outlier")
  func outlier() throws {
    var values = Values(42)
    let (m, n, k, compute) = (8, 64, 256, try Compute())
    let (a, weight, exact) = (values.floats(m * k), values.floats(n * k), FloatBuffer(zeros: m * n))
    // The weights ignore the outlier. Without a rotation, it would leave the others 2 levels.
    for row in 0..<m { a[row * k + 5] = 60 }
    for row in 0..<n { weight[row * k + 5] = 0 }
    matmul(into: exact, a, weight, MatMulShape(m: m, n: n, k: k, transposeB: true), on: compute)
    #expect(relativeError(product(a, weight, k: k, on: compute), exact) < 0.08)
  }

  @Test(
    "gives NaN for a token that is not finite, and only for that",
    arguments: [Float.nan, .infinity], IntegerScheme.allCases)
  func notFinite(value: Float, integers: IntegerScheme) throws {
    var values = Values(43)
    let (a, weight) = (values.floats(3 * 100), values.floats(5 * 100))
    a[170] = value
    for compute in try everyCompute() {
      let found = product(a, weight, k: 100, integers, on: compute).array
      #expect(found.indices.filter { found[$0].isNaN } == Array(5..<10))
    }
  }
}

@Suite("Attention in 8-bit integers")
struct Int8AttentionTests {
  private func attended(
    _ inputs: [FloatBuffer], _ lengths: [Int], size: Int, on compute: Compute
  ) -> FloatBuffer {
    let out = FloatBuffer([Float](repeating: .nan, count: inputs[0].count))
    int8Attention(
      into: out, q: inputs[0], k: inputs[1], v: inputs[2], .full(lengths),
      AttentionShape(heads: 2, keyValueHeads: 2, headSize: size), on: compute)
    return out
  }

  @Test(
    "is within 3 % of f32, and bit-identical on any instruction set and threads",
    arguments: [4, 64, 72], [Float(0), 1, 3])
  func close(size: Int, sharpness: Float) throws {
    var values = Values(44)
    let lengths = [1, 63, 64, 300]
    let count = lengths.reduce(0, +) * 2 * size
    let inputs = [sharpness, 3, 1].map { values.floats(count, scale: $0) }
    let exact = FloatBuffer(zeros: count)
    attention(
      into: exact, logSumExp: FloatBuffer(zeros: count / size), q: inputs[0], k: inputs[1],
      v: inputs[2], .full(lengths), AttentionShape(heads: 2, keyValueHeads: 2, headSize: size),
      on: try Compute())
    let found = try everyCompute().map { attended(inputs, lengths, size: size, on: $0) }
    #expect(relativeError(found[0], exact) < 0.03)
    #expect(found.allSatisfy { $0.bits == found[0].bits })
  }

  @Test("is bit-identical for a sequence alone and after another")
  func alone() throws {
    var values = Values(45)
    let (inputs, compute) = ((0..<3).map { _ in values.floats(170 * 32) }, try Compute())
    let second = 100 * 32..<170 * 32
    #expect(
      attended(inputs, [100, 70], size: 16, on: compute)[second].bits
        == attended(inputs.map { $0[second] }, [70], size: 16, on: compute).bits)
  }

  @Test("does not hide a NaN in a query, a key or a value", arguments: 0..<3)
  func notFinite(input: Int) throws {
    var values = Values(46)
    let inputs = (0..<3).map { _ in values.floats(70 * 32) }
    inputs[input][40 * 32 + 3] = .nan
    for compute in try everyCompute() {
      let out = attended(inputs, [70], size: 16, on: compute)
      #expect(out[40 * 32 + 3].isNaN && out[40 * 32 + 16].isFinite)
    }
  }
}
