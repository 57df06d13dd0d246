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

  /// Adds the tokens of a sample.
  ///
  /// - Parameter images: the sample's.
  mutating func append(_ sample: TrainingInput, _ images: [PlacedImage]) {
    let start = tokens.count
    positions.next = 0
    append(sample.prefix, before: nil, images)
    let afterPrefix = positions.next
    let prefix = tokens.count - start
    let last = prefix > 0 ? tokens.count - 1 : nil
    var branches: [Int] = []
    for branch in sample.branches {
      let begin = tokens.count
      positions.next = afterPrefix
      append(branch, before: last, images)
      branches.append(tokens.count - begin)
    }
    sequences.append(AttentionLayout.Sequence(prefix: prefix, branches: branches))
  }

  /// - Parameter before: the position that predicts the first segment.
  private mutating func append(
    _ segments: [TrainingSegment], before: Int?, _ images: [PlacedImage]
  ) {
    var predicting = before
    for segment in segments {
      switch segment.segment {
      case .token(let token):
        if segment.trained, let predicting {
          targets.append(LossTarget(row: Int32(predicting), token: token))
        }
        tokens.append(token)
        positions.appendToken()
      case .image(let index): append(images[index])
      }
      predicting = tokens.count - 1
    }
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
