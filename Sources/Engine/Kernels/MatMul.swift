import CComdKernels
import ComdBasics
import Glibc

/// The shape of one matmul `C = op(A) · op(B)`, all row-major without gaps.
public struct MatMulShape: Equatable, Sendable {
  /// Rows of C.
  public var m: Int
  /// Columns of C.
  public var n: Int
  /// Length of the sums.
  public var k: Int
  /// A is stored as (k, m) rather than (m, k).
  public var transposeA: Bool
  /// B is stored as (n, k) rather than (k, n): Hugging Face's (out, in) weights.
  public var transposeB: Bool
  /// Adds to C instead of overwriting it.
  public var accumulate: Bool

  public init(
    m: Int, n: Int, k: Int,
    transposeA: Bool = false, transposeB: Bool = false, accumulate: Bool = false
  ) {
    self.m = m
    self.n = n
    self.k = k
    self.transposeA = transposeA
    self.transposeB = transposeB
    self.accumulate = accumulate
  }
}

/// The implementations of matrix multiplication.
public enum MatMulBackend: String, CaseIterable, Sendable {
  /// This project's own: packed panels and register tiles in C.
  ///
  /// Element (i, j) is one chain of fused multiply-adds over k in order, whatever the tiling: the
  /// bits depend only on row i of A, column j of B and the order of k, never on m, n, the threads
  /// or the instruction set. Batch invariance and bit-identical training rely on this. In bf16 the
  /// sums have another fixed order, that of `bf16MatMulReference`.
  case native
  case openBLAS = "openblas"

  /// The backend that `COMD_MATMUL` names. Otherwise `native`, or on processors without vector
  /// kernels here OpenBLAS, if it is installed.
  static func standard() throws(KernelError) -> MatMulBackend {
    if let name = unsafe getenv("COMD_MATMUL").map({ unsafe String(cString: $0) }) {
      guard let named = MatMulBackend(rawValue: name) else { throw .unknownBackend(name) }
      return named
    }
    guard InstructionSet.best == .portable, (try? OpenBLASMatMul()) != nil else { return .native }
    return .openBLAS
  }
}

/// The right side of a matmul, op(B), in the layout that the kernels read: packed once for a matrix
/// that is used often, like a weight. It is a copy and does not follow later changes of B.
public struct PackedMatrix: Sendable {
  /// op(B) is (k, n).
  public let n, k: Int
  /// The block-quantized format; nil: floats, or `integers`.
  let codes: QuantizedLayout?
  public internal(set) var integers: IntegerScheme?
  /// The instruction set it was packed for, which determines the width of the panels.
  let instructionSet: InstructionSet
  /// The format of elements that are not quantised.
  var matmulFormat = FloatFormat.f32
  /// The panels one after the other; if quantised, their bytes.
  let panels: FloatBuffer

  public var isQuantized: Bool { codes != nil || integers != nil }
  /// What its quantized blocks are multiplied with; nil if it has none.
  public var activations: QuantizedLayout.Activations? { codes?.activations }

  /// Memory taken, in bytes.
  public var bytes: Int { 4 * panels.count }

  func check(on compute: Compute) {
    precondition(
      compute.instructionSet == instructionSet,
      "packed for \(instructionSet), used on \(compute.instructionSet)")
    precondition(
      isQuantized || compute.matmulFormat == matmulFormat,
      "packed as \(matmulFormat), used on \(compute.matmulFormat)")
  }
}

/// `C = op(A) · op(B)`, or `C += …`, by the backend of `compute`.
///
/// - Parameters:
///   - c: (m, n), must not overlap `a` or `b`.
///   - a: (m, k), or (k, m) with `transposeA`.
///   - b: (k, n), or (n, k) with `transposeB`.
/// - Precondition: the counts match the shape.
public func matmul(
  into c: FloatBuffer, _ a: FloatBuffer, _ b: FloatBuffer, _ shape: MatMulShape,
  on compute: Compute
) {
  precondition(shape.m >= 0 && shape.n >= 0 && shape.k >= 0, "negative \(shape)")
  precondition(
    c.count == shape.m * shape.n && a.count == shape.m * shape.k
      && b.count == shape.k * shape.n,
    "c \(c.count), a \(a.count), b \(b.count) do not fit \(shape)")
  precondition(!c.overlaps(a) && !c.overlaps(b), "the result overlaps an input")
  guard shape.m > 0, shape.n > 0 else { return }
  if let openBLAS = compute.openBLAS { return openBLAS.multiply(into: c, a, b, shape, on: compute) }
  var call = unsafe ck_matmul_args(shape, compute.matmulFormat)
  unsafe (call.a, call.b, call.c) = (UnsafePointer(a.base), UnsafePointer(b.base), c.base)
  unsafe ck_matmul(compute.pool, &call)
}

