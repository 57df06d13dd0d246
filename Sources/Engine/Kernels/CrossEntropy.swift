import CComdKernels
import Glibc

/// Softmax cross-entropy, summed over the counted rows: `Σ log Σ exp(logits) − logits[target]`.
///
/// The gradient is of the sum, not of a mean: `dLogits = softmax(logits) − onehot(target)` in
/// counted rows and 0 in the others.
/// - Parameters:
///   - dLogits: (T, V), overwritten; may be `logits` itself; nil: not wanted.
///   - logits: (T, V).
///   - targets: (T), each in 0..<V; ignored where `counted` is false.
///   - counted: (T), the loss mask.
/// - Returns: the sum of the rows' losses in nats, added in row order in f64.
public func softmaxCrossEntropy(
  dLogits: FloatBuffer?, _ logits: FloatBuffer, targets: [Int32], counted: [Bool],
  on compute: Compute
) -> Double {
  crossEntropy(dLogits: dLogits, logits, targets, counted, losses: nil, on: compute)
}

/// `log softmax(logits)[target]` of each row, in nats. It is bit-identical for every instruction
/// set and number of threads, and does not depend on the other rows.
///
/// - Parameters:
///   - logits: (T, V).
///   - targets: (T), each in 0..<V.
/// - Returns: (T); not finite for a row that contains NaN.
public func logSoftmax(_ logits: FloatBuffer, at targets: [Int32], on compute: Compute) -> [Double]
{
  var losses = [Double](repeating: 0, count: targets.count)
  unsafe losses.withUnsafeMutableBufferPointer { losses in
    _ = unsafe crossEntropy(
      dLogits: nil, logits, targets, targets.map { _ in true }, losses: losses.baseAddress,
      on: compute)
  }
  return losses.map { 0 - $0 }
}

private func crossEntropy(
  dLogits: FloatBuffer?, _ logits: FloatBuffer, _ targets: [Int32], _ counted: [Bool],
  losses: UnsafeMutablePointer<Double>?, on compute: Compute
) -> Double {
  guard !targets.isEmpty else { return 0 }
  let columns = logits.count / targets.count
  precondition(logits.count == targets.count * columns, "(T, V) logits expected")
  precondition(counted.count == targets.count, "a mask of \(targets.count) expected")
  precondition(dLogits.map { $0.count == logits.count } ?? true, "(T, V) expected")
  for (target, isCounted) in zip(targets, counted) where isCounted {
    precondition(target >= 0 && Int(target) < columns, "target \(target) not in 0..<\(columns)")
  }
  var call = unsafe ck_cross_entropy()
  unsafe (call.rows, call.columns) = (targets.count, columns)
  unsafe call.logits = UnsafePointer(logits.base)
  unsafe call.gradient = dLogits?.base
  unsafe call.losses = losses
  return unsafe targets.withUnsafeBufferPointer { targets in
    unsafe counted.withUnsafeBufferPointer { counted in
      unsafe (call.targets, call.counted) = (targets.baseAddress, counted.baseAddress)
      return unsafe ck_cross_entropy_run(compute.pool, &call)
    }
  }
}
