import ComdKernels

/// The reference implementation of `argmaxRows`, for one row.
func argmaxReference(_ x: FloatBuffer) -> Int32 {
  var best: Int?
  for place in 0..<x.count where !x[place].isNaN {
    if best.map({ x[place] > x[$0] }) ?? true { best = place }
  }
  return Int32(best ?? 0)
}
