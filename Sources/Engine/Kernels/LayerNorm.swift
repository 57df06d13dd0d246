import CComdKernels

/// Normalisation of each row to mean 0 and variance 1:
/// `y = (x − mean) / sqrt(variance + eps) · w + b`, with the variance over C (not C − 1).
///
/// - Parameters:
///   - y: (T, C) row-major, overwritten; may be `x` itself.
///   - x: (T, C) row-major.
///   - weight: (C).
///   - bias: (C).
/// - Precondition: `x.count == y.count` and a multiple of `weight.count`.
/// - Source: Ba, Kiros & Hinton 2016, eq. 3.
public func layerNorm(
  into y: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer, bias: FloatBuffer, eps: Float,
  on compute: Compute
) {
  precondition(bias.count == weight.count, "a bias of \(weight.count) expected")
  runRows(CK_LAYER_NORM, into: y, x, weight: weight, bias: bias, eps: eps, on: compute)
}

/// The gradients of `layerNorm`: with `n = (x − mean) · r`, `r = 1 / sqrt(variance + eps)` and
/// `g = dy · w`, `dx = r · (g − mean(g) − n · mean(g · n))`, `dw += Σ dy · n`, `db += Σ dy`.
///
/// - Parameters:
///   - dx: (T, C), overwritten, or added to with `accumulateInput`; must not overlap `dy` or `x`.
///   - dWeight: (C), added to, rows in order; nil: frozen.
///   - dBias: (C), added to, rows in order; nil: frozen.
///   - dy: (T, C).
///   - x: (T, C), the forward input.
public func layerNormBackward(
  dx: FloatBuffer, dWeight: FloatBuffer?, dBias: FloatBuffer?, dy: FloatBuffer, _ x: FloatBuffer,
  weight: FloatBuffer,
  eps: Float, accumulateInput: Bool = false, on compute: Compute
) {
  runNormBackward(
    CK_LAYER_NORM_BACK, dx: dx, dWeight: dWeight, dBias: dBias, dy: dy, x, weight: weight,
    eps: eps, accumulate: accumulateInput, on: compute)
}
