import CComdKernels
import CComdOpenBLAS
import ComdBasics

/// OpenBLAS, for processors that this project has no kernels for.
///
/// OpenBLAS results depend on the matrix's size. So C is always computed in blocks of one size, the
/// last rows padded with zeros: a row is bit-identical in any batch and on any number of threads.
/// The bits still depend on the kernels that OpenBLAS selects, so `kernelSet` names them.
@safe
struct OpenBLASMatMul: Sendable {
  // Filled once, before it is handed out, and never changed.
  nonisolated(unsafe) private let library: UnsafePointer<comd_openblas>

  /// - Throws: `KernelError.backendUnavailable` when the library is missing.
  init() throws(KernelError) {
    // OpenBLAS does not know processors newer than itself and would select the kernels of an old
    // one.
    let prefer: String? = InstructionSet.best == .avx512 ? "SkylakeX" : nil
    var reason: UnsafePointer<CChar>?
    guard let loaded = unsafe comd_openblas_load(prefer, &reason) else {
      let text = unsafe reason.map { unsafe String(cString: $0) }
      throw .backendUnavailable(.openBLAS, reason: text ?? "it cannot be loaded")
    }
    unsafe library = unsafe loaded
  }

  var kernelSet: String {
    let config = unsafe String(cString: library.pointee.config).split(separator: " ")
    let core = unsafe String(cString: library.pointee.core)
    return "openblas-\(config.dropFirst().first ?? "unknown")-\(core)"
  }

  func multiply(
    into c: FloatBuffer, _ a: FloatBuffer, _ b: FloatBuffer, _ shape: MatMulShape,
    on compute: Compute
  ) {
    let isExact = compute.matmulFormat == .f32
    let call = unsafe BlockedCall(
      library: library, shape: shape, a: isExact ? a : rounded(a, on: compute),
      b: isExact ? b : rounded(b, on: compute), c: c)
    unsafe withUnsafePointer(to: call) { call in
      unsafe ck_pool_each(
        compute.pool, call.pointee.blockCount,
        { context, index in
          unsafe context?.assumingMemoryBound(to: BlockedCall.self).pointee.run(block: index)
        }, UnsafeMutableRawPointer(mutating: call))
    }
  }

  private func rounded(_ x: FloatBuffer, on compute: Compute) -> FloatBuffer {
    let copy = FloatBuffer(zeros: x.count)
    copy.copy(from: x)
    roundToBF16(copy, on: compute)
    return copy
  }
}

/// A matmul, split into blocks of C.
@safe
private struct BlockedCall {
  /// Rows and columns of a block. The last columns form a narrower block, the same in every call.
  /// With more rows, OpenBLAS's kernels for Haswell compute a row differently by its place.
  static let rows = 8
  static let columns = 512

  let library: UnsafePointer<comd_openblas>
  let shape: MatMulShape
  let a, b, c: FloatBuffer

  private var columnBlocks: Int { (shape.n + Self.columns - 1) / Self.columns }
  var blockCount: Int { (shape.m + Self.rows - 1) / Self.rows * columnBlocks }

  func run(block: Int) {
    let m = shape.m
    let n = shape.n
    let k = shape.k
    let row = block / columnBlocks * Self.rows
    let column = block % columnBlocks * Self.columns
    let height = min(Self.rows, m - row)
    let width = min(Self.columns, n - column)
    // Where the block's rows of op(A) begin, and how far they are apart.
    var left = unsafe a.base + (shape.transposeA ? row : row * k)
    var leftStride = shape.transposeA ? m : k
    var out = unsafe c.base + row * n + column
    var outStride = n
    var filledA: FloatBuffer?
    var filledC: FloatBuffer?
    if height < Self.rows {
      let rows = FloatBuffer(zeros: Self.rows * k)
      let result = FloatBuffer(zeros: Self.rows * width)
      for i in 0..<height {
        for p in 0..<k {
          rows[i * k + p] = shape.transposeA ? a[p * m + row + i] : a[(row + i) * k + p]
        }
        if shape.accumulate {
          for j in 0..<width { result[i * width + j] = c[(row + i) * n + column + j] }
        }
      }
      unsafe (left, leftStride, out, outStride) = (rows.base, k, result.base, width)
      filledA = rows
      filledC = result
    }
    let rowMajor = 101 as Int32
    let plain = 111 as Int32
    let transposed = 112 as Int32
    let isTransposed = shape.transposeA && filledA == nil
    unsafe library.pointee.sgemm(
      rowMajor, isTransposed ? transposed : plain, shape.transposeB ? transposed : plain,
      Int32(Self.rows), Int32(width), Int32(k), 1, left, Int32(max(1, leftStride)),
      b.base + (shape.transposeB ? column * k : column), Int32(max(1, shape.transposeB ? k : n)),
      shape.accumulate ? 1 : 0, out, Int32(outStride))
    withExtendedLifetime(filledA) {}
    guard let filledC else { return }
    for i in 0..<height {
      for j in 0..<width { c[(row + i) * n + column + j] = filledC[i * width + j] }
    }
  }
}
