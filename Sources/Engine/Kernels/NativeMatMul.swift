internal import CKernels
import ModelTypes

/// This project's own matrix multiplication: packed panels and register tiles in C.
///
/// Element (i, j) is one chain of fused multiply-adds over k in order, whatever the tiling: the
/// bits depend only on row i of A, column j of B and the order of k, never on m, n, the threads or
/// the instruction set. Batch invariance and bit-identical training rely on this. In bf16 the sums
/// have another fixed order, that of `bf16MatMulReference`.
struct NativeMatMul: MatMul {
  func kernelSet(on compute: Compute) -> String { "native-fma-chain-1+bf16-groups-1" }

  func multiply(
    into c: FloatBuffer, _ a: FloatBuffer, _ b: FloatBuffer, _ shape: MatMulShape,
    on compute: Compute
  ) {
    var call = unsafe call(into: c, a, shape, compute.matmulFormat)
    unsafe call.b = UnsafePointer(b.base)
    unsafe ck_matmul(compute.pool, &call)
  }

  func pack(
    _ b: FloatBuffer, _ shape: MatMulShape, in memory: Arena, on compute: Compute
  ) -> PackedMatrix {
    var call = unsafe ck_matmul_args()
    unsafe (call.n, call.k, call.b) = (shape.n, shape.k, UnsafePointer(b.base))
    unsafe call.ldb = shape.transposeB ? shape.k : shape.n
    unsafe call.transpose_b = shape.transposeB
    unsafe call.bf16 = compute.matmulFormat == .bf16
    let panels = memory.floats(
      PackedMatrix.floats(outputs: shape.n, inputs: shape.k, on: compute))
    unsafe ck_pack(compute.pool, &call, panels.base)
    return PackedMatrix(
      n: shape.n, k: shape.k, codes: nil, instructionSet: compute.instructionSet,
      matmulFormat: compute.matmulFormat, panels: panels)
  }

  /// With a bias, each sum begins with its column's bias.
  func multiply(
    into c: FloatBuffer, _ a: FloatBuffer, _ b: PackedMatrix, bias: FloatBuffer?,
    _ shape: MatMulShape,
    on compute: Compute
  ) {
    var call = unsafe call(into: c, a, shape, compute.matmulFormat)
    unsafe call.bias = bias.map { unsafe UnsafePointer($0.base) }
    guard let layout = b.codes else {
      unsafe (call.panels, call.w8a8) = (UnsafeRawPointer(b.panels.base), b.isW8A8)
      unsafe call.narrow = b.isNarrow
      unsafe ck_matmul(compute.pool, &call)
      return
    }
    var codes = unsafe layout.description(of: b.panels)
    unsafe withUnsafePointer(to: &codes) { codes in
      unsafe call.codes = codes
      unsafe ck_matmul(compute.pool, &call)
    }
  }

  private func call(
    into c: FloatBuffer, _ a: FloatBuffer, _ shape: MatMulShape, _ matmulFormat: FloatFormat
  ) -> ck_matmul_args {
    var call = unsafe ck_matmul_args()
    unsafe (call.m, call.n, call.k) = (shape.m, shape.n, shape.k)
    unsafe (call.a, call.c) = (UnsafePointer(a.base), c.base)
    unsafe call.lda = shape.transposeA ? shape.m : shape.k
    unsafe call.ldb = shape.transposeB ? shape.k : shape.n
    unsafe call.ldc = shape.n
    unsafe call.transpose_a = shape.transposeA
    unsafe call.transpose_b = shape.transposeB
    unsafe call.accumulate = shape.accumulate
    unsafe call.bf16 = matmulFormat == .bf16
    return unsafe call
  }
}
