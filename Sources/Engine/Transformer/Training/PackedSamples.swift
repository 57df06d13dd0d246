import ComdFormats
import ComdKernels

/// Several samples, packed into one sequence for a pass.
struct PackedSamples {
  /// The token id at each position; 0 at those of `featureRuns`.
  var tokens: [Int32] = []
  /// The positions of images, in order.
  var featureRuns: [FeatureRun] = []
  var positions = RowPositions()
  var sequences: [AttentionLayout.Sequence] = []
  var targets: [LossTarget] = []
  private var tokensOfKeys: [Int32] = []

  /// Consecutive features of an image, or a newline between them.
  struct FeatureRun {
    var row: Int
    /// Index of the first feature within the pass; nil for a newline.
    var feature: Int?
    var count: Int
  }

  /// An image's features within the pass, and how they are arranged in the text.
  struct PlacedImage {
    var features: Range<Int>
    var layout: ImageLayout
  }

  var layout: AttentionLayout {
    var layout = AttentionLayout(sequences, causal: true)
    layout.lookahead = positions.lookahead
    return layout
  }

  /// As `DecoderRows.keyTokens`.
  var keyTokens: [Int32]? { tokensOfKeys.count > tokens.count ? tokensOfKeys : nil }

  /// Adds the tokens of a sample.
  ///
  /// - Parameters:
  ///   - images: the sample's.
  ///   - isForLoss: leaves out what the loss does not need. Branches that begin with the same
  ///     tokens share them, and a branch ends at the position that predicts its last trained token.
  mutating func append(_ sample: TrainingInput, _ images: [PlacedImage], isForLoss: Bool) {
    let start = tokens.count
    positions.next = 0
    var last: Int?
    for segment in sample.prefix { last = append(segment, after: last, images) }
    tokensOfKeys += Int32(start)..<Int32(tokens.count)
    let afterPrefix = positions.next
    var sequence = AttentionLayout.Sequence(prefix: tokens.count - start)
    var tree = TokenRows()
    for branch in sample.branches {
      positions.next = afterPrefix
      let needed = isForLoss ? branch.prefix(branch.neededCount) : branch[...]
      let shared = isForLoss ? tree.rows(beginning: needed) : []
      let begin = tokens.count
      var previous = last
      for (segment, row) in zip(needed, shared) {
        noteTarget(segment, after: previous)
        positions.next += 1
        previous = Int(row)
      }
      for segment in needed.dropFirst(shared.count) {
        previous = append(segment, after: previous, images)
      }
      if needed.count < branch.count { noteTarget(branch[needed.count], after: previous) }
      guard tokens.count > begin else { continue }
      let rows = shared + (Int32(begin)..<Int32(tokens.count))
      tree.insert(needed, at: rows)
      tokensOfKeys += rows
      sequence.branches.append(tokens.count - begin)
      sequence.shared.append(shared.count)
    }
    sequences.append(sequence)
  }

  /// - Parameter previous: the position that predicts the segment.
  /// - Returns: its last position.
  private mutating func append(
    _ segment: TrainingSegment, after previous: Int?, _ images: [PlacedImage]
  ) -> Int {
    noteTarget(segment, after: previous)
    switch segment.segment {
    case .token(let token):
      tokens.append(token)
      positions.appendToken()
    case .image(let index): append(images[index])
    }
    return tokens.count - 1
  }

  private mutating func noteTarget(_ segment: TrainingSegment, after previous: Int?) {
    guard segment.trained, let token = segment.token, let previous else { return }
    targets.append(LossTarget(row: Int32(previous), token: token))
  }

  mutating func append(_ image: PlacedImage) {
    positions.append(image.layout)
    for run in image.layout.runs {
      var placed = FeatureRun(row: tokens.count, count: run.rows)
      switch run {
      case .token(let token):
        tokens.append(token)
        continue
      case .features(let range): placed.feature = image.features.lowerBound + range.lowerBound
      case .newline: break
      }
      featureRuns.append(placed)
      tokens += repeatElement(0, count: run.rows)
    }
  }

