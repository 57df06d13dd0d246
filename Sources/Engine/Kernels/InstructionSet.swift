import CComdKernels

/// The vector instructions that the kernels use. All of them give bit-identical results.
public enum InstructionSet: String, CaseIterable, Sendable {
  /// Plain C; runs everywhere, but emulates fused multiply-add where the processor has none.
  case portable
  /// AVX2 and FMA3: x86-64 since 2013.
  case avx2
  /// AVX-512 F, VL, BW, DQ.
  case avx512
  /// The same and VNNI, which multiplies four 8-bit integers at a time.
  case avx512vnni
  /// The same and AVX-512 BF16. It is `best` only on AMD processors, where it is faster than f32.
  case avx512bf16
  /// The same and AMX, which multiplies tiles of bf16 numbers or 8-bit integers.
  case avx512amx
  /// Advanced SIMD, which every arm64 processor has.
  case neon
  /// The same and the int8 dot products of Armv8.2: Apple M1, Graviton 2, Raspberry Pi 5 and later.
  case neonDotProduct = "neon-dotprod"

  /// The best one that this processor and its operating system support.
  public static let best: InstructionSet = allCases.first { $0.code == ck_isa_best() } ?? .portable

  /// All that this processor supports, slowest first.
  public static let supported = allCases.filter { set in
    set == .portable || set.isARM == best.isARM && set.code.rawValue <= best.code.rawValue
  }

  private var isARM: Bool { self == .neon || self == .neonDotProduct }

  func requireSupport() {
    precondition(Self.supported.contains(self), "\(self) is not supported by this processor")
  }

  var code: ck_isa {
    switch self {
    case .portable: CK_ISA_PORTABLE
    case .avx2: CK_ISA_AVX2
    case .avx512: CK_ISA_AVX512
    case .avx512vnni: CK_ISA_AVX512_VNNI
    case .avx512bf16: CK_ISA_AVX512_BF16
    case .avx512amx: CK_ISA_AVX512_AMX
    case .neon: CK_ISA_NEON
    case .neonDotProduct: CK_ISA_NEON_DOTPROD
    }
  }
}