/// Packs the right side of a matmul for repeated use; see `PackedMatrix`.
///
/// - Parameters:
///   - b: (k, n), or (n, k) with `transposeB`.
///   - shape: `m` and `transposeA` are ignored.
///   - memory: where the packed matrix is stored. With all matrices of a model in one arena they
///     use huge pages, for which most are too small alone.
/// - Returns: nil when the backend of `compute` does not use packed matrices.
public func pack(
  _ b: FloatBuffer, _ shape: MatMulShape, in memory: Arena, on compute: Compute
) -> PackedMatrix? {
  precondition(b.count == shape.n * shape.k, "b \(b.count) does not fit \(shape)")
  guard compute.canReadQuantized else { return nil }
  var call = unsafe ck_matmul_args(shape, compute.matmulFormat)
  unsafe call.b = UnsafePointer(b.base)
  let panels = memory.floats(PackedMatrix.floats(outputs: shape.n, inputs: shape.k, on: compute))
  unsafe ck_pack(compute.pool, &call, panels.base)
  return PackedMatrix(
    n: shape.n, k: shape.k, codes: nil, instructionSet: compute.instructionSet,
    matmulFormat: compute.matmulFormat, panels: panels)
}

/// Bit-identical to `matmul(into:_:_:_:on:)` with the unpacked matrix. A bias is equivalent to
/// initializing every row of C with it and accumulating.
///
/// - Parameters:
///   - bias: (n), not together with `accumulate`.
///   - update: added to C afterwards. With `integers`, that needs no further pass over C.
/// - Precondition: the counts match the shape; `b` was packed on a `compute` with the same
///   instruction set.
public func matmul(
  into c: FloatBuffer, _ a: FloatBuffer, _ b: PackedMatrix, bias: FloatBuffer? = nil,
  _ shape: MatMulShape, adding update: LowRankProduct? = nil, on compute: Compute
) {
  precondition(
    bias.map { $0.count == shape.n && !shape.accumulate } ?? true,
    "a bias of \(shape.n) expected, and none to add to what is there")
  precondition(
    c.count == shape.m * shape.n && a.count == shape.m * shape.k && b.n == shape.n
      && b.k == shape.k, "c \(c.count), a \(a.count), b (\(b.k), \(b.n)) do not fit \(shape)")
  precondition(!c.overlaps(a), "the result overlaps an input")
  b.check(on: compute)
  guard shape.m > 0, shape.n > 0 else { return }
  precondition(compute.canReadQuantized, "this backend packs nothing")
  var call = unsafe ck_matmul_args(shape, compute.matmulFormat)
  unsafe (call.a, call.c) = (UnsafePointer(a.base), c.base)
  unsafe call.bias = bias.map { unsafe UnsafePointer($0.base) }
  if let layout = b.codes {
    var codes = unsafe layout.description(of: b.panels)
    unsafe withUnsafePointer(to: &codes) { codes in
      unsafe call.codes = codes
      unsafe ck_matmul(compute.pool, &call)
    }
    update?.add(to: c, on: compute)
    return
  }
  unsafe call.panels = UnsafeRawPointer(b.panels.base)
  unsafe call.integers = b.integers?.code ?? CK_NO_INTEGERS
  guard let update, b.integers != nil, compute.matmulFormat == .f32 else {
    unsafe ck_matmul(compute.pool, &call)
    update?.add(to: c, on: compute)
    return
  }
  precondition(update.shape.m == shape.m && update.shape.n == shape.n, "another \(update.shape)")
  var added = unsafe ck_matmul_args(update.shape, .f32)
  unsafe (added.a, added.b) = (UnsafePointer(update.left.base), UnsafePointer(update.right.base))
  unsafe withUnsafePointer(to: &added) { added in
    unsafe call.update = added
    unsafe ck_matmul(compute.pool, &call)
  }
}

/// The product of two thin matrices, such as a LoRA adapter's part of a layer's output.
public struct LowRankProduct {
  let left: FloatBuffer
  let right: FloatBuffer
  let shape: MatMulShape

  /// - Parameters:
  ///   - left: (m, rank).
  ///   - right: (rank, n), or (n, rank) if it is transposed.
  public init(_ left: FloatBuffer, _ right: FloatBuffer, rank: Int, transposesRight: Bool) {
    self.left = left
    self.right = right
    shape = MatMulShape(
      m: left.count / rank, n: right.count / rank, k: rank, transposeB: transposesRight,
      accumulate: true)
  }

  /// - Parameter c: (m, n).
  public func add(to c: FloatBuffer, on compute: Compute) {
    matmul(into: c, left, right, shape, on: compute)
  }
}

extension ck_matmul_args {
  /// The caller sets the matrices.
  fileprivate init(_ shape: MatMulShape, _ matmulFormat: FloatFormat) {
    unsafe self.init()
    unsafe (m, n, k) = (shape.m, shape.n, shape.k)
    unsafe lda = shape.transposeA ? shape.m : shape.k
    unsafe ldb = shape.transposeB ? shape.k : shape.n
    unsafe ldc = shape.n
    unsafe transpose_a = shape.transposeA
    unsafe transpose_b = shape.transposeB
    unsafe accumulate = shape.accumulate
    unsafe bf16 = matmulFormat == .bf16
  }
}
