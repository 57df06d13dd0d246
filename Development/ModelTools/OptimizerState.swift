import ComdBasics
public import ComdKernels

/// An optimizer and its state, for single-process training.
public struct OptimizerState: Sendable {
  public let optimizer: Optimizer
  /// (N) each.
  public let moments: [FloatBuffer]
  public private(set) var stepsDone: Int

  /// Before the first step.
  /// - Parameter count: N, the weights that are trained.
  public init(_ optimizer: Optimizer, count: Int) {
    self.init(
      optimizer,
      moments: (0..<optimizerMoments).map { _ in FloatBuffer(zeros: count) },
      stepsDone: 0)
  }

  /// After `stepsDone` steps.
  public init(_ optimizer: Optimizer, moments: [FloatBuffer], stepsDone: Int) {
    self.optimizer = optimizer
    self.moments = moments
    self.stepsDone = stepsDone
  }

  /// One step over all weights.
  ///
  /// - Parameters:
  ///   - gradient: (N), of the summed loss.
  ///   - weights: (N), updated.
  ///   - tokens: the number of tokens in the sum; with 0 the gradient counts as 0, but moments and
  ///     weight decay are still applied.
  /// - Returns: the mean gradient's norm before clipping.
  public mutating func step(
    _ gradient: FloatBuffer, to weights: FloatBuffer, tokens: Int, learningRate: Double,
    on compute: Compute
  ) -> Double {
    let (scale, norm) = optimizer.gradientScale(
      sumOfSquares: sumOfSquares(gradient, on: compute), tokens: tokens)
    optimizer.apply(
      gradient, to: weights, moments: moments, step: stepsDone, learningRate: learningRate,
      scale: scale, on: compute)
    stepsDone += 1
    return norm
  }
}
