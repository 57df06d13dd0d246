import CComdKernels
import ComdBasics

/// Softmax attention over packed sequences: per head, `out = softmax(scale · q · Kᵀ) · V`.
///
/// Only the scores of a few query rows exist at any time. A row's result depends on its own query
/// and on the keys and values that it sees, not on other packed rows. If `compute` multiplies in
/// bf16, queries, keys, values and softmax weights are rounded to it.
/// - Parameters:
///   - out: (T, heads · headSize), overwritten.
///   - logSumExp: (T, heads), overwritten: `log Σ exp(scores)` of each row, for the backward pass.
///   - q: (T, heads · headSize).
///   - k: (K, keyValueHeads · headSize).
///   - v: (K, keyValueHeads · headSize).
/// - Precondition: T is `layout.rows`, and K is `layout.keyRows`.
/// - Source: Vaswani et al. 2017, eq. 1; Ainslie et al. 2023 for the grouping.
public func attention(
  into out: FloatBuffer, logSumExp: FloatBuffer, q: FloatBuffer, k: FloatBuffer, v: FloatBuffer,
  _ layout: AttentionLayout, _ shape: AttentionShape, on compute: Compute
) {
  checkAttention([out, q], [k, v], logSumExp, layout, shape)
  let pieces = unsafe layout.pieces.map { piece in
    var call = unsafe ck_attention_piece(piece, out: out, q: q, k: k, v: v, shape)
    unsafe call.log_sum_exp = logSumExp.base + piece.queries.lowerBound * shape.heads
    return unsafe call
  }
  unsafe run(pieces, [], shape, layout, compute.matmulFormat) { call in
    unsafe ck_attention_forward(compute.pool, &call)
  }
}

/// Like `attention`, with both matrix multiplications in 8-bit integers; for inference.
///
/// Queries and keys are rotated and quantized as in a W8A8 matmul, and values have a scale per
/// channel. The softmax weights of each 64 keys are integers up to 127, relative to their largest.
/// - Parameters:
///   - out: (T, heads · headSize), overwritten.
///   - q: (T, heads · headSize), like `k` and `v`.
/// - Precondition: the layout is `full`, and each head has its own keys.
/// - Source: after Zhang et al. 2024 (SageAttention).
public func int8Attention(
  into out: FloatBuffer, q: FloatBuffer, k: FloatBuffer, v: FloatBuffer,
  _ layout: AttentionLayout, _ shape: AttentionShape, on compute: Compute
) {
  precondition(
    !layout.causal && layout.pieces.allSatisfy(\.prefix.isEmpty)
      && shape.heads == shape.keyValueHeads, "bidirectional multi-head attention expected")
  for x in [out, q, k, v] {
    precondition(x.count == layout.rows * shape.columns, "(\(layout.rows), heads·size) expected")
  }
  let pieces = unsafe layout.pieces.map { piece in
    unsafe ck_attention_piece(piece, out: out, q: q, k: k, v: v, shape)
  }
  unsafe run(pieces, [], shape, layout, .f32) { call in
    unsafe ck_int8_attention(compute.pool, &call)
  }
}

/// The gradients of `attention`; the scores are recomputed, not stored.
///
/// - Parameters:
///   - dq: (T, heads · headSize), overwritten.
///   - dk: (K, keyValueHeads · headSize), overwritten.
///   - dv: (K, keyValueHeads · headSize), overwritten.
///   - dOut: (T, heads · headSize).
///   - out: the result of `attention`.
///   - logSumExp: the one that `attention` wrote.
/// - Source: Dao et al. 2022, algorithm 4.
public func attentionBackward(
  dq: FloatBuffer, dk: FloatBuffer, dv: FloatBuffer, dOut: FloatBuffer, out: FloatBuffer,
  logSumExp: FloatBuffer,
  q: FloatBuffer, k: FloatBuffer, v: FloatBuffer,
  _ layout: AttentionLayout, _ shape: AttentionShape, on compute: Compute
) {
  checkAttention([dq, dOut, out, q], [dk, dv, k, v], logSumExp, layout, shape)
  dk.fill(0)
  dv.fill(0)
  var groupEnds: [Int] = []
  let layoutPieces = layout.pieces
  let pieces = unsafe layoutPieces.enumerated().map { index, piece in
    let first = piece.queries.lowerBound
    var call = unsafe ck_attention_piece(piece, out: out, q: q, k: k, v: v, shape)
    unsafe call.log_sum_exp = logSumExp.base + first * shape.heads
    unsafe call.d_out = UnsafePointer(dOut.base + first * shape.columns)
    unsafe call.dq = dq.base + first * shape.columns
    unsafe call.own_dk = dk.base + piece.own.lowerBound * shape.keyValueColumns
    unsafe call.own_dv = dv.base + piece.own.lowerBound * shape.keyValueColumns
    unsafe call.prefix_dk = dk.base + piece.prefix.lowerBound * shape.keyValueColumns
    unsafe call.prefix_dv = dv.base + piece.prefix.lowerBound * shape.keyValueColumns
    // Branches of the same prefix add to the same keys and form a group; anything else begins a new
    // one.
    let next = index + 1 < layoutPieces.count ? layoutPieces[index + 1] : nil
    if next.map({ $0.prefix.isEmpty || $0.prefix.lowerBound >= piece.own.upperBound }) ?? true {
      groupEnds.append(index + 1)
    }
    return unsafe call
  }
  unsafe run(pieces, groupEnds, shape, layout, compute.matmulFormat) { call in
    unsafe ck_attention_backward(compute.pool, &call)
  }
}

