import ComdBasics
import ComdKernels
import TestSupport
import Testing

@Suite("Attention")
struct AttentionTests {
  static let layouts: [AttentionLayout] = [
    .causal([1]), .causal([5, 1, 70]), .full([9, 33]),
    AttentionLayout(
      [
        .init(prefix: 9, branches: [4, 1, 12]), .init(prefix: 3),
        .init(prefix: 0, branches: [5, 2]),
      ],
      causal: true),
    AttentionLayout([.init(prefix: 70, branches: [3, 66])], causal: false),
  ]
  static let shapes: [AttentionShape] = [
    .init(heads: 2, keyValueHeads: 2, headSize: 16),
    .init(heads: 6, keyValueHeads: 2, headSize: 20),
    .init(heads: 9, keyValueHeads: 3, headSize: 64),
    .init(heads: 3, keyValueHeads: 1, headSize: 128, scale: 0.3),
    .init(heads: 6, keyValueHeads: 2, headSize: 20, window: 7),
    .init(heads: 2, keyValueHeads: 1, headSize: 16, window: 1),
    .init(heads: 2, keyValueHeads: 2, headSize: 24, window: 40),
  ]

  struct Inputs {
    let q, k, v, dOut: FloatBuffer

    init(_ rows: Int, _ shape: AttentionShape) {
      var values = Values(UInt64(rows))
      q = values.floats(rows * shape.columns, scale: 2)
      k = values.floats(rows * shape.keyValueColumns, scale: 2)
      v = values.floats(rows * shape.keyValueColumns)
      dOut = values.floats(rows * shape.columns)
    }
  }

  @Test(
    "forward and backward match the reference for all layouts, heads, head sizes and windows",
    arguments: FloatFormat.allCases)
  func twins(matmulFormat: FloatFormat) throws {
    try compare(Self.layouts, Self.shapes, matmulFormat)
  }

  @Test(
    "forward and backward match the reference over several blocks of keys",
    arguments: FloatFormat.allCases)
  func blocks(matmulFormat: FloatFormat) throws {
    try compare(
      [
        .causal([1030]), .full([577]),
        AttentionLayout([.init(prefix: 500, branches: [40, 530])], causal: true),
      ],
      [
        .init(heads: 2, keyValueHeads: 1, headSize: 16),
        .init(heads: 2, keyValueHeads: 2, headSize: 20, scale: 2, window: 520),
        .init(heads: 3, keyValueHeads: 1, headSize: 16, window: 90),
      ], matmulFormat)
  }

  /// The reference has no bf16 mode: its inputs are rounded, and attention weights match only to
  /// bf16 precision.
  private func compare(
    _ layouts: [AttentionLayout], _ shapes: [AttentionShape], _ matmulFormat: FloatFormat
  ) throws {
    let computes = try everyCompute().map { $0.with(matmul: matmulFormat) }
    let most: Float = matmulFormat == .f32 ? 1e-5 : 0.03
    for layout in layouts {
      for shape in shapes where layout.causal || shape.window == nil {
        let x = Inputs(layout.rows, shape)
        if matmulFormat == .bf16 {
          for values in [x.q, x.k, x.v, x.dOut] { roundToBF16(values, on: computes[0]) }
        }
        let expected = Results(layout.rows, shape)
        attentionReference(
          into: expected.out, logSumExp: expected.logSumExp, q: x.q, k: x.k, v: x.v, layout, shape)
        attentionBackwardReference(
          dq: expected.dq, dk: expected.dk, dv: expected.dv, dOut: x.dOut, out: expected.out,
          logSumExp: expected.logSumExp, q: x.q, k: x.k, v: x.v, layout, shape)
        var first: [[UInt32]]?
        for compute in computes {
          let results = Results(layout.rows, shape)
          results.fill(x, layout, shape, on: compute)
          for (result, wanted) in zip(results.all, expected.all) {
            let d = relativeDifference(result.array, wanted.array, least: 0.1)
            #expect(d < most, "\(layout) \(shape): \(d)")
          }
          let bits = results.all.map(\.bits)
          #expect(bits == first ?? bits, "other bits on \(compute.instructionSet)")
          first = bits
        }
      }
    }
  }

