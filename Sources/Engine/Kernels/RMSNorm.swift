import CComdKernels

/// Root-mean-square normalisation of each row: `y = x / sqrt(mean(x²) + eps) · (w + plus)`.
///
/// - Parameters:
///   - y: (T, C) row-major, overwritten; may be `x` itself.
///   - x: (T, C) row-major.
///   - weight: (C).
///   - plus: added to each weight; 1 for a model that stores weights minus 1.
/// - Precondition: `x.count == y.count` and a multiple of `weight.count`.
/// - Source: Zhang & Sennrich 2019, eq. 4.
public func rmsNorm(
  into y: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer, plus: Float = 0, eps: Float,
  on compute: Compute
) {
  runRows(CK_RMS_NORM, into: y, x, weight: weight, plus: plus, eps: eps, on: compute)
}

/// The gradients of `rmsNorm`: with `r = 1 / sqrt(mean(x²) + eps)` and
/// `g = dy · (w + plus)`,
/// `dx = r · (g − x · r² · mean(g · x))` and `dw += Σ rows of dy · x · r`.
///
/// - Parameters:
///   - dx: (T, C), overwritten, or added to with `accumulateInput`; must not overlap `dy` or `x`.
///   - dWeight: (C), added to, rows in order; nil: frozen.
///   - dy: (T, C).
///   - x: (T, C), the forward input.
public func rmsNormBackward(
  dx: FloatBuffer, dWeight: FloatBuffer?, dy: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer,
  plus: Float = 0,
  eps: Float, accumulateInput: Bool = false, on compute: Compute
) {
  runNormBackward(
    CK_RMS_NORM_BACK, dx: dx, dWeight: dWeight, dBias: nil, dy: dy, x, weight: weight, plus: plus,
    eps: eps, accumulate: accumulateInput, on: compute)
}
