import CComdKernels

// Calls the kernels in C: checks shapes and passes pointers.

/// An operation on each element.
/// - Precondition: equal counts.
func runElements(
  _ operation: ck_element_operation, into out: FloatBuffer, and second: FloatBuffer? = nil,
  _ inputs: FloatBuffer..., factor: Float = 0, on compute: Compute
) {
  precondition(
    inputs.allSatisfy { $0.count == out.count } && (second ?? out).count == out.count,
    "\(out.count) values expected in each buffer")
  var call = unsafe ck_elements()
  unsafe call.operation = operation
  unsafe call.count = out.count
  unsafe call.out0 = out.base
  unsafe call.out1 = second?.base
  if inputs.count > 0 { unsafe call.in0 = UnsafePointer(inputs[0].base) }
  if inputs.count > 1 { unsafe call.in1 = UnsafePointer(inputs[1].base) }
  if inputs.count > 2 { unsafe call.in2 = UnsafePointer(inputs[2].base) }
  unsafe call.factor = factor
  unsafe ck_elements_run(compute.pool, &call)
}

/// An operation on each row.
/// - Precondition: equal counts of whole rows, each as long as the weight.
func runRows(
  _ operation: ck_row_operation, into out: FloatBuffer, _ x: FloatBuffer, weight: FloatBuffer,
  bias: FloatBuffer? = nil, plus: Float = 0, eps: Float = 0, on compute: Compute
) {
  guard var call = unsafe rowCall(operation, out, x, weight, plus: plus, eps: eps) else { return }
  unsafe call.bias = bias.map { unsafe UnsafePointer($0.base) }
  unsafe ck_rows_run(compute.pool, &call)
}

/// The backward pass of a norm.
/// - Precondition: equal counts of whole rows; sums as long as the weight.
func runNormBackward(
  _ operation: ck_row_operation, dx: FloatBuffer, dWeight: FloatBuffer?, dBias: FloatBuffer?,
  dy: FloatBuffer,
  _ x: FloatBuffer, weight: FloatBuffer, plus: Float = 0, eps: Float, accumulate: Bool,
  on compute: Compute
) {
  let columns = weight.count
  precondition(dy.count == x.count, "\(x.count) values expected, \(dy.count) given")
  precondition(dWeight.map { $0.count == columns } ?? true, "\(columns) sums expected")
  precondition(dBias.map { $0.count == columns } ?? true, "\(columns) sums expected")
  precondition(!dx.overlaps(dy) && !dx.overlaps(x), "the result overlaps an input")
  guard var call = unsafe rowCall(operation, dx, x, weight, plus: plus, eps: eps) else { return }
  unsafe call.in1 = UnsafePointer(dy.base)
  unsafe call.accumulate = accumulate
  unsafe ck_norm_backward(compute.pool, &call, dWeight?.base, dBias?.base)
}

/// `sums += Σ rows of dy` and `products += Σ rows of dy · x`.
/// - Precondition: whole rows of `columns`.
func runColumns(
  sums: FloatBuffer?, products: FloatBuffer?, _ dy: FloatBuffer, _ x: FloatBuffer?, columns: Int,
  on compute: Compute
) {
  precondition(columns > 0 && dy.count % columns == 0, "rows of \(columns) expected")
  var call = unsafe ck_columns()
  unsafe (call.rows, call.columns) = (dy.count / columns, columns)
  unsafe call.sums = sums?.base
  unsafe call.products = products?.base
  unsafe call.dy = UnsafePointer(dy.base)
  unsafe call.x = x.map { unsafe UnsafePointer($0.base) }
  unsafe ck_columns_run(compute.pool, &call)
}

/// Nil if there are no columns.
private func rowCall(
  _ operation: ck_row_operation, _ out: FloatBuffer, _ x: FloatBuffer, _ weight: FloatBuffer,
  plus: Float, eps: Float
) -> ck_rows? {
  let columns = weight.count
  precondition(
    out.count == x.count && x.count.isMultiple(of: columns),
    "rows of \(columns) expected, \(x.count) and \(out.count) values given")
  guard columns > 0 else { return nil }
  var call = unsafe ck_rows()
  unsafe call.operation = operation
  unsafe (call.rows, call.columns) = (x.count / columns, columns)
  unsafe call.out = out.base
  unsafe call.in0 = UnsafePointer(x.base)
  unsafe call.weight = UnsafePointer(weight.base)
  unsafe (call.plus, call.eps) = (plus, eps)
  return unsafe call
}
