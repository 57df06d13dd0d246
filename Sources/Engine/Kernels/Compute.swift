import CComdKernels
public import ComdBasics

/// Where kernels run: a thread pool, an instruction set and a matmul backend.
///
/// Pass one to every kernel. Results do not depend on `threads` nor on `instructionSet`.
/// Several threads may each have a `Compute`; if they share one, its calls take turns.
@safe
public final class Compute: Sendable {
  public let threads: Int
  public let instructionSet: InstructionSet
  /// Nil with the native backend.
  let openBLAS: OpenBLASMatMul?
  /// The format in which `matmul` and `attention` multiply.
  public let matmulFormat: FloatFormat
  private let owner: Pool
  // The pool locks itself; the pointer never changes.
  nonisolated(unsafe) let pool: OpaquePointer

  /// - Parameters:
  ///   - threads: 1…256, the calling thread included.
  ///   - matMul: the matmul backend; nil: `MatMulBackend.standard`.
  ///   - instructionSet: one of `InstructionSet.supported`.
  ///   - isPinned: pins each thread except the calling one to its own core, beginning with the
  ///     second core that this process may use. For machines that run nothing else; Linux only.
  /// - Throws: `KernelError.backendUnavailable`.
  public init(
    threads: Int = 1, matMul: MatMulBackend? = nil,
    instructionSet: InstructionSet = .best, isPinned: Bool = false
  ) throws(KernelError) {
    precondition((1...256).contains(threads), "1…256 threads expected, \(threads) given")
    instructionSet.requireSupport()
    let backend = if let matMul { matMul } else { try MatMulBackend.standard() }
    openBLAS = backend == .openBLAS ? try OpenBLASMatMul() : nil
    self.threads = threads
    self.instructionSet = instructionSet
    matmulFormat = .f32
    owner = Pool(threads: threads, instructionSet, isPinned: isPinned)
    unsafe pool = owner.handle
  }

  private init(_ other: Compute, _ matmulFormat: FloatFormat) {
    threads = other.threads
    instructionSet = other.instructionSet
    openBLAS = other.openBLAS
    self.matmulFormat = matmulFormat
    owner = other.owner
    unsafe pool = owner.handle
  }

  /// The same threads, multiplying in another format.
  public func with(matmul matmulFormat: FloatFormat) -> Compute {
    matmulFormat == self.matmulFormat ? self : Compute(self, matmulFormat)
  }

  /// Identifies everything that determines the bits of a result, except the precision that the
  /// caller chooses; recorded in a run's manifest.
  public var kernelSet: String {
    "comd-kernels-4+" + (openBLAS?.kernelSet ?? "native-fma-chain-1+bf16-groups-1")
  }
}

/// The thread pool, stopped with the last `Compute` that uses it.
@safe
private final class Pool: Sendable {
  nonisolated(unsafe) let handle: OpaquePointer

  init(threads: Int, _ instructionSet: InstructionSet, isPinned: Bool) {
    guard let handle = unsafe ck_pool_create(Int32(threads), instructionSet.code, isPinned) else {
      preconditionFailure("the operating system cannot start \(threads) threads")
    }
    unsafe self.handle = handle
  }

  deinit { unsafe ck_pool_destroy(handle) }
}
