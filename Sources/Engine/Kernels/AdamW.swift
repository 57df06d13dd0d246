import CComdKernels
import ComdBasics

/// AdamW with its settings. It applies a gradient to any range of the weights. Every element is
/// computed on its own, so the result does not depend on how the vector is divided.
///
/// - Source: Loshchilov & Hutter 2019, "Decoupled Weight Decay Regularization", algorithm 2.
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
    beta1 = betas.first
    beta2 = betas.second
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

  /// Applies a gradient to a range of the weights, with operations in PyTorch's order.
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
    precondition(step >= 0, "steps count from 0, \(step) given")
    precondition(
      (moments + [gradient]).allSatisfy { $0.count == weights.count }, "equal counts expected")
    let beta1 = Float(beta1)
    let beta2 = Float(beta2)
    let rate = Float(learningRate)
    func biasCorrection(_ beta: Float) -> Float {
      Float(1 - PortableMath.pow(Double(beta), integer: step + 1))
    }
    var call = unsafe ck_adamw()
    unsafe call.count = weights.count
    unsafe call.parameters = weights.base
    unsafe call.first = moments[0].base
    unsafe call.second = moments[1].base
    unsafe call.gradients = UnsafePointer(gradient.base)
    unsafe call.gradient_scale = Float(scale)
    unsafe call.one_minus_beta1 = 1 - beta1
    unsafe call.one_minus_beta2 = 1 - beta2
    unsafe call.beta2 = beta2
    unsafe call.rate = rate / biasCorrection(beta1)
    unsafe call.sqrt_beta2_correction = biasCorrection(beta2).squareRoot()
    unsafe call.eps = Float(epsilon)
    unsafe call.weight_decay_factor = 1 - rate * Float(weightDecay)
    unsafe ck_adamw_run(compute.pool, &call)
  }
}

/// `Σ x²` in f64, in an order fixed by the count alone.
public func sumOfSquares(_ x: FloatBuffer, on compute: Compute) -> Double {
  unsafe ck_sum_of_squares(compute.pool, x.base, x.count)
}
