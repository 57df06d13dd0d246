import CComdKernels
public import ComdBasics

/// Measures the peak multiply-add rate of one thread, which no kernel can exceed.
///
/// - Parameters:
///   - numbers: the format, multiplied by the instruction set's fastest instruction for it.
///   - instructionSet: one of `InstructionSet.supported`.
/// - Returns: the best of `runs` short measurements, in GFLOP/s (a multiply-add counts as two).
public func peakGigaflops(
  _ numbers: Precision = .f32, _ instructionSet: InstructionSet = .best, runs: Int = 20
) -> Double {
  instructionSet.requireSupport()
  let isa = instructionSet.code
  return (0..<max(1, runs)).reduce(0) { best, _ in
    let rate =
      switch numbers {
      case .f32: ck_fma_rate(isa)
      case .bf16: ck_bf16_rate(isa)
      case .int8, .w8a8: ck_int8_rate(isa)
      case .w16a16: ck_int8_rate(isa) / 2
      }
    return max(best, rate / 1e9)
  }
}