  /// Embeds the tokens, and puts projected features and newlines between them.
  ///
  /// - Parameters:
  ///   - levels: (T, hiddenSize) each, overwritten. All but the first are 0 where there is no
  ///     feature.
  ///   - projected: (levels, P, hiddenSize).
  func embed(
    into levels: [FloatBuffer], projected: FloatBuffer, _ decoder: Decoder, _ projector: Projector?
  ) {
    decoder.embed(tokens, into: levels[0])
    for x in levels.dropFirst() { x.fill(0) }
    forEachRun(
      in: levels, projected: projected, newline: projector?.weights.newline,
      columns: decoder.columns
    ) { rows, source in
      rows.copy(from: source)
    }
  }

  /// Calls `body` with the embeddings of each run at each level, and with their source.
  func forEachRun(
    in levels: [FloatBuffer], projected: FloatBuffer, newline: FloatBuffer?, columns: Int,
    _ body: (_ rows: FloatBuffer, _ source: FloatBuffer) -> Void
  ) {
    for (x, features) in zip(levels, projected.split(into: levels.count)) {
      for run in featureRuns {
        let source = run.feature.map { features.rows($0..<$0 + run.count, of: columns) } ?? newline
        if let source { body(x.rows(run.row..<run.row + run.count, of: columns), source) }
      }
    }
  }
}

/// The positions of the tokens with which a sample's branches begin, up to their first image.
private struct TokenRows {
  private struct Step: Hashable {
    /// The position before the token; nil at the start of a branch.
    var previous: Int32?
    var token: Int32
  }

  private var rows: [Step: Int32] = [:]

  /// The positions of the longest start of a branch that is known.
  func rows(beginning branch: ArraySlice<TrainingSegment>) -> [Int32] {
    var found: [Int32] = []
    for segment in branch {
      guard let token = segment.token, let row = rows[Step(previous: found.last, token: token)]
      else { break }
      found.append(row)
    }
    return found
  }

  mutating func insert(_ branch: ArraySlice<TrainingSegment>, at positions: [Int32]) {
    var previous: Int32?
    for (segment, row) in zip(branch, positions) {
      guard let token = segment.token else { return }
      rows[Step(previous: previous, token: token)] = row
      previous = row
    }
  }
}

extension TrainingSegment {
  /// Nil for an image.
  fileprivate var token: Int32? {
    if case .token(let token) = segment { token } else { nil }
  }
}

extension [TrainingSegment] {
  /// The segments before the last trained token, but at least one, and all images.
  fileprivate var neededCount: Int {
    let last = lastIndex { $0.trained || $0.token == nil }
    return Swift.max(1, last.map { self[$0].token == nil ? $0 + 1 : $0 } ?? 0)
  }
}

extension TrainingInput {
  /// The numbers of tokens in the prefix and in each branch.
  ///
  /// - Parameter rowsPerImage: the number of tokens of each image.
  func lengths(rowsPerImage: [Int]) -> AttentionLayout.Sequence {
    func count(_ segments: [TrainingSegment]) -> Int {
      segments.reduce(0) { sum, next in
        if case .image(let index) = next.segment { sum + rowsPerImage[index] } else { sum + 1 }
      }
    }
    return AttentionLayout.Sequence(prefix: count(prefix), branches: branches.map(count))
  }
}

extension Model {
  /// Rejects indices that are out of bounds.
  func check(_ segments: [Segment], images: Int) throws(InputError) {
    let vocabulary = text.vocabularySize
    for segment in segments {
      switch segment {
      case .token(let token):
        guard token >= 0 && Int(token) < vocabulary else {
          throw .tokenOutsideVocabulary(token, vocabulary: vocabulary)
        }
      case .image(let index):
        guard config.tower != nil else { throw .cannotSee }
        guard index >= 0 && index < images else { throw .imageMissing(index: index, given: images) }
      }
    }
  }
}