extension ck_attention_piece {
  /// Sets the output, queries, keys and values; the caller sets where other results go.
  fileprivate init(
    _ piece: AttentionLayout.Piece, out: FloatBuffer, q: FloatBuffer, k: FloatBuffer,
    v: FloatBuffer, _ shape: AttentionShape
  ) {
    unsafe self.init()
    let prefix = piece.prefix.lowerBound
    let own = piece.own.lowerBound
    unsafe self.out = out.base + piece.queries.lowerBound * shape.columns
    unsafe self.q = UnsafePointer(q.base + piece.queries.lowerBound * shape.columns)
    unsafe own_k = UnsafePointer(k.base + own * shape.keyValueColumns)
    unsafe own_v = UnsafePointer(v.base + own * shape.keyValueColumns)
    unsafe prefix_k = UnsafePointer(k.base + prefix * shape.keyValueColumns)
    unsafe prefix_v = UnsafePointer(v.base + prefix * shape.keyValueColumns)
    unsafe queries = piece.queries.count
    unsafe first = piece.own.count - piece.queries.count
    unsafe self.own = piece.own.count
    unsafe self.prefix = piece.prefix.count
  }
}

extension ck_attention {
  init(
    _ pieces: UnsafeBufferPointer<ck_attention_piece>, _ shape: AttentionShape,
    _ matmulFormat: FloatFormat
  ) {
    unsafe self.init()
    unsafe (heads, kv_heads, size) = (shape.heads, shape.keyValueHeads, shape.headSize)
    unsafe (scale, window) = (shape.scale, shape.window ?? 0)
    unsafe bf16 = matmulFormat == .bf16
    unsafe (piece_count, self.pieces) = (pieces.count, pieces.baseAddress)
  }
}

/// Passes the segments to C for one call.
private func run(
  _ pieces: [ck_attention_piece], _ groupEnds: [Int], _ shape: AttentionShape,
  _ layout: AttentionLayout,
  _ matmulFormat: FloatFormat, _ body: (inout ck_attention) -> Void
) {
  var pieces = unsafe pieces
  unsafe withLookahead(layout.lookahead, &pieces) { pieces in
    unsafe groupEnds.withUnsafeBufferPointer { ends in
      var call = unsafe ck_attention(UnsafeBufferPointer(pieces), shape, matmulFormat)
      unsafe call.causal = layout.causal
      unsafe call.group_count = ends.count
      unsafe call.group_ends = ends.baseAddress
      unsafe body(&call)
    }
  }
}

/// Points each segment to its part of `AttentionLayout.lookahead`, for one call.
func withLookahead(
  _ lookahead: [Int32], _ pieces: inout [ck_attention_piece],
  _ body: (UnsafeMutableBufferPointer<ck_attention_piece>) -> Void
) {
  unsafe lookahead.withUnsafeBufferPointer { counts in
    unsafe pieces.withUnsafeMutableBufferPointer { pieces in
      var first = 0
      for index in 0..<pieces.count where !lookahead.isEmpty {
        let rows = first..<first + (unsafe pieces[index].queries)
        for row in rows {
          let most = row + 1 < rows.upperBound ? lookahead[row + 1] + 1 : 0
          precondition(0 <= lookahead[row] && lookahead[row] <= most, "row \(row) sees too far")
        }
        unsafe pieces[index].lookahead = counts.baseAddress.map { unsafe $0 + first }
        first = rows.upperBound
      }
      unsafe body(pieces)
      for index in 0..<pieces.count { unsafe pieces[index].lookahead = nil }
    }
  }
}

func checkAttention(
  _ queries: [FloatBuffer], _ keys: [FloatBuffer], _ logSumExp: FloatBuffer,
  _ layout: AttentionLayout, _ shape: AttentionShape
) {
  let rows = layout.rows
  precondition(layout.causal || shape.window == nil, "a window without an order of rows")
  for x in queries { precondition(x.count == rows * shape.columns, "(\(rows), heads·size)") }
  let keyRows = layout.keyRows
  for x in keys {
    precondition(x.count == keyRows * shape.keyValueColumns, "(\(keyRows), kv·size)")
  }
  precondition(logSumExp.count == rows * shape.heads, "(\(rows), heads) expected")
}
