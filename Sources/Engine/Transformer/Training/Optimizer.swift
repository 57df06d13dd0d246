public import Kernels
import ModelTypes

/// AdamW with its settings. It applies a gradient to any range of the weights. Every element is
/// computed on its own, so the result does not depend on how the vector is divided.
///
/// - Source: Loshchilov & Hutter 2019, "Decoupled Weight Decay Regularization".
public struct Optimizer: Hashable, Sendable {
  public var beta1: Double
  public var beta2: Double
  /// Added to the denominator.
  public var epsilon: Double
  public var weightDecay: Double
  /// The mean gradient is scaled down to this norm; 0: no clipping.
  public var maxGradNorm: Double

  public init(
    betas: (first: Double, second: Double) = (0.9, 0.999),
    epsilon: Double = 1e-8, weightDecay: Double = 0, maxGradNorm: Double = 1
  ) {
    (beta1, beta2) = betas
    self.epsilon = epsilon
    self.weightDecay = weightDecay
    self.maxGradNorm = maxGradNorm
  }

  /// The factor for a summed gradient: `1 / tokens`, times `maxGradNorm / norm` if the norm of the
  /// mean is larger, as in PyTorch's `clip_grad_norm_`.
  ///
  /// - Parameter sumOfSquares: of the whole summed gradient.
  /// - Returns: the factor, and the mean gradient's norm before clipping.
  public func gradientScale(sumOfSquares: Double, tokens: Int) -> (scale: Double, norm: Double) {
    guard tokens > 0 else { return (0, 0) }
    let norm = sumOfSquares.squareRoot() / Double(tokens)
    let clip = maxGradNorm > 0 ? min(1, maxGradNorm / (norm + 1e-6)) : 1
    return (clip / Double(tokens), norm)
  }

  /// Applies a gradient to a range of the weights.
  ///
  /// - Parameters:
  ///   - gradient: (N), of the summed loss.
  ///   - weights: (N), updated.
  ///   - moments: the first and the second moments, (N), updated; zeros before the first step.
  ///   - step: 0 for the first.
  ///   - scale: as returned by `gradientScale`.
  public func apply(
    _ gradient: FloatBuffer, to weights: FloatBuffer, moments: [FloatBuffer], step: Int,
    learningRate: Double, scale: Double, on compute: Compute
  ) {
    precondition(moments.count == optimizerMoments, "two moments expected")
    adamW(
      weights, firstMoments: moments[0], secondMoments: moments[1], gradients: gradient,
      AdamWStep(
        index: step + 1, learningRate: Float(learningRate), beta1: Float(beta1),
        beta2: Float(beta2), eps: Float(epsilon), weightDecay: Float(weightDecay),
        gradientScale: Float(scale)),
      on: compute)
  }
}

/// A range of the trained weights with its own learning rate.
public struct ParameterGroup: Hashable, Sendable {
  public var range: Range<Int>
  public var learningRateFactor: Double
  public init(_ range: Range<Int>, learningRateFactor: Double = 1) {
    (self.range, self.learningRateFactor) = (range, learningRateFactor)
  }
}
