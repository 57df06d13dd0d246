internal import CKernels

/// The hyperparameters of one Lion step.
public struct LionStep: Equatable, Sendable {
  public var learningRate: Float
  public var beta1: Float
  public var beta2: Float
  public var weightDecay: Float
  /// The factor for gradients: 1 / tokens, times the clipping factor.
  public var gradientScale: Float

  public init(
    learningRate: Float, beta1: Float = 0.9, beta2: Float = 0.99, weightDecay: Float = 0,
    gradientScale: Float = 1
  ) {
    self.learningRate = learningRate
    self.beta1 = beta1
    self.beta2 = beta2
    self.weightDecay = weightDecay
    self.gradientScale = gradientScale
  }
}

/// One step of Lion, element by element.
///
/// - Parameters:
///   - parameters: (N), updated.
///   - moments: (N), updated.
///   - gradients: (N).
/// - Source: Chen et al. 2023, algorithm 2.
public func lion(
  _ parameters: FloatBuffer, moments: FloatBuffer, gradients: FloatBuffer, _ step: LionStep,
  on compute: Compute
) {
  precondition(
    parameters.count == moments.count && parameters.count == gradients.count,
    "equal counts expected")
  var call = unsafe ck_lion()
  unsafe call.count = parameters.count
  unsafe call.parameters = parameters.base
  unsafe call.moments = moments.base
  unsafe call.gradients = UnsafePointer(gradients.base)
  unsafe call.gradient_scale = step.gradientScale
  unsafe call.one_minus_beta1 = 1 - step.beta1
  unsafe call.one_minus_beta2 = 1 - step.beta2
  unsafe call.rate = step.learningRate
  unsafe call.weight_decay_factor = 1 - step.learningRate * step.weightDecay
  unsafe ck_lion_run(compute.pool, &call)
}
