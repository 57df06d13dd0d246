import ComdFormats
import ComdKernels

/// Position ids for M-RoPE. Text tokens have the same id on all three axes, as do image tokens in
/// models with one axis. With three axes, an image's tokens share one temporal id and count rows
/// and columns from it; the following text continues after the highest id.
/// - Source: Wang et al. 2024, arXiv:2409.12191, section 2.1.
struct RowPositions {
  struct Position {
    var time: Int32
    /// Both are added to `time`.
    var line: Int32 = 0
    var column: Int32 = 0
    /// As `AttentionLayout.lookahead`.
    var lookahead: Int32 = 0
  }

  var rows: [Position] = []
  /// The temporal id of the next token.
  var next: Int32 = 0

  var lookahead: [Int32] { rows.contains { $0.lookahead > 0 } ? rows.map(\.lookahead) : [] }

  /// Positions past the end are treated as text.
  subscript(row: Int) -> Position {
    row < rows.count ? rows[row] : Position(time: next + Int32(row - rows.count))
  }

  mutating func appendToken() {
    rows.append(Position(time: next))
    next += 1
  }

  mutating func append(_ image: ImageLayout) {
    for run in image.runs {
      let start = next
      let count = Int32(run.rows)
      for row in 0..<count {
        var position = Position(time: start + row)
        if let length = image.lineLength.map(Int32.init) {
          position = Position(time: start, line: row / length, column: row % length)
        }
        if image.isBidirectional { position.lookahead = count - 1 - row }
        rows.append(position)
        next = max(next, position.time + max(position.line, position.column) + 1)
      }
    }
  }
}

/// The per-token inputs of the decoder layers for the T tokens of a pass.
struct DecoderRows {
  /// (T), in the rotary table.
  var positions: [Int32]
  /// A rotary table for these tokens only; nil: the layer's own.
  var rotary: RotaryTable?
  /// (T, hiddenSize) each: the n-th is added to the output of layer n.
  var additions: [FloatBuffer]
  /// The token of each row of keys in the attention layout; nil if no branch has shared rows.
  var keyTokens: [Int32]?

  var count: Int { positions.count }
}

extension Decoder {
  /// - Parameter embedded: (T, hiddenSize) for each level; the first is the input of the first
  ///   layer.
  func rows(at positions: RowPositions, embedded: [FloatBuffer]) -> DecoderRows {
    let places = positions.rows
    var rows = DecoderRows(positions: places.map(\.time), additions: Array(embedded.dropFirst()))
    guard let sections = config.ropeSections else { return rows }
    rows.positions = Array(0..<Int32(places.count))
    rows.rotary = RotaryTable(
      from: attention(in: 0).rotary, headSize: config.headSize, rows: places.count
    ) { row, pair in
      // The axes are interleaved until the row and column axes have their share of frequencies.
      let axis = pair / 3 < sections[pair % 3] ? pair % 3 : 0
      let offset = axis == 0 ? 0 : axis == 1 ? places[row].line : places[row].column
      return (Int(places[row].time + offset), pair)
    }
    return rows
  }
}