  struct Results {
    let out, logSumExp, dq, dk, dv: FloatBuffer
    var all: [FloatBuffer] { [out, logSumExp, dq, dk, dv] }

    init(_ rows: Int, _ shape: AttentionShape) {
      out = FloatBuffer(zeros: rows * shape.columns)
      logSumExp = FloatBuffer(zeros: rows * shape.heads)
      dq = FloatBuffer(zeros: rows * shape.columns)
      dk = FloatBuffer([Float](repeating: 5, count: rows * shape.keyValueColumns))
      dv = dk.copy
    }

    func fill(
      _ x: Inputs, _ layout: AttentionLayout, _ shape: AttentionShape, on compute: Compute
    ) {
      attention(
        into: out, logSumExp: logSumExp, q: x.q, k: x.k, v: x.v, layout, shape, on: compute)
      attentionBackward(
        dq: dq, dk: dk, dv: dv, dOut: x.dOut, out: out, logSumExp: logSumExp, q: x.q, k: x.k,
        v: x.v, layout, shape, on: compute)
    }
  }

  @Test(
    "of a branch is bit-identical to that of prefix and branch as one plain sequence",
    arguments: [nil, 3, 50, 600], [37, 490])
  func branches(window: Int?, prefix: Int) throws {
    for matmulFormat in FloatFormat.allCases {
      try compareBranches(window: window, prefix: prefix, on: Compute().with(matmul: matmulFormat))
    }
  }

  private func compareBranches(window: Int?, prefix: Int, on compute: Compute) throws {
    let shape = AttentionShape(heads: 6, keyValueHeads: 2, headSize: 24, window: window)
    let lengths = [5, 90, 1]
    let layout = AttentionLayout([.init(prefix: prefix, branches: lengths)], causal: true)
    let x = Inputs(layout.rows, shape)
    let out = FloatBuffer(zeros: x.q.count)
    let sums = FloatBuffer(zeros: layout.rows * shape.heads)
    attention(into: out, logSumExp: sums, q: x.q, k: x.k, v: x.v, layout, shape, on: compute)
    var start = prefix
    for length in lengths {
      func plain(_ x: FloatBuffer) -> FloatBuffer {
        let columns = x.count / layout.rows
        return FloatBuffer(
          x[0..<prefix * columns].array + x[start * columns..<(start + length) * columns].array)
      }
      let alone = FloatBuffer(zeros: (prefix + length) * shape.columns)
      attention(
        into: alone, logSumExp: FloatBuffer(zeros: (prefix + length) * shape.heads), q: plain(x.q),
        k: plain(x.k), v: plain(x.v), .causal([prefix + length]), shape, on: compute)
      #expect(alone.bits == plain(out).bits)
      start += length
    }
  }

  @Test("with a window as long as the sequence is bit-identical to full attention")
  func wideWindow() throws {
    let compute = try Compute()
    let results = [nil, 75, 76, 1000].map { window in
      let shape = AttentionShape(heads: 6, keyValueHeads: 2, headSize: 20, window: window)
      let results = Results(76, shape)
      results.fill(Inputs(76, shape), .causal([76]), shape, on: compute)
      return results.all.map(\.bits)
    }
    #expect(results[2] == results[0] && results[3] == results[0])
    #expect(results[1] != results[0])
  }

  @Test(
    "with lookahead matches the reference, across tiles and blocks of keys",
    arguments: FloatFormat.allCases)
  func lookahead(matmulFormat: FloatFormat) throws {
    var layout = AttentionLayout(
      [.init(prefix: 3), .init(prefix: 560, branches: [4, 9])], causal: true)
    let images = [5..<14, 430..<563, 569..<574]
    layout.lookahead = (0..<layout.rows).map { row in
      Int32((images.first { $0.contains(row) }?.last ?? row) - row)
    }
    try compare([layout], [Self.shapes[0], Self.shapes[4]], matmulFormat)
  }
}
