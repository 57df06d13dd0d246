import Domain
import Kernels

extension WorkCost {
  /// Operations a second of one thread, measured when they are first needed.
  private static let peakRates = Dictionary(
    uniqueKeysWithValues: Precision.allCases.map { ($0, 1e9 * peakGigaflops($0)) })

  /// The same with `peakOperations`.
  func withPeak(_ precision: Precision, threads: Int) -> WorkCost {
    var cost = self
    cost.peakOperations = seconds * Double(threads) * (Self.peakRates[precision] ?? 0)
    return cost
  }
}
