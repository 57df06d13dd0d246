public import ComdFormats
public import ComdKernels
public import ComdModelTypes

/// Fine-tunes all weights of a classifier, with the cross-entropy of each head.
///
/// An image's heads count as its tokens, so the mean loss is per head. As in `Trainer`, a result
/// depends on the samples, their order and the parameters only. Use it from one thread.
/// - Source: fine-tuning after a linear probe (LP-FT), Kumar et al. 2022.
public final class ClassifierTrainer {
  /// An image, and the target probability of each class of each head.
  public typealias Sample = (image: PixelValues, targets: [Float])

  /// The cumulative cost of `gradient`, excluding its `finished` callback. The owner may reset it.
  public var cost = WorkCost()
  private let model: Model
  private let encoder: PooledEncoder
  private let heads: LinearHeads
  private let compute: Compute
  /// The gradient, if the caller provides no vector.
  private lazy var spare = FloatBuffer(zeros: model.parameters.count)

  /// Nil unless the model is a classifier with heads.
  public init?(_ model: Model, compute: Compute) {
    guard let heads = LinearHeads(model) else { return nil }
    self.model = model
    self.heads = heads
    self.compute = compute.with(matmul: .f32)
    encoder = PooledEncoder(model, on: compute)
  }

  /// The gradient of the loss, summed over the samples.
  ///
  /// - Parameters:
  ///   - gradient: as the model's parameters, overwritten; nil: the trainer's own memory.
  ///   - finished: called once, with the whole gradient, as in `Trainer.gradient`.
  public func gradient(
    of samples: [Sample], into gradient: FloatBuffer?,
    finished: ((Range<Int>, FloatBuffer, LossSum) -> Void)? = nil
  ) -> LossSum {
    var stopwatch = Stopwatch()
    let vector = gradient ?? spare
    vector.fill(0)
    var sum = LossSum(loss: 0, tokens: samples.count * heads.sizes.count)
    let perPass = max(1, Trainer.standardRowsPerPass / encoder.config.encoder.patchCount)
    for start in stride(from: 0, to: samples.count, by: perPass) {
      sum.loss += encoder.tower.arena.scope {
        backward(samples.dropFirst(start).prefix(perPass), model.layout.taker(of: vector))
      }
    }
    cost.images += samples.count
    cost.operations += 3 * Double(samples.count) * encoder.config.forwardOperations
    cost.trainingSeconds += stopwatch.lap()
    finished?(0..<vector.count, vector, sum)
    return sum
  }

  /// Runs the forward and the backward pass, adds to the gradient, and returns the summed loss.
  private func backward(_ samples: ArraySlice<Sample>, _ gradient: TakeTensor<FloatBuffer>)
    -> Double
  {
    let arena = encoder.tower.arena
    let rows = samples.count
    let state = encoder.forward(samples.map(\.image))
    // This buffer first holds the logits, which are then replaced by their gradient.
    let logits = arena.floats(rows * heads.bias.count)
    linear(
      into: logits, state.features, weight: heads.weight, bias: heads.bias, rows: rows, on: compute)
    var loss = 0.0
    for (sample, row) in zip(samples, logits.split(into: rows)) {
      precondition(sample.targets.count == row.count, "a target for each class expected")
      for range in heads.ranges {
        let head = row[range]
        let targets = sample.targets[range]
        loss -= zip(heads.logprobs(ofLogits: head, on: compute), targets)
          .reduce(0) { $0 + $1.0 * Double($1.1) }
        // The kernel subtracts a one-hot target from the softmax; these targets are soft.
        _ = softmaxCrossEntropy(dLogits: head, head, targets: [0], counted: [true], on: compute)
        head[0] += 1
        addScaled(into: head, FloatBuffer(Array(targets)), by: -1, on: compute)
      }
    }
    let dHeads = LinearTensors(headsOf: encoder.config, gradient)
    let dFeatures = arena.floats(state.features.count)
    linearBackward(
      dx: dFeatures, dWeight: dHeads?.weight, dBias: dHeads?.bias, dy: logits, state.features,
      weight: heads.weight, rows: rows, on: compute)
    encoder.backward(dFeatures, state, gradient: gradient)
    return loss
  }
}
