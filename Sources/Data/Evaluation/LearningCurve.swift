import ComdMessages

/// The agreement that twice as many answers would probably give, from 0 to 1.
///
/// Fits `error = a · answers⁻ᵇ` to the last four points, by least squares on the logarithms, with
/// `b` limited to 0…1, and extends it from the last point.
///
/// - Parameter curve: the number of answers and the agreement after each iteration.
/// - Returns: nil unless there are three points, over which the answers have grown by half.
/// - Source: Hestness et al. 2017, arXiv 1712.00409.
public func agreementAfterDoubling(_ curve: [(answers: Int, agreement: Double)]) -> Double? {
  let points = curve.filter { $0.answers > 0 }.suffix(4)
  guard points.count >= 3, let first = points.first, let last = points.last,
    Double(last.answers) >= 1.5 * Double(first.answers)
  else { return nil }
  let xs = points.map { PortableMath.log(Double($0.answers)) }
  let ys = points.map { PortableMath.log(max(0.001, 1 - $0.agreement)) }
  let mean = xs.reduce(0, +) / Double(xs.count)
  var covariance = 0.0
  var variance = 0.0
  for (x, y) in zip(xs, ys) {
    covariance += (x - mean) * y
    variance += (x - mean) * (x - mean)
  }
  return 1 - (1 - last.agreement) * PortableMath.pow(2, min(0, max(-1, covariance / variance)))
}
