/// The heads of an attention layer.
///
/// Query head h reads key and value head `h / (heads / keyValueHeads)` (grouped-query attention).
public struct AttentionShape: Equatable, Sendable {
  public let heads: Int
  public let keyValueHeads: Int
  public let headSize: Int
  /// The factor for scores before the softmax; usually `1 / sqrt(headSize)`.
  public let scale: Float
  /// The most rows that a row of a causal layout sees, itself included; nil: no limit. Rows before
  /// the window cost no time.
  public let window: Int?

  /// - Precondition: `heads` is a multiple of `keyValueHeads`.
  public init(
    heads: Int, keyValueHeads: Int, headSize: Int, scale: Float? = nil, window: Int? = nil
  ) {
    precondition(heads > 0 && keyValueHeads > 0 && headSize > 0, "positive sizes expected")
    precondition(heads % keyValueHeads == 0, "\(heads) heads do not share \(keyValueHeads) evenly")
    precondition(window.map { $0 > 0 } ?? true, "a window of at least one row expected")
    self.heads = heads
    self.keyValueHeads = keyValueHeads
    self.headSize = headSize
    self.scale = scale ?? 1 / Float(headSize).squareRoot()
    self.window = window
  }

  /// Columns of the queries and of the result.
  public var columns: Int { heads * headSize }
  /// Columns of the keys and of the values.
  public var keyValueColumns: Int { keyValueHeads * headSize }
}

/// Defines which packed rows see which.
///
/// The rows of all sequences follow each other without gaps: a sequence's prefix, then its branches
/// in order. A row of the prefix sees the prefix; a row of a branch sees the whole prefix and its
/// own branch. With `causal`, both see no rows after themselves and none before the shape's window.
/// Several questions about one image are branches after one visual prefix; a plain sequence is
/// only a prefix.
///
/// A branch may begin with shared rows, which have keys and values but no queries. There are then
/// more rows of keys than of queries.
public struct AttentionLayout: Equatable, Sendable {
  public struct Sequence: Equatable, Sendable {
    public var prefix: Int
    public var branches: [Int]
    /// For each branch, the number of shared rows before its own.
    public var shared: [Int]

    public init(prefix: Int, branches: [Int] = [], shared: [Int]? = nil) {
      self.prefix = prefix
      self.branches = branches
      self.shared = shared ?? branches.map { _ in 0 }
    }

    /// Rows of the prefix and all branches.
    public var rows: Int { branches.reduce(prefix, +) }
  }

  public let sequences: [Sequence]
  public let causal: Bool
  /// For each row of a causal layout, how many later rows it sees too; empty: none does. They are
  /// in its own prefix or branch, and no row sees further than the next one.
  public var lookahead: [Int32] = []

  /// - Precondition: no negative length.
  public init(_ sequences: [Sequence], causal: Bool) {
    for sequence in sequences {
      precondition(sequence.prefix >= 0 && sequence.branches.allSatisfy { $0 >= 0 })
      precondition(sequence.shared.count == sequence.branches.count)
    }
    self.sequences = sequences
    self.causal = causal
  }

  /// Plain sequences of these lengths; each row sees its whole sequence.
  public static func full(_ lengths: [Int]) -> AttentionLayout {
    AttentionLayout(lengths.map { Sequence(prefix: $0) }, causal: false)
  }

  /// All packed rows.
  public var rows: Int { sequences.reduce(0) { $0 + $1.rows } }

  /// The rows of keys and of values.
  public var keyRows: Int { sequences.reduce(rows) { $1.shared.reduce($0, +) } }

  /// Consecutive query rows, which see all keys of `prefix`, and all of `own` or (`causal`) only
  /// those up to themselves. The queries belong to the last keys of `own`.
  struct Piece: Equatable {
    var prefix: Range<Int>
    var own: Range<Int>
    var queries: Range<Int>
  }

  /// Every prefix and branch that is not empty, in row order.
  var pieces: [Piece] {
    var pieces: [Piece] = []
    var key = 0
    var query = 0
    func append(_ count: Int, shared: Int, after prefix: Range<Int>) {
      let piece = Piece(
        prefix: prefix, own: key..<key + shared + count, queries: query..<query + count)
      if count > 0 { pieces.append(piece) }
      key = piece.own.upperBound
      query = piece.queries.upperBound
    }
    for sequence in sequences {
      let prefix = key..<key + sequence.prefix
      append(sequence.prefix, shared: 0, after: key..<key)
      for (count, shared) in zip(sequence.branches, sequence.shared) {
        append(count, shared: shared, after: prefix)
      }
    }
    return pieces
  }
}
