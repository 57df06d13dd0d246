import ComdBasics
import ComdFormats
import ComdKernels
import ComdShapes
import ComdTransformer

/// Trains a vision tower to produce, for each cell, the embedding of the words that describe it.
/// The loss is half the squared distance between the two.
///
/// This needs no text. The language model stays unchanged; only its embedding is used.
actor AlignmentWorker: GradientWorker {
  private let trainer: Trainer
  private let gradient: FloatBuffer
  private let embedding: [Float]
  private let tokenizer: Tokenizer
  private let columns: Int
  private let scene: @Sendable (UInt64) -> Scene

  /// - Parameter model: its tower and projector are trained; its language model should have no
  ///   layers, to save time.
  init(
    model: Model, embedding: [Float], tokenizer: Tokenizer,
    scene: @escaping @Sendable (UInt64) -> Scene
  ) throws(KernelError) {
    trainer = Trainer(model: model, trained: .all, compute: try Compute(threads: 1))
    gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    self.embedding = embedding
    self.tokenizer = tokenizer
    self.scene = scene
    columns = model.text.hiddenSize
  }

  /// The loss is the sum over all cells; each cell counts as a token.
  func gradient(of samples: Range<UInt64>) throws -> (gradient: FloatBuffer, sum: LossSum) {
    let scenes = samples.map(scene)
    let inputs = scenes.map { scene in
      TrainingInput(
        images: [ModelImage(scene.drawing().pixelValues)],
        prefix: [TrainingSegment(.image(0), trained: false)])
    }
    let targets = scenes.map(embeddedWords)
    let columns = self.columns
    var loss = 0.0
    _ = try trainer.gradient(of: inputs, into: gradient) { states in
      for (offset, rows) in states.featureRanges.enumerated() {
        let target = targets[states.firstSample + offset]
        let start = rows[0].lowerBound * columns
        for index in target.indices {
          let error = states.projected[start + index] - target[index]
          states.dProjected[start + index] += error
          loss += Double(error * error) / 2
        }
      }
    }
    return (gradient, LossSum(loss: loss, tokens: scenes.count * Place.all.count))
  }

  /// (9, hidden size): the scene as `WordReader` would embed it.
  private func embeddedWords(_ scene: Scene) -> [Float] {
    var rows = [Float](repeating: 0, count: Place.all.count * columns)
    for place in Place.all {
      for (word, weight) in scene.weightedWords(at: place) {
        for token in tokenizer.encode(word) {
          let source = Int(token) * columns
          let target = place.index * columns
          for column in 0..<columns { rows[target + column] += weight * embedding[source + column] }
        }
      }
    }
    return rows
  }
}
