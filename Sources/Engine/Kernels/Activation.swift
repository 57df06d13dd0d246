import CComdKernels
public import ComdBasics

/// `y = f(x)`, element by element; `y` may be `x` itself.
/// - Precondition: equal counts.
public func activate(
  into y: FloatBuffer, _ x: FloatBuffer, _ activation: Activation, on compute: Compute
) {
  let operation: ck_element_operation =
    switch activation {
    case .silu: CK_SILU
    case .gelu: CK_GELU
    case .geluTanh: CK_GELU_TANH
    case .quickGELU: CK_QUICK_GELU
    }
  runElements(operation, into: y, x, on: compute)
}

/// `dx = dy · f′(x)`; `dx` may be `dy` itself.
/// - Precondition: equal counts.
public func activateBackward(
  dx: FloatBuffer, dy: FloatBuffer, _ x: FloatBuffer, _ activation: Activation, on compute: Compute
) {
  let operation: ck_element_operation =
    switch activation {
    case .silu: CK_SILU_BACK
    case .gelu: CK_GELU_BACK
    case .geluTanh: CK_GELU_TANH_BACK
    case .quickGELU: CK_QUICK_GELU_BACK
    }
  runElements(operation, into: dx, x, dy, on: compute)
}

/// A gated unit: `h = f(gate) · up`; `h` may be `gate` or `up`.
/// - Precondition: equal counts.
/// - Source: Shazeer 2020, eq. 6.
public func gated(
  into h: FloatBuffer, gate: FloatBuffer, up: FloatBuffer, _ function: GateActivation,
  on compute: Compute
) {
  runElements(
    function == .silu ? CK_GATED : CK_GATED_GELU, into: h, gate, up, on: compute)
}

/// The gradients of `gated`: `dGate = dh · up · f′(gate)`, `dUp = dh · f(gate)`.
///
/// Both are overwritten; either may be `dh`, `gate` or `up` itself.
/// - Precondition: equal counts.
public func gatedBackward(
  dGate: FloatBuffer, dUp: FloatBuffer, dh: FloatBuffer, gate: FloatBuffer, up: FloatBuffer,
  _ function: GateActivation,
  on compute: Compute
) {
  runElements(
    function == .silu ? CK_GATED_BACK : CK_GATED_GELU_BACK, into: dGate, and: dUp, gate, up, dh,
    on: compute)
}
