import ComdKernels
import ComdMessages

extension WorkCost {
  /// Peak operations per second of one thread, measured on first use.
  private static let peakRates = Dictionary(
    uniqueKeysWithValues: Precision.allCases.map { ($0, 1e9 * peakGigaflops($0)) })

  /// A copy with `peakOperations` filled in.
  func withPeak(_ precision: Precision, threads: Int) -> WorkCost {
    var cost = self
    cost.peakOperations = seconds * Double(threads) * (Self.peakRates[precision] ?? 0)
    return cost
  }
}
