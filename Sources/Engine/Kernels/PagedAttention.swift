import CComdKernels
public import ComdBasics

/// The memory layout of the KV cache's pages.
///
/// A page has the keys and values of `rows` positions in all layers, one layer after the other:
/// keys as (keyValueHeads, headSize, rows), in the order in which scores read them, then values as
/// (keyValueHeads, rows, headSize). In bf16, each head's keys (headSize, rows) and values (rows,
/// headSize) are instead packed as the right side of a matmul, padded to whole groups.
public struct PageLayout: Equatable, Sendable {
  public let layers: Int
  /// Positions in a page.
  public let rows: Int
  public let keyValueHeads, headSize: Int
  /// The format in which keys and values are stored and multiplied.
  public let precision: FloatFormat

  /// - Precondition: `rows` is a multiple of 16, in bf16 of 32.
  public init(
    layers: Int, rows: Int, keyValueHeads: Int, headSize: Int, precision: FloatFormat = .f32
  ) {
    precondition(
      layers > 0 && rows > 0 && rows % (precision == .f32 ? 16 : 32) == 0,
      "\(layers) layers, \(rows) rows")
    self.layers = layers
    self.rows = rows
    self.precision = precision
    self.keyValueHeads = keyValueHeads
    self.headSize = headSize
  }

  var columns: Int { keyValueHeads * headSize }

  /// Elements in a page.
  var count: Int { layers * 2 * half }
  /// The size of a page in f32 words; two bf16 numbers share a word.
  public var words: Int { precision == .f32 ? count : count / 2 }
  /// The number of pages for this many positions.
  public func pages(_ positions: Int) -> Int { (positions + rows - 1) / rows }

  /// Elements of one head's keys, or values, in a page.
  var headCount: Int {
    precision == .f32 ? rows * headSize : ck_bf16_side_bytes(rows, headSize) / 2
  }

  private var half: Int { keyValueHeads * headCount }
  func keysOffset(_ layer: Int) -> Int { 2 * layer * half }
  func valuesOffset(_ layer: Int) -> Int { (2 * layer + 1) * half }
}

/// The sequences of one pass through a decoder: their pages, and how many of their rows are new.
///
/// Created once and refilled for each pass, so that its layers allocate nothing. Use it from one
/// thread at a time.
@safe
public final class PagedBatch {
  struct Sequence {
    /// In the order of positions.
    var pages: [FloatBuffer]
    /// Positions, the new rows included.
    var length: Int
    var newRows: Int
  }

  public let layout: PageLayout
  private(set) var sequences: [Sequence] = []
  /// New rows of all sequences.
  public private(set) var rows = 0
  /// For the new rows, as `AttentionLayout.lookahead`.
  public var lookahead: [Int32] = []
  private var pieces: [ck_attention_piece] = unsafe []
  private var pages: [UnsafeMutableRawPointer?] = unsafe []

  public init(_ layout: PageLayout) { self.layout = layout }

  public func removeAll() {
    sequences.removeAll(keepingCapacity: true)
    unsafe pieces.removeAll(keepingCapacity: true)
    unsafe pages.removeAll(keepingCapacity: true)
    rows = 0
    lookahead = []
  }

  /// Appends a sequence.
  ///
  /// - Parameters:
  ///   - pages: of `layout.words` each, enough for all positions. Positions before the new rows are
  ///     already filled. A page that gets new rows must not belong to another sequence.
  ///   - length: positions, the new rows included.
  ///   - newRows: how many of these are new; each layer provides their queries, keys and values.
  public func append(pages new: [FloatBuffer], length: Int, newRows: Int) {
    precondition(newRows >= 0 && newRows <= length, "\(newRows) new of \(length) rows")
    let count = layout.pages(length)
    precondition(
      new.count >= count && new.allSatisfy { $0.count == layout.words },
      "\(count) pages of \(layout.words) words expected")
    sequences.append(Sequence(pages: new, length: length, newRows: newRows))
    rows += newRows
    var piece = unsafe ck_attention_piece()
    unsafe piece.queries = newRows
    unsafe piece.first = length - newRows
    unsafe piece.own = length
    unsafe pieces.append(piece)
    for page in new.prefix(count) { unsafe pages.append(UnsafeMutableRawPointer(page.base)) }
  }

  /// Passes the segments to C with a layer's queries, keys and values.
  fileprivate func withPieces(
    _ out: FloatBuffer, _ q: FloatBuffer, _ k: FloatBuffer, _ v: FloatBuffer, columns: Int,
    _ body: (UnsafeBufferPointer<ck_attention_piece>) -> Void
  ) {
    let own = layout.columns
    unsafe pages.withUnsafeBufferPointer { pages in
      unsafe withLookahead(lookahead, &pieces) { pieces in
        var row = 0
        var page = 0
        for index in sequences.indices {
          unsafe pieces[index].q = UnsafePointer(q.base + row * columns)
          unsafe pieces[index].out = out.base + row * columns
          unsafe pieces[index].own_k = UnsafePointer(k.base + row * own)
          unsafe pieces[index].own_v = UnsafePointer(v.base + row * own)
          unsafe pieces[index].pages = pages.baseAddress.map { unsafe $0 + page }
          unsafe row += Int(pieces[index].queries)
          unsafe page += layout.pages(Int(pieces[index].own))
        }
        unsafe body(UnsafeBufferPointer(pieces))
      }
    }
  }
}

/// Causal attention of new rows over all positions of their sequences; also writes the new keys and
/// values into the pages.
///
/// A row's result is bit-identical to that of `attention` over the whole sequence, however the
/// sequence was split into calls and whatever else is in the batch. For pages in bf16, compare with
/// `attention` in bf16.
/// - Parameters:
///   - out: (rows, heads · headSize), overwritten.
///   - q: (rows, heads · headSize), the new rows of the sequences in order.
///   - k: (rows, keyValueHeads · headSize).
///   - v: (rows, keyValueHeads · headSize).
///   - layer: below the layout's `layers`.
///   - shape: of this layer; `keyValueHeads` and `headSize` are those of the layout.
public func attentionOverPages(
  into out: FloatBuffer, q: FloatBuffer, k: FloatBuffer, v: FloatBuffer, _ batch: PagedBatch,
  layer: Int,
  _ shape: AttentionShape, on compute: Compute
) {
  let layout = batch.layout
  precondition(
    shape.keyValueHeads == layout.keyValueHeads && shape.headSize == layout.headSize,
    "pages of other heads")
  precondition(layer >= 0 && layer < layout.layers, "layer \(layer) of \(layout.layers)")
  precondition(
    q.count == batch.rows * shape.columns && out.count == q.count, "(rows, heads·size) expected")
  precondition(
    k.count == batch.rows * shape.keyValueColumns && v.count == k.count,
    "(rows, kv·size) expected")
  unsafe batch.withPieces(out, q, k, v, columns: shape.columns) { pieces in
    var call = unsafe ck_attention(pieces, shape, layout.precision)
    unsafe call.causal = true
    unsafe call.page_rows = layout.rows
    unsafe call.page_keys = layout.keysOffset(layer)
    unsafe call.page_values = layout.valuesOffset(layer)
    unsafe ck_attention_forward(compute.pool, &call)
  }
}
